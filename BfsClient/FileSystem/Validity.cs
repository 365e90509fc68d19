using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>When something was asked for: until when the answer counts follows from that.</summary>
/// <param name="Stamp">Of the lease that covers the answer; <see cref="NoStamp"/> if none does.</param>
/// <param name="Micros">On the loop's clock.</param>
/// <param name="Change">The last change of this mount that had begun or ended.</param>
/// <param name="Serial">Orders requests, which the clock is too coarse for.</param>
internal readonly record struct Asked(long Stamp, long Micros, long Change, long Serial)
{
    public const long NoStamp = -1;

    public static Asked Never => default(Asked).WithoutPromise;

    /// <summary>The replicas do not promise to tell of changes.</summary>
    public Asked WithoutPromise => this with { Stamp = NoStamp };

    /// <summary>The answer was the same when it was asked for again.</summary>
    public Asked OrLater(in Asked again) => new(Math.Max(Stamp, again.Stamp), Math.Max(Micros, again.Micros),
        Math.Max(Change, again.Change), Math.Max(Serial, again.Serial));
}

/// <summary>
/// Until when answers count: as long as the replicas have promised to tell of changes, else for a short time, or never.
/// </summary>
/// <param name="lease">Null if nothing may rest on it.</param>
/// <param name="maxAgeMicros">How old may be what is given out without a promise; 0: nothing is.</param>
/// <param name="nowMicros">A clock that never goes back.</param>
internal sealed class Validity(IResultLease? lease, long maxAgeMicros, Func<long> nowMicros)
{
    /// <summary>What was asked for before this change of ours does not count.</summary>
    public long Forgotten { get; set; }

    /// <summary>That of the last request.</summary>
    public long Serial { get; private set; }

    /// <summary>Something is asked for.</summary>
    /// <param name="change">The last change of ours of which the replicas know.</param>
    public Asked Ask(long change) => new(lease?.TakeStamp() ?? Asked.NoStamp, nowMicros(), change, ++Serial);

    /// <summary>It is sure to be so now, but for what this mount has changed itself.</summary>
    public bool IsSure(FileHandle file, in Asked asked) => asked.Change >= Forgotten && Holds(file, asked.Stamp);

    /// <summary>No other mount has changed the file since a stamp at which it was leased.</summary>
    public bool Holds(FileHandle file, long stamp) => stamp != Asked.NoStamp && lease!.Holds(file.Inode, stamp);

    /// <summary>It was so a moment ago.</summary>
    public bool IsRecent(in Asked asked) => asked.Change >= Forgotten && nowMicros() - asked.Micros < maxAgeMicros;

    public bool Counts(FileHandle file, in Asked asked) => IsSure(file, asked) || IsRecent(asked);

    /// <summary>Nothing is given out that is not sure.</summary>
    public bool IsStrict => maxAgeMicros == 0;
}
