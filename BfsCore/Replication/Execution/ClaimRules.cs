namespace BfsCore.Replication;

/// <summary>Which COMMITTED claims replace a certificate.</summary>
internal interface IClaimRule
{
    bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest);
}

/// <summary>
/// f+1 equal claims include that of a correct replica. But one that has missed a cold restart may claim a batch that
/// was discarded, so claims from before the last entered view do not count, and only a NEW-VIEW drops a retained batch.
/// </summary>
internal sealed class MatchingClaims(ReplicaCore core, RetainedBatches retained) : IClaimRule
{
    public bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest)
    {
        if (core.Mode.BelievesAnyOne)
        {
            return claims.TryFind(seq, core.Mode.Believable, out digest);
        }
        return claims.TryFindSince(core.View.LastEntered, seq, core.Quorums.Weak, out digest)
            && !(retained.TryFind(seq, out Digest own) && own != digest);
    }
}

/// <summary>
/// Where nobody lies, one claim suffices; but only from the view that this replica has entered, and above that view's
/// checkpoint. Another may be of a history that a cold restart has discarded.
/// </summary>
internal sealed class ClaimsOfView(ReplicaCore core) : IClaimRule
{
    public bool TryFind(CommittedClaims claims, SeqNum seq, out Digest digest) => core.Mode.IsListening
        ? claims.TryFind(seq, core.Mode.Believable, out digest)
        : claims.TryFindIn(core.View.Current, seq, out digest) && core.View.IsActive && seq > core.View.Start;
}
