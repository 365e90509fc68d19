using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsDrive.Sessions;

/// <summary>
/// When a replica last heard each client, by its beacons or, for programs that use the library, by its key
/// refreshes. It is not part of the state, and starts empty.
/// </summary>
/// <param name="counterOf">The counter of a client's last accepted NEW-KEY.</param>
internal sealed class ClientPresence(IReadOnlyList<ClientId> clients, Func<ClientId, ulong> counterOf)
{
    /// <summary>Two beacons and some time.</summary>
    public const long SilenceMicros = 25_000_000;

    /// <summary>A client that has been silent for so long is listed only while it holds something.</summary>
    public const long ExpiryMicros = 3_600_000_000;

    private readonly Dictionary<ClientId, Entry> _entries =
        clients.ToDictionary(client => client, client => new Entry { KeyCounter = counterOf(client) });

    /// <summary>To be called about once a second.</summary>
    public void NoteKeyRefreshes(long nowMicros)
    {
        foreach ((ClientId client, Entry entry) in _entries)
        {
            ulong counter = counterOf(client);
            if (counter != 0 && ClientCounters.MarkOf(counter) != ClientCounters.MarkOf(entry.KeyCounter))
            {
                // The place has a new holder.
                (entry.KeyCounter, entry.Beacon) = (0, null);
            }
            if (counter > entry.KeyCounter)
            {
                // After a long silence it may be another process, and one that sends no beacons.
                bool isSame = entry.Beacon is { IsMounted: true } && nowMicros - entry.BeaconMicros <= SilenceMicros;
                (entry.KeyCounter, entry.HeardMicros) = (counter, nowMicros);
                if (!isSame)
                {
                    entry.Beacon = null;
                }
            }
        }
    }

    /// <summary>Ignores a replayed beacon, and one of a mount whose key has since been used by another.</summary>
    public void NoteBeacon(ClientId client, Beacon beacon, string? address, long nowMicros)
    {
        if (_entries.TryGetValue(client, out Entry? entry) && beacon.KeyCounter >= counterOf(client)
            && (entry.Beacon is not { } last
                || ClientCounters.MarkOf(last.KeyCounter) != ClientCounters.MarkOf(beacon.KeyCounter)
                || (beacon.KeyCounter, beacon.Serial).CompareTo((last.KeyCounter, last.Serial)) > 0))
        {
            (entry.KeyCounter, entry.Beacon, entry.Address) = (beacon.KeyCounter, beacon, address);
            entry.HeardMicros = entry.BeaconMicros = nowMicros;
        }
    }

    /// <summary>Adds presence to what clients hold, and lists the present clients that hold nothing.</summary>
    /// <param name="withPlaces">With addresses, hosts and mount points.</param>
    public IReadOnlyList<ClientSession> AddTo(IReadOnlyList<ClientSession> holders, bool withPlaces, long nowMicros)
    {
        NoteKeyRefreshes(nowMicros);
        Dictionary<ClientId, ClientSession> held = holders.ToDictionary(holder => holder.Client);
        List<ClientSession> sessions = [];
        foreach ((ClientId client, Entry entry) in _entries)
        {
            long? ago = nowMicros - entry.HeardMicros;
            bool isPresent = ago < ExpiryMicros && entry.Beacon is not { IsMounted: false };
            if ((held.GetValueOrDefault(client) ?? (isPresent ? new ClientSession(client) : null)) is { } session)
            {
                Beacon? place = withPlaces ? entry.Beacon : null;
                sessions.Add(session with
                {
                    IsMounted = isPresent && ago <= SilenceMicros,
                    HeardAgoMillis = ago / 1000,
                    Address = place is null ? null : entry.Address,
                    Host = place?.Host,
                    MountPoint = place?.MountPoint,
                });
            }
        }
        return sessions;
    }

    public int CountMounted(long nowMicros) => _entries.Values.Count(entry =>
        nowMicros - entry.HeardMicros <= SilenceMicros && entry.Beacon is not { IsMounted: false });

    /// <summary>The present mounts of single snapshots.</summary>
    public IReadOnlyList<SnapshotMount> SnapshotMounts(long nowMicros) => [.. _entries.Values
        .Where(entry => entry.Beacon is { IsMounted: true, Snapshot: not null }
            && nowMicros - entry.BeaconMicros <= SilenceMicros)
        .Select(entry => new SnapshotMount(entry.Beacon!.Snapshot, entry.Beacon.Host, entry.Beacon.MountPoint))];

    private sealed class Entry
    {
        public ulong KeyCounter { get; set; }
        public long? HeardMicros { get; set; }
        public Beacon? Beacon { get; set; }
        public long BeaconMicros { get; set; }
        public string? Address { get; set; }
    }
}
