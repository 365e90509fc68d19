using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>One thing to fetch: the children of a partition, or (with a mask) pages of a family.</summary>
internal sealed class FetchItem
{
    /// <summary>As in messages: counted from the checkpoint's root.</summary>
    public int Level { get; internal init; }
    public long Index { get; internal init; }

    /// <summary>See <see cref="TreeLayout"/>. If the node is transparent, the answer is of one below it.</summary>
    internal int Depth { get; init; }

    /// <summary>The checkpoint that it is a part of.</summary>
    internal SeqNum Checkpoint { get; init; }

    /// <summary>Where the partition begins.</summary>
    internal long FirstPage { get; init; }

    /// <summary>It was in flight when its walk was left: its answer is used, but it is not requested again.</summary>
    internal bool IsLeftOver { get; set; }

    /// <summary>Digest of the partition: what META-DATA must hash to.</summary>
    internal Digest Digest { get; init; }

    /// <summary>Pages still wanted; zero for META-DATA.</summary>
    public ulong Mask { get; internal set; }
    internal Digest[]? PageDigests { get; init; }

    /// <summary>The pages in flight: as many as the source's window allows.</summary>
    public ulong AskedMask { get; private set; }

    /// <summary>The replica that it was requested from, and when.</summary>
    public ReplicaId Source { get; private set; }
    public long AskedMicros { get; private set; }

    /// <summary>How many requests for it have failed, and at which replica the last one did.</summary>
    public int Failures { get; private set; }
    public ReplicaId? FailedSource { get; private set; }

    /// <summary>A wrong reply has arrived since it was requested.</summary>
    public bool Contradicted { get; internal set; }

    /// <summary>Pages in flight; META-DATA counts as one.</summary>
    public int Cost => FetchSources.CostOf(AskedMask);

    internal void Ask(ReplicaId source, int room, long nowMicros) =>
        (Source, AskedMask, AskedMicros, Contradicted) = (source, FetchSources.Lowest(Mask, room), nowMicros, false);

    internal void Fail() => (FailedSource, Failures) = (Source, Failures + 1);

    internal void Take(ulong page) => (Mask, AskedMask) = (Mask & ~page, AskedMask & ~page);
}

/// <summary>The effect of a reply on a transfer.</summary>
/// <param name="Item">The item that it answers; null if no such item is in flight.</param>
/// <param name="Settled">Pages that arrived; META-DATA counts as one.</param>
/// <param name="Complete">Everything that was requested has arrived.</param>
/// <param name="Wrong">The reply does not match its digest.</param>
internal readonly record struct FetchAnswer(FetchItem? Item, int Settled, bool Complete, bool Wrong);
