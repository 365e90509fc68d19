using BfsClient.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Cache;

/// <summary>When something was asked for: until when the answer counts follows from that.</summary>
/// <param name="Lease">Of the lease that covers the answer; <see cref="NoLease"/> if none does.</param>
/// <param name="Micros">On the loop's clock.</param>
/// <param name="Mutation">The last change of this mount that had begun or ended.</param>
/// <param name="Serial">Orders requests, which the clock is too coarse for.</param>
internal readonly record struct CacheStamp(long Lease, long Micros, long Mutation, long Serial)
{
    public const long NoLease = -1;

    public static CacheStamp Never => default(CacheStamp).WithoutLease;

    /// <summary>The replicas do not promise to tell of changes.</summary>
    public CacheStamp WithoutLease => this with { Lease = NoLease };

    /// <summary>The answer was the same when it was asked for again.</summary>
    public CacheStamp Max(in CacheStamp again) => new(Math.Max(Lease, again.Lease), Math.Max(Micros, again.Micros),
        Math.Max(Mutation, again.Mutation), Math.Max(Serial, again.Serial));
}

/// <summary>
/// Until when answers count: as long as the replicas have promised to tell of changes, else for a short time, or never.
/// </summary>
/// <param name="lease">Null if nothing may rest on it.</param>
/// <param name="ttlMicros">How old may be what is given out without a promise; 0: nothing is.</param>
/// <param name="nowMicros">A clock that never goes back.</param>
internal sealed class Validity(IResultLease? lease, long ttlMicros, Func<long> nowMicros)
{
    /// <summary>What was asked for before this change of ours does not count.</summary>
    public long InvalidatedAt { get; set; }

    /// <summary>That of the last request.</summary>
    public long Serial { get; private set; }

    /// <summary>Something is asked for.</summary>
    /// <param name="mutation">The last change of ours of which the replicas know.</param>
    public CacheStamp Stamp(long mutation) => new(lease?.TakeStamp() ?? CacheStamp.NoLease, nowMicros(), mutation, ++Serial);

    /// <summary>It is sure to be so now, but for what this mount has changed itself.</summary>
    public bool IsLeased(FileHandle file, in CacheStamp stamp) => stamp.Mutation >= InvalidatedAt && Holds(file, stamp.Lease);

    /// <summary>No other mount has changed the file since a stamp at which it was leased.</summary>
    public bool Holds(FileHandle file, long stamp) => stamp != CacheStamp.NoLease && lease!.Holds(file.Inode, stamp);

    /// <summary>It was so a moment ago.</summary>
    public bool IsWithinTtl(in CacheStamp stamp) => stamp.Mutation >= InvalidatedAt && nowMicros() - stamp.Micros < ttlMicros;

    public bool IsValid(FileHandle file, in CacheStamp stamp) => IsLeased(file, stamp) || IsWithinTtl(stamp);

    public bool HasLease => lease is not null;

    /// <summary>Nothing is given out that is not sure.</summary>
    public bool IsStrict => ttlMicros == 0;
}
