using BfsCore;
using BfsDrive.Protocol;

namespace BfsDrive.Sessions;

/// <summary>A service whose clients hold locks or a delegation.</summary>
internal interface ISessionState
{
    /// <summary>Reads the state outside any execution, with bounded work, and changes nothing.</summary>
    /// <param name="withLocks">Lists the locks, and does not only count them.</param>
    /// <param name="asker">Sees only the paths that it could list; null sees all.</param>
    SessionReport ReadSessions(bool withLocks, ClientInfo? asker);

    /// <summary>Reads all snapshots in the same way.</summary>
    /// <param name="clockNanos">The date, for what is left of their protection.</param>
    /// <returns>Null if this version has no snapshots.</returns>
    SnapshotList? ReadSnapshots(int version, long clockNanos);

    /// <summary>Reads what health checks need, in the same way.</summary>
    DriveFacts ReadFacts(IReadOnlyList<ClientInfo> clients);
}

/// <summary>What one replica says of the sessions.</summary>
internal sealed record SessionReport(IReadOnlyList<ClientSession> Clients, IReadOnlyList<SessionLock> Locks)
{
    public const int MaxLocks = 1000;

    /// <summary>Of a path, a host name or a mount point, in UTF-16 units; a longer one loses its beginning.</summary>
    public const int MaxTextLength = 256;

    /// <summary>In JSON, where a character can take six bytes.</summary>
    public const int MaxTextBytes = 6 * MaxTextLength;

    /// <summary>The JSON of a client or a lock, without its texts.</summary>
    private const int MaxEntryBytes = 300;

    /// <summary>The most that a correct replica's report takes.</summary>
    /// <param name="forMember">With locks and texts.</param>
    public static int MaxBytes(int clients, bool forMember) => forMember
        ? (clients * (MaxEntryBytes + (3 * MaxTextBytes))) + (MaxLocks * (MaxEntryBytes + MaxTextBytes))
        : (clients + 1) * MaxEntryBytes;

    /// <summary>A text of at most <see cref="MaxTextLength"/>; null for an empty one.</summary>
    public static string? Bounded(string? text) => text?.Length switch
    {
        null or 0 => null,
        > MaxTextLength => "..." + text[^(MaxTextLength - 3)..],
        _ => text,
    };

    /// <summary>With bounded texts and no negative counts; null if no correct replica has such lists.</summary>
    public SessionReport? Bounded(ClusterConfig config)
    {
        if (Clients is null || Clients.Count > config.Clients.Count || Clients.Any(client => client is null)
            || Locks is null || Locks.Count > MaxLocks || Locks.Any(held => held is null))
        {
            return null;
        }
        return new SessionReport([.. Clients.Select(Bounded)],
            [.. Locks.Select(held => held with { Path = Bounded(held.Path) })]);
    }

    private static ClientSession Bounded(ClientSession client) => client with
    {
        HeardAgoMillis = client.HeardAgoMillis >= 0 ? client.HeardAgoMillis : null,
        Locks = Math.Max(0, client.Locks),
        DelegatedChanges = Math.Max(0, client.DelegatedChanges),
        Recalls = Math.Max(0, client.Recalls),
        Orphans = Math.Max(0, client.Orphans),
        Address = Bounded(client.Address),
        Host = Bounded(client.Host),
        MountPoint = Bounded(client.MountPoint),
    };
}
