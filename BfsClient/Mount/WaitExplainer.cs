using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Net.Calls;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Mount;

/// <summary>What a mount knows, at one moment, about why its calls may wait.</summary>
internal sealed record WaitExplainer(ClusterConfig Members, ClientId Self)
{
    /// <summary>Requests are in flight, and none has completed for a second.</summary>
    public bool IsStalled { get; init; }

    public int Requests { get; init; }

    /// <summary>Those of <see cref="Requests"/> whose results wait for the replicas' disks.</summary>
    public int DurableRequests { get; init; }

    public bool IsRecalling { get; init; }

    public bool IsThrottled { get; init; }

    public long DirtyBytes { get; init; }

    /// <summary>Each replica's status, asked for during this stall; null if that is not known yet.</summary>
    public IReadOnlyList<MonitorAnswer?>? Replicas { get; init; }

    public DriveSessions? Sessions { get; init; }

    /// <summary>Finds the lock of another program on this mount that conflicts with a wanted one.</summary>
    public Func<FileHandle, FileLock, FileLock?> LocalConflict { get; init; } = (_, _) => null;

    /// <param name="call">Null for write-back and other requests that no program waits for.</param>
    public (WaitCause Cause, string Reason) Explain(PendingCall? call)
    {
        if (call is { Lock: { } wanted, File: var file } && LocalConflict(file, wanted) is { } local)
        {
            return (WaitCause.Lock, $"process {local.Pid} on this mount holds a lock on {NameOf(file)}");
        }
        if (IsStalled && Outage() is { } outage)
        {
            return outage;
        }
        if (IsRecalling)
        {
            // The replicas do not report which of several holders has what the call needs.
            ClientSession? holder = Sessions?.Clients.Where(client => client.HasDelegation && client.Client != Self)
                .ToArray() is [var only] ? only : null;
            return (WaitCause.Delegation, $"the delegation is being recalled from {NameOf(holder?.Client)}");
        }
        return call switch
        {
            { Lock: { } remote } when !IsStalled || Replicas is null =>
                (WaitCause.Lock, RemoteLock(call.Value.File, remote)),
            { Kind: CallKind.Write } when IsThrottled => (WaitCause.Backpressure,
                $"backpressure: {DirtyBytes >> 20} MiB of earlier writes are still on their way to the replicas"),
            null or { Kind: CallKind.Sync or CallKind.Close or CallKind.Write }
                when DurableRequests > 0 && (!IsStalled || DurableRequests == Requests) =>
                (WaitCause.Disks, "the replicas' disks have not yet stored the changes"),
            _ when IsStalled && Replicas is not null => (WaitCause.Replicas, "enough replicas are up, but they "
                + "complete no request, as when they wait for their disks or for a lease to expire; see bfs status"),
            _ when Requests > 0 => (WaitCause.Replicas, $"{Count(Requests, "request")} in flight to the replicas"),
            _ => (WaitCause.Local, "no request is in flight: it waits for the kernel, or for another call"),
        };
    }

    public static string Count(int count, string noun) => $"{count} {noun}{(count == 1 ? "" : "s")}";

    private (WaitCause, string)? Outage()
    {
        if (Replicas is null)
        {
            return null;
        }
        int working = Replicas.Count(answer => answer is { Activity: ReplicaActivity.Active });
        string[] absent =
        [
            .. Those(answer => answer is null, "does not answer", "do not answer"),
            .. Those(answer => answer?.Activity is ReplicaActivity.Fetching or ReplicaActivity.Diverged,
                "is fetching state", "are fetching state"),
            .. Those(answer => answer?.Activity is ReplicaActivity.Silent, "is not voting", "are not voting"),
        ];
        string which = absent.Length == 0 ? "" : "; " + string.Join(", ", absent);
        if (working < Members.Quorum)
        {
            return (WaitCause.NoQuorum,
                $"no quorum: {working} of {Members.N} replicas can take part, and {Members.Quorum} must{which}");
        }
        return Replicas.Count(answer => answer is { ViewChanging: true }) > Members.F
            ? (WaitCause.ViewChange, $"a view change: the replicas are replacing their primary{which}") : null;
    }

    private string[] Those(Func<MonitorAnswer?, bool> match, string singular, string plural) =>
        Enumerable.Range(0, Replicas!.Count).Where(i => match(Replicas[i])).ToArray() switch
        {
            [] => [],
            [int one] => [$"replica {one} {singular}"],
            [.. int[] others, int last] => [$"replicas {string.Join(", ", others)} and {last} {plural}"],
        };

    private string RemoteLock(FileHandle file, FileLock wanted)
    {
        SessionLock? held = Sessions?.Locks.FirstOrDefault(other => other.Inode == file.Inode && other.Client != Self
            && wanted.ConflictsWith(new FileLock(other.IsExclusive ? LockKind.Exclusive : LockKind.Shared,
                other.IsFlock, Owner: 0, other.First, other.Last)));
        return $"{NameOf(held?.Client)} holds a lock on {NameOf(file)}";
    }

    private string NameOf(FileHandle file) =>
        Sessions?.Locks.FirstOrDefault(held => held.Inode == file.Inode)?.Path ?? $"inode {file.Inode}";

    private string NameOf(ClientId? client)
    {
        if (client is not { } id)
        {
            return "another mount";
        }
        string? host = Sessions?.Clients.FirstOrDefault(session => session.Client == id)?.Host;
        // A mount does not know the clients that have registered on other machines.
        string? name = Members.FindClient(id) is { IsRevoked: false } known ? known.Name : null;
        string details = $"{name}{(host is null ? "" : $" on {host}")}".TrimStart();
        return details.Length == 0 ? $"client {id.Value}" : $"client {id.Value} ({details})";
    }
}
