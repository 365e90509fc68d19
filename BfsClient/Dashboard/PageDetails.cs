using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model.Configuration;
using Spectre.Console;
using static System.FormattableString;
using static BfsClient.Dashboard.PageText;

namespace BfsClient.Dashboard;

/// <summary>The end of the status page: the tables of "bfs status".</summary>
internal static class PageDetails
{
    /// <summary>The worst first.</summary>
    public static Html Checks(IReadOnlyList<HealthCheck> checks) => Html.Titled("checks", "All checks", Html.Table(
        ["check", "is", "cause", "remedy"], checks.OrderByDescending(check => (check.Level, check.IsUnknown)).Select(
            check => ((Html[])[check.Name, check.LevelName, check.Cause, check.Remedy], (Html?)check.LevelName))));

    /// <summary>The check and the replicas' notes name the witnesses.</summary>
    public static Html Misbehavior(IReadOnlyList<Charge> charges) => charges.Count == 0 ? Html.Section("misbehavior")
        : Html.Titled("misbehavior", "Misbehaving replicas", Html.Table(
            ["replica", "is", "offense", "count", "first", "last", "recovered"], charges.Select(Row)));

    public static Html Replicas(ClusterStatus status) => Html.Titled("replicas", "Replicas in detail",
    [
        Html.Table(["replica", "address", "is", "view", "operations/s", "answers after", "uptime", "room on disk"],
            status.Config.Replicas.Select(replica => Row(status, replica))),
        .. StatusText.Notes(status).Select(note => Html.Note(note.RemoveMarkup())),
    ]);

    public static Html Usage(DriveUsage? usage) => Html.Titled("usage", "Usage", usage is null ? Unknown
        : Html.Table(["resource", "used", "total", "full", "available"], (Html[][])
        [
            [
                "space", Findings.Bytes(usage.UsedBytes), Findings.Bytes(usage.SizeBytes),
                Percent(usage.UsedBytes, usage.SizeBytes), Findings.Bytes(usage.AvailableBytes),
            ],
            [
                "inodes", Count(usage.UsedInodes), Count(usage.Inodes), Percent(usage.UsedInodes, usage.Inodes),
                Count(usage.Inodes - usage.UsedInodes),
            ],
        ]));

    private static (Html[], Html?) Row(Charge charge) =>
    (
        [
            $"{charge.Accused}", charge.IsConfirmed ? "confirmed" : "only claimed",
            charge.Offense.Name().Replace('_', ' '), Count(charge.Count),
            Html.Time(ChargeText.TimeOf(charge.FirstNanos)), Html.Time(ChargeText.TimeOf(charge.LastNanos)),
            charge.State == ChargeState.Open ? "not since" : Html.Time(ChargeText.TimeOf(charge.RecoveredNanos)),
        ],
        charge switch { { State: ChargeState.Ended } => "", { IsConfirmed: true } => "critical", _ => "warning" }
    );

    private static Html[] Row(ClusterStatus status, ReplicaInfo replica)
    {
        Html[] name = [$"{replica.Id.Value}", $"{replica.Host}:{replica.Port}"];
        return status.Answers[replica.Id.Value] is not { } answer ? [.. name, status.Unreachable(replica.Id)] :
        [
            .. name, status.Activity(answer), Invariant($"{answer.View}"),
            Invariant($"{status.RequestsPerSecond(replica.Id):F0}"),
            Invariant($"{status.ResponseTimes[replica.Id.Value].TotalMilliseconds:F1} ms"),
            TimeText.Of(answer.UptimeMicros), answer.SpaceLeftBytes is { } bytes ? Findings.Bytes(bytes) : "",
        ];
    }
}
