using BfsCore.Engine.ReplicatedState;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Counts the other replicas' ON-DISK reports. A report that is ahead of this replica waits until its history digest
/// can be compared, and is discarded if the digests differ.
/// </summary>
internal sealed class DiskClaims(int n, StateMachine machine, HistoryDigests histories, DiskProgress disk)
{
    /// <summary>
    /// Per replica, the first and the last report about batches that have not committed here. If only the last were
    /// kept, it might always be ahead, and none would ever count.
    /// </summary>
    private readonly (Report? First, Report? Last)[] _ahead = new (Report?, Report?)[n];

    private readonly record struct Report(SeqNum Seq, Digest History);

    public void Add(ReplicaId replica, SeqNum seq, in Digest history)
    {
        var report = new Report(seq, history);
        if (!TryCheck(replica, report))
        {
            ref (Report? First, Report? Last) ahead = ref _ahead[replica.Value];
            ahead.First ??= report;
            if (!(ahead.Last?.Seq > seq))
            {
                ahead.Last = report;
            }
        }
    }

    /// <returns>Whether a report that was ahead has been checked.</returns>
    public bool CheckCommitted()
    {
        bool hasChecked = false;
        for (int j = 0; j < n; j++)
        {
            while (_ahead[j].First is { } first && TryCheck(new ReplicaId(j), first))
            {
                _ahead[j] = (_ahead[j].Last, null);
                hasChecked = true;
            }
        }
        return hasChecked;
    }

    public void Clear() => Array.Clear(_ahead);

    /// <returns>False if this replica cannot compare the report's history yet.</returns>
    private bool TryCheck(ReplicaId replica, in Report report)
    {
        if (!report.History.IsZero && (report.Seq > machine.LastCommitted || !machine.IsWhole))
        {
            return false;
        }
        Digest own = report.History.IsZero ? default : histories.Through(report.Seq);
        if (own.IsZero || own == report.History)
        {
            disk.Claim(replica, report.Seq);
        }
        return true;
    }
}
