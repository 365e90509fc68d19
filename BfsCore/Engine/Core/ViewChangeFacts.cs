using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>The content of a VIEW-CHANGE: h, C, P and Q of §3.2.4, each set in ascending sequence order.</summary>
internal sealed record ViewChangeFacts(ReplicaId Replica, SeqNum StableCheckpoint,
    IReadOnlyList<ViewChangeEntry> Checkpoints,
    IReadOnlyList<ViewChangeEntry> Prepared, IReadOnlyList<ViewChangeEntry> PrePrepared)
{
    public static ViewChangeFacts From(in ViewChange message)
    {
        int p = message.CheckpointCount, q = p + message.PreparedCount;
        var all = new ViewChangeEntry[q + message.PrePreparedCount];
        for (int i = 0; i < all.Length; i++)
        {
            all[i] = message.Entry(i);
        }
        return new ViewChangeFacts(message.Replica, message.StableCheckpoint, all[..p], all[p..q], all[q..]);
    }

    /// <summary>The P entry for a number, if there is one.</summary>
    public bool TryGetPrepared(SeqNum seq, out ViewChangeEntry entry)
    {
        int at = LowerBound(Prepared, seq);
        bool found = at < Prepared.Count && Prepared[at].Seq == seq;
        entry = found ? Prepared[at] : default;
        return found;
    }

    /// <summary>The Q entries for a number.</summary>
    public IEnumerable<ViewChangeEntry> PrePreparedAt(SeqNum seq)
    {
        for (int i = LowerBound(PrePrepared, seq); i < PrePrepared.Count && PrePrepared[i].Seq == seq; i++)
        {
            yield return PrePrepared[i];
        }
    }

    /// <summary>Whether Q contains the batch, with its view or a later one.</summary>
    public bool SaysPrePrepared(in ViewChangeEntry batch)
    {
        for (int i = LowerBound(PrePrepared, batch.Seq); i < PrePrepared.Count && PrePrepared[i].Seq == batch.Seq; i++)
        {
            if (PrePrepared[i].Digest == batch.Digest && PrePrepared[i].Rank >= batch.Rank)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>
    /// The index of the first entry at or above a number. A binary search, because the decision procedure looks up each
    /// number of the log several times.
    /// </summary>
    private static int LowerBound(IReadOnlyList<ViewChangeEntry> entries, SeqNum seq)
    {
        (int low, int high) = (0, entries.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = entries[middle].Seq < seq ? (middle + 1, high) : (low, middle);
        }
        return low;
    }
}
