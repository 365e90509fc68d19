using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>When a request was sent, which determines how long its reply is valid.</summary>
/// <param name="Lease">The stamp of the lease that covers the reply; <see cref="NoLease"/> if none does.</param>
/// <param name="Micros">On the loop's clock.</param>
/// <param name="Mutation">The mount's mutation counter.</param>
/// <param name="Serial">Orders requests, for which the clock is too coarse.</param>
internal readonly record struct CacheStamp(long Lease, long Micros, long Mutation, long Serial)
{
    public const long NoLease = -1;

    public static CacheStamp Never => default(CacheStamp).ForReply(isLeased: false);

    /// <summary>For a value whose TTL has expired.</summary>
    public static CacheStamp OnlyLeased(long lease, long mutation) => new(lease, long.MinValue / 2, mutation, 0);

    /// <summary>A request's stamp for its reply, which the lease may not cover.</summary>
    public CacheStamp ForReply(bool isLeased) => isLeased ? this : this with { Lease = NoLease };

    /// <summary>For a reply that a later request has confirmed.</summary>
    public CacheStamp Max(in CacheStamp again) => new(Math.Max(Lease, again.Lease), Math.Max(Micros, again.Micros),
        Math.Max(Mutation, again.Mutation), Math.Max(Serial, again.Serial));
}

/// <summary>Decides whether a cached reply is valid: while it is leased, or else within its TTL.</summary>
/// <param name="lease">Null if nothing may be cached under one.</param>
/// <param name="ttlMicros">The TTL of unleased replies; 0: they are never served.</param>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class Validity(ICacheLease? lease, long ttlMicros, Func<long> nowMicros)
{
    /// <summary>Replies to requests from before this mutation are invalid.</summary>
    public long InvalidatedAt { get; set; }

    /// <summary>The serial number of the last request.</summary>
    public long Serial { get; private set; }

    /// <summary>Stamps a request.</summary>
    /// <param name="mutation">The last local mutation that the replicas have.</param>
    public CacheStamp Stamp(long mutation) =>
        new(lease?.TakeStamp() ?? CacheStamp.NoLease, nowMicros(), mutation, ++Serial);

    /// <summary>The reply is still current, apart from this mount's own mutations.</summary>
    public bool IsLeased(FileHandle file, in CacheStamp stamp) =>
        stamp.Mutation >= InvalidatedAt && Holds(file, stamp.Lease);

    /// <summary>No other mount has changed the file since a stamp at which it was leased.</summary>
    public bool Holds(FileHandle file, long stamp) => stamp != CacheStamp.NoLease && lease!.Holds(file.Inode, stamp);

    public bool IsWithinTtl(in CacheStamp stamp) =>
        stamp.Mutation >= InvalidatedAt && nowMicros() - stamp.Micros < ttlMicros;

    public bool IsValid(FileHandle file, in CacheStamp stamp) => IsLeased(file, stamp) || IsWithinTtl(stamp);

    public long NowMicros => nowMicros();

    public bool HasLease => lease is not null;

    /// <summary>Only leased replies are served.</summary>
    public bool IsStrict => ttlMicros == 0;
}
