using BfsClient.Commands.Events;
using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Statistics;
using BfsDrive.Sessions;
using static BfsClient.Dashboard.PageText;

namespace BfsClient.Dashboard;

/// <summary>The middle of the status page: events, snapshots, proposals, clients and mounts.</summary>
internal static class PageLists
{
    public static Html Events(IReadOnlyList<ClusterEvent> events) => Html.Titled("events", "Events",
        events.Count == 0 ? Html.Note("None yet.") : Html.Table(["time", "kind", "event"], events.Reverse().Select(
            one => ((Html[])[Html.Time(one.Time), one.KindName, one.Text], (Html?)one.LevelName))));

    /// <summary>Their names are for members only.</summary>
    public static Html Snapshots(DriveState? drive) => Html.Titled("snapshots", "Snapshots", drive is null ? Unknown
        : Html.Element("div", Html.Join(
            Figure("kept", Count(drive.Snapshots)),
            Figure("newest", drive.NewestSnapshotAgeMicros is { } age ? TimeText.Of(age) + " ago" : "none"),
            Figure("due every", drive.SnapshotPeriodMicros is { } period ? TimeText.Of(period) : "no schedule"),
            Figure("they hold", Findings.Bytes(drive.SnapshotBytes))), "figures"));

    public static Html Proposals(IReadOnlyList<OpenProposal> proposals) => Html.Titled("proposals", "Open proposals",
        proposals.Count == 0 ? Html.Note("None that this machine has made or signed.")
        : Html.Element("ul", Html.Join(proposals.Select(proposal =>
            Html.Element("li", Html.Join(proposal.Summary, Html.Note(proposal.Signatures)))))));

    public static Html Clients(MonitoringSample sample)
    {
        ClientCensus census = ClientCensus.Of(sample.Status);
        return Html.Titled("clients", "Clients",
            Html.Note($"{Count(census.Taken)} of {Count(census.Places)} places are taken."), sample.Sessions switch
            {
                null => Unknown,
                { Clients: [] } => Html.Note("No client has the drive mounted."),
                { Clients: var clients } => Html.Table(["client", "name", "is", "last heard", "locks", "delegation"],
                    clients.OrderBy(session => session.IsMounted).Select(session => Row(sample, session))),
            });
    }

    public static Html Mounts(MonitoringSample sample)
    {
        Html[][] rows =
        [
            .. (sample.Status.Mounts ?? []).Where(mount => !mount.IsAlive)
                .Select(mount => (Html[])[mount.MountPoint, Html.Element("b", "dead", "critical")]),
            .. sample.Mounts.Select(Row),
        ];
        return rows.Length == 0 ? Html.Section("mounts") : Html.Titled("mounts", "Mounts of this machine",
            Html.Table(["mount point", "client", "calls", "read", "written", "cache hits", "waiting"], rows));
    }

    private static Html[] Row(MonitoringSample sample, ClientSession session) =>
    [
        $"{session.Client.Value}", sample.NameOf(session.Client.Value), session.IsMounted ? "mounted" : "not mounted",
        session.HeardAgoMillis is { } millis ? TimeText.Of(millis * 1000) + " ago" : "", Count(session.Locks),
        session.HasDelegation ? "yes" : "no",
    ];

    private static Html[] Row(RelaySnapshot mount) =>
    [
        mount.MountPoint, $"{mount.Client}", Count(mount.Operations.Sum(operation => operation.Calls)),
        Findings.Bytes(mount.BytesRead), Findings.Bytes(mount.BytesWritten),
        Percent(mount.CacheHits, mount.CacheHits + mount.CacheMisses),
        mount.Waiting is [var first, ..] ? $"{mount.WaitingCalls}; {Wait(first)}" : "none",
    ];

    /// <summary>The page's readers need not be users of the drive, and a call's reason may name a file.</summary>
    private static string Wait(WaitingCall call) =>
        $"{call.Operation} has waited {TimeText.Of(call.WaitedMicros)}, now {call.Cause.Subject()}";
}
