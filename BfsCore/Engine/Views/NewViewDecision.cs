using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Views;

/// <summary>
/// The decision procedure of Figure 3-3, as a pure function of the set S of view-changes. The primary computes the
/// decision; backups check that it is one that S supports.
/// </summary>
internal static class NewViewDecision
{
    /// <summary>
    /// The checkpoint to start from: the highest that f+1 messages name, with 2f+1 messages (counted over all of S,
    /// pitfall 17) whose own h is not above it.
    /// </summary>
    public static bool TryChooseCheckpoint(IReadOnlyList<ViewChangeFacts> s, int f, out SeqNum seq, out Digest digest)
    {
        (seq, digest) = (new SeqNum(-1), default);
        foreach (ViewChangeFacts m in s)
        {
            foreach (ViewChangeEntry c in m.Checkpoints)
            {
                if (c.Seq > seq && s.Count(o => o.StableCheckpoint <= c.Seq) >= Quorum(f)
                    && s.Count(o => Vouches(s, f, o, c)) >= Weak(f))
                {
                    (seq, digest) = (c.Seq, c.Digest);
                }
            }
        }
        return seq.Value >= 0;
    }

    private static bool Vouches(IReadOnlyList<ViewChangeFacts> s, int f, ViewChangeFacts sender, ViewChangeEntry c) =>
        Names(sender.Checkpoints, c) && IsUnopposed(s, f, sender, c);

    /// <summary>
    /// Condition A1 for the batches that have led a sender to a checkpoint. It may have retained them from a history
    /// that a later view discarded. Only from version 9 on does Q tell which batches they are.
    /// </summary>
    private static bool IsUnopposed(IReadOnlyList<ViewChangeFacts> s, int f, ViewChangeFacts sender,
        ViewChangeEntry checkpoint) => !sender.PrePrepared.Any(q => q.IsCommitted)
        || s.Count(m => Names(m.Checkpoints, checkpoint) || !Opposes(m, sender, checkpoint.Seq)) >= Quorum(f);

    /// <summary>Whether a message binds another history between a sender's h and a number.</summary>
    private static bool Opposes(ViewChangeFacts m, ViewChangeFacts sender, SeqNum through)
    {
        if (m.StableCheckpoint > through || (m.StableCheckpoint > sender.StableCheckpoint
            && m.Checkpoints.Any(c => c.Seq == m.StableCheckpoint && !Names(sender.Checkpoints, c))))
        {
            return true;
        }
        foreach (ViewChangeEntry p in m.Prepared.Where(p => p.Seq > sender.StableCheckpoint && p.Seq <= through))
        {
            ViewChangeEntry own =
                sender.PrePreparedAt(p.Seq).Where(q => q.IsCommitted).DefaultIfEmpty().MaxBy(q => q.Rank);
            if (!own.IsCommitted || (own.Digest != p.Digest && own.Rank <= p.Rank))
            {
                return true;
            }
        }
        return false;
    }

    private static bool Names(IReadOnlyList<ViewChangeEntry> checkpoints, ViewChangeEntry wanted) =>
        checkpoints.Any(c => c.Seq == wanted.Seq && c.Digest == wanted.Digest);

    /// <summary>
    /// The highest number in any message's P: above it all batches are null and are omitted (pitfall 16). At most L
    /// above the checkpoint, as in the figure: a faulty replica's h may be anywhere, and nothing committed higher (f+1
    /// correct replicas would have their h above the checkpoint, which could then not have been chosen).
    /// </summary>
    /// <param name="f">
    /// Batches in the Q of f+1 messages count too (<see cref="TryFindVouched"/>); by default none do.
    /// </param>
    public static SeqNum HighestUseful(IReadOnlyList<ViewChangeFacts> s, SeqNum checkpoint, int logSize,
        int f = int.MaxValue)
    {
        SeqNum highest = checkpoint;
        foreach (ViewChangeFacts m in s)
        {
            for (int i = m.PrePrepared.Count - 1; i >= 0 && m.PrePrepared[i].Seq > highest; i--)
            {
                SeqNum seq = m.PrePrepared[i].Seq;
                if (seq - checkpoint <= logSize && TryFindVouched(s, f, seq, out _))
                {
                    highest = seq;
                }
            }
            foreach (ViewChangeEntry p in m.Prepared)
            {
                if (p.Seq > highest && p.Seq - checkpoint <= logSize)
                {
                    highest = p.Seq;
                }
            }
        }
        return highest;
    }

