namespace BfsCore.Replication;

/// <summary>A log that can keep the blocks of a large request outside of its records.</summary>
internal interface IBulkLog : IVoteLog
{
    /// <summary>A request with fewer blocks stays in its record.</summary>
    int MinBlocks { get; }

    /// <summary>The disk is nearly full, so the log may be unable to grow beyond its reserve.</summary>
    bool IsShortOfSpace { get; }

    /// <summary>
    /// Takes the blocks of a request in a batch. If so, the next record must be that batch without them;
    /// <see cref="IVoteLog.Read"/> returns it whole.
    /// </summary>
    /// <param name="digests">Of the blocks; empty if they are not known.</param>
    /// <param name="offset">Where in the record the blocks belong.</param>
    /// <exception cref="IOException">As for <see cref="IVoteLog.Reserve"/>.</exception>
    bool TryTakeBlocks(SeqNum seq, in Digest request, ReadOnlySpan<byte> blocks, ReadOnlySpan<Digest> digests,
        int offset);
}
