using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Execution;

/// <summary>Which COMMITTED claims replace a certificate.</summary>
internal interface IClaimRule
{
    bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest);
}

/// <summary>
/// f+1 equal claims include that of a correct replica. But one that has missed a cold restart may claim a batch that
/// was discarded, so claims from before the last entered view do not count, and only a NEW-VIEW drops a retained batch.
/// </summary>
internal sealed class MatchingClaims(Quorums quorums, ViewState view, ReplicaMode mode, RetainedBatches retained)
    : IClaimRule
{
    public bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest)
    {
        if (mode.BelievesAnyOne)
        {
            return claims.TryFind(seq, mode.Believable, out digest);
        }
        return claims.TryFindSince(view.LastEntered, seq, quorums.Weak, out digest)
            && !(retained.TryFind(seq, out Digest own) && own != digest);
    }
}

/// <summary>
/// Where nobody lies, one claim suffices; but only from the view that this replica has entered, and above that view's
/// checkpoint. Another may be of a history that a cold restart has discarded.
/// </summary>
internal sealed class ClaimsOfView(ViewState view, ReplicaMode mode) : IClaimRule
{
    public bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest) => mode.IsListening
        ? claims.TryFind(seq, mode.Believable, out digest)
        : claims.TryFindIn(view.Current, seq, out digest) && view.IsActive && seq > view.Start;
}
