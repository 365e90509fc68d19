using BfsCore;

namespace BfsReplica.Succession;

/// <summary>
/// Decides which state a new cluster continues (docs/internals/state.md, "Succession").
///
/// Invariants:
/// - <see cref="Chosen"/> is intact.
/// - If <see cref="Confirmed"/> is set, the chosen state and f others, all of different replicas, had the same digest
///   after that batch. Its later batches may rest on one replica's word.
/// - Otherwise it is the most advanced intact state, and <see cref="Rival"/> is set if another contradicts it.
/// - <see cref="Refusal"/> never allows a choice with a rival. It allows one with <see cref="Later"/> changes only if
///   the operator accepts their loss.
/// </summary>
internal sealed class StateChoice
{
    /// <summary>Every replica has left an intact state.</summary>
    private readonly bool _hasAllReplicas;

    /// <param name="survivors">At least one is intact.</param>
    public StateChoice(IReadOnlyList<Survivor> survivors)
    {
        Survivor[] intact = [.. survivors.Where(survivor => survivor.IsIntact)];
        Witnesses = intact.Max(survivor => survivor.Drive.Members.F) + 1;
        Witnessed? agreed = intact
            .SelectMany(survivor => survivor.Drive.Digests, (survivor, digest) => (Survivor: survivor, Digest: digest))
            .GroupBy(pair => pair.Digest, (digest, pairs) =>
                new Witnessed(digest.Key, [.. pairs.Select(pair => pair.Survivor)]))
            .Where(one => one.Seq.Value > 0 && Survivor.CountReplicas(one.States) >= Witnesses)
            .MaxBy(one => one.Seq);
        Confirmed = agreed?.Seq;
        Chosen = agreed is null ? intact.MaxBy(survivor => survivor.Seq)! : Among(agreed, intact);
        Rival = agreed is null ? Array.Find(intact, Chosen.Contradicts) : null;
        _hasAllReplicas = Survivor.CountReplicas(intact) >= Chosen.Drive.Members.N;
        Later = [.. survivors.Where(IsLater).OrderByDescending(survivor => survivor.Reach)];
    }

    /// <summary>f+1: how many different replicas must agree to confirm a state.</summary>
    public int Witnesses { get; }

    public Survivor Chosen { get; }

    /// <summary>The last batch after which f+1 replicas have the chosen state's digest, if any.</summary>
    public SeqNum? Confirmed { get; }

    /// <summary>A state that contradicts the chosen one, while too few are left to tell which is right.</summary>
    public Survivor? Rival { get; }

    /// <summary>The directories which show that the chosen state lacks later changes, the latest first.</summary>
    public IReadOnlyList<Survivor> Later { get; }

    /// <summary>Why no cluster may be founded, and what to do; null if one may.</summary>
    /// <param name="acceptsLoss">The operator has said that later changes may be lost.</param>
    public string? Refusal(bool acceptsLoss)
    {
        if (Rival is not null)
        {
            return $"the states in {Chosen.Directory} and {Rival.Directory} differ, and too few directories are left "
                + "to tell which is right. Run again, with DIR/chunks in place of the directory that you trust less";
        }
        if (acceptsLoss || Later is not [var latest, ..])
        {
            return null;
        }
        string remedy = latest switch
        {
            { State: not null, IsIntact: false } =>
                $"Its state is damaged; \"bfs rescue {latest.Directory}\" saves what is left of its files",
            _ when !latest.IsIntact || latest.Reach > SeqNum.Max(latest.Seq, Chosen.Seq) =>
                "It lacks the state of that batch: name a directory that has it",
            _ => $"{DoubtAbout(latest)}. If you trust it, run again without the other directories, or with only "
                + "their chunks/",
        };
        string moments = latest.Reach > Chosen.Seq
            ? $"reaches batch {latest.Reach.Value}, but the new cluster would continue from batch {Chosen.Seq.Value}"
            : $"has a later moment than {Chosen.Directory}, from which the new cluster would continue";
        return $"{latest.Directory} {moments}. {remedy}. With --force, the later changes are lost";
    }

    /// <summary>
    /// Picks the most advanced of the states that passed through the agreed digest. But it prefers a state that ends
    /// exactly there if later batches are suspect. They are if the drive was sealed, or if all replicas' states are
    /// here: a synced batch is on the disks of f+1 correct replicas, so it would be confirmed.
    /// </summary>
    private static Survivor Among(Witnessed agreed, Survivor[] intact)
    {
        Survivor first = agreed.States.MinBy(survivor => survivor.Seq)!;
        bool isSuspect = first.SealedNanos != 0 || Survivor.CountReplicas(intact) >= first.Drive.Members.N;
        return first.Seq == agreed.Seq && isSuspect ? first : agreed.States.MaxBy(survivor => survivor.Seq)!;
    }

    private bool IsLater(Survivor other)
    {
        // A client gets a result only after a quorum has the batch. If all replicas are here, f+1 would confirm such a
        // batch, so the other state need agree only through its committed batches.
        if (other.IsIntact && Chosen.AgreesWith(other, through: _hasAllReplicas ? other.Committed : other.Reach))
        {
            return false;
        }
        // Batches continue while a drive is sealed, but change no file. So later batches do not matter if the other
        // state still has the same seal. A different seal proves nothing: the first was undone.
        bool hasSameSeal = Chosen.SealedNanos != 0 && other.State is not null && other.Seq == other.Reach
            && other.SealedNanos == Chosen.SealedNanos;
        // A cluster that was restored from a backup reuses batch numbers, so compare the times too.
        bool isLaterInTime = other.State?.Drive.TimeNanos > Chosen.Drive.TimeNanos;
        return (other.Reach > Chosen.Seq || isLaterInTime) && !hasSameSeal;
    }

    private string DoubtAbout(Survivor other)
    {
        if (other.Seq < Chosen.Seq)
        {
            return "It has fewer batches, as if the cluster had gone on from an earlier backup";
        }
        if (Chosen.Contradicts(other))
        {
            return $"Its state differs from that of {Witnesses} others";
        }
        return other.Drive.Digests.ContainsKey(Chosen.Seq) ? "No other replica confirms its last batches"
            : "It is too far ahead of the others to compare";
    }

    /// <summary>The states that have one digest after a batch.</summary>
    private sealed record Witnessed(SeqNum Seq, Survivor[] States);
}
