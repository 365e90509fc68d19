using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.State;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Computes the history digest of an ON-DISK. After a power failure, a faulty primary can begin one view with different
/// histories at different replicas. A durability mark must count only the disks that have this replica's history.
/// </summary>
internal sealed class HistoryDigests(ClusterConfig config, WaterMarks marks, ReceiptKey receiptKey, PagedState pages,
    StateMachine machine)
{
    private readonly byte[] _digests = new byte[config.CheckpointPeriod * Digest.SizeBytes];

    /// <summary>
    /// The digest of the last checkpoint at or below a committed number, and of the batches since. Zero if that
    /// checkpoint is gone: then a later one is stable, and replaces all marks below it.
    /// </summary>
    public Digest Through(SeqNum seq)
    {
        SeqNum checkpoint = marks.CheckpointAfter(seq) - config.CheckpointPeriod;
        if (!receiptKey.IsInUse || checkpoint < marks.Stable || !pages.HasCheckpoint(checkpoint))
        {
            return default;
        }
        pages.CheckpointDigest(checkpoint).Write(_digests);
        int at = Digest.SizeBytes;
        for (SeqNum next = checkpoint.Next; next <= seq; next = next.Next, at += Digest.SizeBytes)
        {
            if (!machine.TryFindCommitted(next, out Digest batch))
            {
                return default;
            }
            batch.Write(_digests.AsSpan(at));
        }
        return ContentDigest.Of(_digests.AsSpan(0, at));
    }
}
