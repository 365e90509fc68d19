using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Views;

/// <summary>
/// The new view of a crash-only cluster, from the messages of <see cref="AcceptedHistory"/>. It starts from the latest
/// stable checkpoint. Each number then gets the batch that was accepted in the latest view, up to the first number
/// without one: nothing beyond a gap was executed.
/// </summary>
internal sealed class LatestLogRule : INewViewRule
{
    public bool TryChooseCheckpoint(IReadOnlyList<ViewChangeFacts> s, out SeqNum seq, out Digest digest)
    {
        SeqNum latest = seq = s.Max(m => m.StableCheckpoint);
        // Other checkpoints than its sender's stable one may be damaged, or of a discarded history.
        ViewChangeFacts? witness = s.FirstOrDefault(m =>
            m.StableCheckpoint == latest && m.Checkpoints is [var first, ..] && first.Seq == latest);
        digest = latest.Value == 0 || witness is null ? default : witness.Checkpoints[0].Digest;
        return latest.Value == 0 || witness is not null;
    }

    public SeqNum HighestUseful(IReadOnlyList<ViewChangeFacts> s, SeqNum checkpoint, int logSize)
    {
        SeqNum last = checkpoint;
        while (TryFindWanted(s, last.Next, out _))
        {
            last = last.Next;
        }
        return last;
    }

    public bool TryChoose(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, Func<SeqNum, Digest, bool> hasBatch,
        out Digest digest) => TryFindWanted(s, seq, out digest) && hasBatch(seq, digest);

    public bool Supports(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, in Digest digest) =>
        TryFindWanted(s, seq, out Digest wanted) && wanted == digest;

    public bool TryFindWanted(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, out Digest digest)
    {
        ViewChangeEntry? latest = null;
        foreach (ViewChangeFacts m in s)
        {
            if (m.TryGetPrepared(seq, out ViewChangeEntry accepted) && !(latest?.View >= accepted.View))
            {
                latest = accepted;
            }
        }
        digest = latest?.Digest ?? default;
        return latest is { } batch && !IsFenced(s, batch);
    }

    /// <summary>
    /// A later view has begun without the batch. If it came back, an old write that its client knows to be lost could
    /// overwrite a durable one.
    /// </summary>
    private static bool IsFenced(IReadOnlyList<ViewChangeFacts> s, ViewChangeEntry batch) =>
        s.Any(m => m.PrePrepared is [var fence] && fence.Seq <= batch.Seq && fence.View > batch.View);
}
