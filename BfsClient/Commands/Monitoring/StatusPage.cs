using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Hosting.Recovery;
using BfsCore.Hosting.Sessions;
using BfsCore.Messages.Misbehavior;
using Spectre.Console;
using static System.FormattableString;

namespace BfsClient.Commands.Monitoring;

/// <summary>A sample as a page. Only the plots need its scripts, and it loads nothing from other servers.</summary>
internal static class StatusPage
{
    public const string ContentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        + "img-src data:; base-uri 'none'; frame-ancestors 'none'";

    private const int ShownRecoveries = 10;

    public static string Write(MonitoringSample sample)
    {
        ClusterStatus status = sample.Status;
        string level = status.Checks.MaxBy(check => check.Level)!.LevelName;
        Html summary = Html.Section("summary", Html.Element("h1", StatusText.Headline(status).RemoveMarkup(), level),
            sample.Problem is { } problem ? Html.Element("p", problem) : "",
            FaultModelText.Caveat(status.Config) is { } caveat ? Html.Element("p", caveat) : "");
        return $"""
            <!doctype html>
            <html lang="en">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <noscript><meta http-equiv="refresh" content="5"></noscript>
            <title>{level} · BFS</title>
            <link rel="icon" href="data:,">
            <link rel="stylesheet" href="page.css">
            <script type="module" src="page.js"></script>
            </head>
            <body>
            <p id="stale" role="alert" hidden></p>
            <main>
            {summary}{Checks(status)}{Misbehavior(status.Misbehavior.Charges)}
            <h2>Last hour</h2>
            <div id="plots"><noscript>The plots need JavaScript.</noscript></div>
            {Replicas(status)}{Usage(status.Usage)}{Clients(sample)}{Mounts(sample)}{Recoveries(sample.Recoveries)}
            </main>
            <footer>
            <a href="health">health</a> · <a href="metrics">metrics</a> · <a href="alerts.yml">alert rules</a> ·
            <a href="dashboard.json">Grafana dashboard</a>
            </footer>
            </body>
            </html>

            """;
    }

    /// <summary>The worst first.</summary>
    private static Html Checks(ClusterStatus status) => Section("checks", "Checks", Html.Table(
        ["check", "is", "cause", "remedy"], status.Checks.OrderByDescending(check => check.Level).Select(check =>
            ((Html[])[check.Name, check.LevelName, check.Cause, check.Remedy], (Html?)check.LevelName))));

    /// <summary>The check and the replicas' notes name the witnesses.</summary>
    private static Html Misbehavior(IReadOnlyList<Charge> charges) => charges.Count == 0 ? Html.Section("misbehavior")
        : Section("misbehavior", "Misbehaving replicas", Html.Table(
            ["replica", "is", "offense", "count", "first", "last", "recovered"], charges.Select(Row)));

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

    private static Html Replicas(ClusterStatus status) => Section("replicas", "Replicas",
    [
        Html.Table(["replica", "address", "is", "view", "operations/s", "answers after", "uptime", "room on disk"],
            status.Config.Replicas.Select(replica => Row(status, replica))),
        .. StatusText.Notes(status).Select(note => Note(note.RemoveMarkup())),
    ]);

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

    private static Html Usage(DriveUsage? usage) => Section("usage", "Usage", usage is null ? Unknown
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

    private static Html Clients(MonitoringSample sample) => Section("clients", "Clients", sample.Sessions switch
    {
        null => Unknown,
        { Clients: [] } => Note("No client has the drive mounted."),
        { Clients: var clients } => Html.Table(["client", "name", "is", "last heard", "locks", "delegation"],
            clients.Select(session => Row(sample, session))),
    });

    private static Html[] Row(MonitoringSample sample, ClientSession session) =>
    [
        $"{session.Client.Value}", sample.NameOf(session.Client.Value), session.IsMounted ? "mounted" : "not mounted",
        session.HeardAgoMillis is { } millis ? TimeText.Of(millis * 1000) + " ago" : "", Count(session.Locks),
        session.HasDelegation ? "yes" : "no",
    ];

    private static Html Mounts(MonitoringSample sample) => sample.Mounts.Count == 0 ? Html.Section("mounts")
        : Section("mounts", "Mounts of this machine", Html.Table(
            ["mount point", "client", "calls", "read", "written", "cache hits", "waiting"], sample.Mounts.Select(Row)));

    private static Html[] Row(RelaySnapshot mount) =>
    [
        mount.MountPoint, $"{mount.Client}", Count(mount.Operations.Sum(operation => operation.Calls)),
        Findings.Bytes(mount.BytesRead), Findings.Bytes(mount.BytesWritten),
        Percent(mount.CacheHits, mount.CacheHits + mount.CacheMisses),
        mount.Waiting is [var first, ..] ? $"{mount.WaitingCalls}; {Wait(first)}" : "none",
    ];

    /// <summary>Every user of this machine can read the page, and a call's reason may name a file.</summary>
    private static string Wait(WaitingCall call) =>
        $"{call.Operation} has waited {TimeText.Of(call.WaitedMicros)}, now {call.Cause.Subject()}";

    private static Html Recoveries(IReadOnlyList<RecoveryRecord> recoveries) => recoveries.Count == 0
        ? Html.Section("recoveries")
        : Section("recoveries", "Last recoveries", Html.Table(["began", "replica", "cause", "outcome", "took"],
            recoveries.TakeLast(ShownRecoveries).Reverse().Select(Row)));

    private static Html[] Row(RecoveryRecord record) =>
    [
        Html.Time(record.Time), $"{record.Replica}", record.Cause,
        record.Error is null ? record.Outcome : $"{record.Outcome}: {record.Error}",
        record.Phases.Count == 0 ? "" : Invariant($"{record.TotalMillis / 1000:F2} s"),
    ];

    private static Html Unknown => Note("Unknown: too few replicas answer, or they are of an earlier release.");

    private static Html Section(string id, string heading, params Html[] content) =>
        Html.Section(id, [Html.Element("h2", heading), .. content]);

    private static Html Note(string text) => Html.Element("p", text, "note");

    private static string Count(long count) => Invariant($"{count:N0}");

    private static string Percent(long part, long whole) =>
        HistoryPoint.Percent(part, whole) is { } percent ? Invariant($"{percent:F1} %") : "";
}
