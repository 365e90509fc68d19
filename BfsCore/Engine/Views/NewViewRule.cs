using BfsCore.Engine.Core;

namespace BfsCore.Engine.Views;

/// <summary>Derives a new view from its set S of view-changes; always a pure function of S.</summary>
internal interface INewViewRule
{
    /// <summary>The checkpoint to start from.</summary>
    bool TryChooseCheckpoint(IReadOnlyList<ViewChangeFacts> s, out SeqNum seq, out Digest digest);

    /// <summary>The primary's choice for a number; false while it cannot choose, or lacks the batch.</summary>
    bool TryChoose(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, Func<SeqNum, Digest, bool> hasBatch,
        out Digest digest);

    /// <summary>The batch that the primary would choose, even if it is missing here.</summary>
    bool TryFindWanted(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, out Digest digest);

    /// <summary>Whether S supports a decision.</summary>
    bool Supports(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, in Digest digest);

    /// <summary>The highest number that S constrains; above it all batches are null.</summary>
    SeqNum HighestUseful(IReadOnlyList<ViewChangeFacts> s, SeqNum checkpoint, int logSize) =>
        NewViewDecision.HighestUseful(s, checkpoint, logSize);
}

/// <summary>The rule for view-changes with MACs, whose contents are unproven claims: Figure 3-3.</summary>
internal sealed class ClaimsRule(int f) : INewViewRule
{
    public bool TryChooseCheckpoint(IReadOnlyList<ViewChangeFacts> s, out SeqNum seq, out Digest digest) =>
        NewViewDecision.TryChooseCheckpoint(s, f, out seq, out digest);

    public bool TryChoose(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, Func<SeqNum, Digest, bool> hasBatch,
        out Digest digest) =>
        NewViewDecision.TryChoose(s, f, seq, hasBatch, out digest);

    public bool TryFindWanted(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, out Digest digest) =>
        NewViewDecision.TryFindWanted(s, f, seq, out digest);

    public bool Supports(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, in Digest digest) =>
        NewViewDecision.Supports(s, f, seq, digest);

    public SeqNum HighestUseful(IReadOnlyList<ViewChangeFacts> s, SeqNum checkpoint, int logSize) =>
        NewViewDecision.HighestUseful(s, checkpoint, logSize, f);
}

/// <summary>
/// View-changes of BFT-PK, whose checkpoints and prepared batches are proven (§2.3.5): the latest checkpoint; for each
/// number above it the batch that prepared in the highest view, or null.
/// </summary>
internal sealed class CertificatesRule : INewViewRule
{
    public bool TryChooseCheckpoint(IReadOnlyList<ViewChangeFacts> s, out SeqNum seq, out Digest digest)
    {
        (seq, digest) = (default, default);
        foreach (ViewChangeFacts m in s)
        {
            if (m.StableCheckpoint > seq)
            {
                (seq, digest) = (m.StableCheckpoint, m.Checkpoints[0].Digest);
            }
        }
        return true;
    }

    public bool TryChoose(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, Func<SeqNum, Digest, bool> hasBatch,
        out Digest digest)
    {
        digest = Latest(s, seq);
        return digest.IsZero || hasBatch(seq, digest);
    }

    public bool TryFindWanted(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, out Digest digest)
    {
        digest = Latest(s, seq);
        return !digest.IsZero;
    }

    public bool Supports(IReadOnlyList<ViewChangeFacts> s, SeqNum seq, in Digest digest) => Latest(s, seq) == digest;

    /// <summary>
    /// Two certificates for the same number and view have the same batch, so the order of S does not matter.
    /// </summary>
    private static Digest Latest(IReadOnlyList<ViewChangeFacts> s, SeqNum seq)
    {
        Digest digest = default;
        long view = -1;
        foreach (ViewChangeFacts m in s)
        {
            if (m.TryGetPrepared(seq, out Messages.ViewChangeEntry p) && p.View.Value > view)
            {
                (view, digest) = (p.View.Value, p.Digest);
            }
        }
        return digest;
    }
}