    /// <summary>The same, counting only what prepared.</summary>
    public static SeqNum HighestUseful(IReadOnlyList<ViewChangeFacts> s, SeqNum checkpoint, int logSize) =>
        HighestUseful(s, checkpoint, logSize, int.MaxValue);

    /// <summary>
    /// What the primary selects for a number: a batch by condition A (the caller tells whether it has it, A3), else,
    /// by condition B, one that f+1 vouch for, or null; false while neither holds.
    /// </summary>
    public static bool TryChoose(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq,
        Func<SeqNum, Digest, bool> hasBatch,
        out Digest digest)
    {
        foreach (ViewChangeFacts m in s)
        {
            if (m.TryGetPrepared(seq, out ViewChangeEntry p) && HoldsA(s, f, p) && hasBatch(seq, p.Digest))
            {
                digest = p.Digest;
                return true;
            }
        }
        digest = default;
        return HoldsB(s, f, seq) && (!TryFindVouched(s, f, seq, out digest) || hasBatch(seq, digest));
    }

    /// <summary>
    /// Where condition B would allow null, a batch that f+1 messages report as pre-prepared is chosen: one sender is
    /// correct, so its requests are authentic. After a power failure of all replicas, a client may have been told that
    /// it is durable (docs/internals/durability.md, "After a power failure"). Among several, the one with the latest
    /// view that f+1 messages support wins.
    /// </summary>
    public static bool TryFindVouched(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq, out Digest digest)
    {
        digest = default;
        long latest = 0;
        bool found = false;
        foreach (ViewChangeFacts m in s)
        {
            foreach (ViewChangeEntry q in m.PrePreparedAt(seq))
            {
                if (s.Count(o => o.SaysPrePrepared(q)) > f && (!found || q.Rank > latest
                    || (q.Rank == latest && string.CompareOrdinal(q.Digest.ToString(), digest.ToString()) > 0)))
                {
                    (found, latest, digest) = (true, q.Rank, q.Digest);
                }
            }
        }
        return found && !digest.IsZero;
    }

    /// <summary>The batch that conditions A1 and A2 allow for a number though it may be missing here.</summary>
    public static bool TryFindWanted(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq, out Digest digest)
    {
        return TryChoose(s, f, seq, static (_, _) => true, out digest) && !digest.IsZero;
    }

    /// <summary>Whether S supports a decision: a batch by A1 and A2, or null by B.</summary>
    public static bool Supports(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq, in Digest digest)
    {
        if (HoldsAWith(s, f, seq, digest))
        {
            return true;
        }
        _ = TryFindVouched(s, f, seq, out Digest vouched);
        return vouched == digest && HoldsB(s, f, seq);
    }

    private static bool HoldsAWith(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq, Digest digest) =>
        s.Any(m => m.TryGetPrepared(seq, out ViewChangeEntry p) && p.Digest == digest && HoldsA(s, f, p));

    /// <summary>
    /// A1: 2f+1 messages do not contradict the choice: h below the number and nothing prepared there, or in an earlier
    /// view, or the same batch. A2: f+1 messages say that they pre-prepared it in that view or a later one.
    /// </summary>
    private static bool HoldsA(IReadOnlyList<ViewChangeFacts> s, int f, ViewChangeEntry p) =>
        s.Count(m => m.StableCheckpoint < p.Seq && (!m.TryGetPrepared(p.Seq, out ViewChangeEntry other)
            || other.Rank < p.Rank || other.Digest == p.Digest)) >= Quorum(f)
        && s.Count(m => m.SaysPrePrepared(p)) >= Weak(f);

    /// <summary>B: 2f+1 messages whose h is below the number have nothing prepared there.</summary>
    private static bool HoldsB(IReadOnlyList<ViewChangeFacts> s, int f, SeqNum seq) =>
        s.Count(m => m.StableCheckpoint < seq && !m.TryGetPrepared(seq, out _)) >= Quorum(f);

    private static int Quorum(int f) => Quorums.Byzantine(f).Quorum;

    private static int Weak(int f) => Quorums.Byzantine(f).Weak;
}
