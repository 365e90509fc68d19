using System.Diagnostics;
using BfsClient.Commands.Activity;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Snapshots;

/// <summary>
/// Lists the snapshots with whichever key a machine has. A client asks the drive. An administrator's or an operator's
/// machine need not be a client, and asks the replicas' hosts. All failures are <see cref="CommandException"/>s.
/// </summary>
internal sealed class SnapshotLister(DriveConnection drive)
{
    /// <summary>The hosts make five reports a second.</summary>
    private const int PauseMillis = 250;

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1);

    /// <summary>How long replicas may take to start, or to catch up with each other.</summary>
    private static readonly TimeSpan s_agreeTime = TimeSpan.FromSeconds(10);

    private readonly DriveSnapshots _asClient = new(drive.Invoke);

    /// <summary>The administrators' machine may still have the keys of clients that are in use elsewhere.</summary>
    private bool _asksHosts = !drive.HasClientKey
        || (drive.MountPoints.Count == 0 && File.Exists(drive.Directory.AdministratorKey));

    private ClusterConfig Members => field ??= CurrentMembers.Read(drive.Directory);

    private SessionTicket? Ticket => field ??= MemberTickets.CreateWithAnyKey(drive.Directory, Members);

    public SnapshotList Ask() => (_asksHosts ? AskHosts() : null) ?? _asClient.Ask();

    public IEnumerable<SnapshotList> Watch()
    {
        for (; _asksHosts; Thread.Sleep(PauseMillis))
        {
            yield return Ask();
        }
        foreach (SnapshotList list in _asClient.Watch())
        {
            yield return list;
        }
    }

    /// <summary>The mounts of single snapshots on all machines, as far as the replicas know them.</summary>
    public IReadOnlyList<SnapshotMount> Mounts() => [.. drive.SnapshotMounts.Union(Query()?.Mounts ?? [])];

    private SnapshotReport? Query() => Members.Mode == ClusterMode.NoRep || Ticket is not { } ticket ? null
        : SessionQuery.AskForSnapshotsAsync(Members, s_timeout, ticket).GetAwaiter().GetResult();

    /// <returns>Null if it is left to a client's key.</returns>
    private SnapshotList? AskHosts()
    {
        using var status = new StatusLine("asking the replicas");
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < s_agreeTime; Thread.Sleep(PauseMillis))
        {
            if (Query() is { } report)
            {
                return report.List;
            }
            if (drive.HasClientKey || Ticket is null)
            {
                _asksHosts = false;
                return null;
            }
        }
        throw new CommandException("the replicas do not list the snapshots: they are down, or do not know this "
            + "machine's key; see \"bfs status\"");
    }
}
