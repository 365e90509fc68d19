using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Chunks.Client;

namespace BfsClient.Mount.Vfs;

/// <summary>How a mount trades freshness for speed, and what it knows of its connection.</summary>
/// <param name="AttributeMicros">The TTL of unleased attributes, microseconds; 0: they are never served.</param>
/// <param name="Strict">Single operations are linearizable: no write-back, appends at the real end.</param>
/// <param name="Self">The user of operations without a caller.</param>
internal sealed record MountStackOptions(long AttributeMicros, bool Strict, Caller Self)
{
    /// <summary>Written data is durable when its file is closed.</summary>
    public bool SyncsOnClose { get; init; }

    /// <summary>
    /// Null if nothing may be cached under a lease. With one, the invoker must never fail an operation that may still
    /// be executed.
    /// </summary>
    public ICacheLease? Lease { get; init; }

    /// <summary>Requests the delegation, and predicts results under it. Needs <see cref="Lease"/>.</summary>
    public bool UsesDelegation { get; init; }

    /// <summary>Keeps the changes that this mount cannot deliver, for the next; null if nothing does.</summary>
    public IChangeStore? ChangeStore { get; init; }

    /// <summary>This machine's name in the names of conflict files.</summary>
    public string Host { get; init; } = Environment.MachineName;

    /// <inheritdoc cref="MountOptions.Snapshot"/>
    public string? Snapshot { get; init; }

    /// <inheritdoc cref="MountOptions.Subdirectory"/>
    public string Subdirectory { get; init; } = "";

    /// <inheritdoc cref="ClientInfo.SilenceSeconds"/>
    public int SilenceSeconds { get; init; }

    /// <summary>What the replicas let this client do; null if that is everything.</summary>
    public ClientInfo? Rights { get; init; }

    /// <summary>The median round-trip time to the replicas; 0 if unknown.</summary>
    public Func<long> RoundTripMicros { get; init; } = () => 0;

    /// <summary>Whether the replicas and the network take bulk requests now.</summary>
    public Func<bool> CarriesBulk { get; init; } = () => false;

    /// <summary>Null if the mount can neither store nor read chunks.</summary>
    public ChunkClient? Chunks { get; init; }

    /// <summary>The client's key, which opens encrypted directories; null if the mount has none.</summary>
    public ClientKey? Key { get; init; }

    /// <summary>The encrypted directories that this machine knows; null if only the mount remembers them.</summary>
    public IPinStore? Pins { get; init; }

    /// <summary>For keys, salts and nonces.</summary>
    public IEntropy Entropy { get; init; } = new SystemEntropy();

    /// <summary>The mount is read-only. The kernel then refuses changes, but still passes ioctls on.</summary>
    public bool IsReadOnly { get; init; }

    /// <summary>After this the mount gives up reading or storing a chunk; 0: never.</summary>
    public long SoftTimeoutMicros { get; init; }

    public int MaxInodes { get; init; } = ClientCache.DefaultMaxInodes;

    /// <summary>The capacity of the data cache; null: by the machine's memory.</summary>
    public long? MaxDataBytes { get; init; }

    /// <summary>Stands in for the delegation, so that locks and heartbeats can be tested without one.</summary>
    public Func<bool>? HasDelegation { get; init; }

    /// <summary>Prefetched data is served within its TTL, so a mount without a TTL prefetches nothing.</summary>
    public bool MayPrefetch => !Strict && AttributeMicros > 0;

    /// <param name="lease">The invoker's, if it has one.</param>
    public static MountStackOptions For(MountOptions mount, Caller self, ICacheLease? lease)
    {
        // A soft mount fails operations that may be executed later; a strict one must not rely on clocks.
        bool usesLease = lease is not null && !mount.Strict && mount.SoftTimeoutMillis <= 0;
        return new MountStackOptions(mount.AttributeMillis * 1000, mount.Strict, self)
        {
            SyncsOnClose = mount.Synchronous,
            Snapshot = mount.Snapshot,
            Subdirectory = mount.Subdirectory,
            IsReadOnly = mount.ReadOnly,
            SoftTimeoutMicros = mount.SoftTimeoutMillis * 1000,
            Lease = usesLease ? lease : null,
            UsesDelegation = usesLease && !mount.Synchronous,
        };
    }
}
