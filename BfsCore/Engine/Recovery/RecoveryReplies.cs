namespace BfsCore.Engine.Recovery;

/// <summary>
/// The replies to a recovery request: the sequence number and view in which each replica executed it (§4.3.2).
/// </summary>
internal sealed class RecoveryReplies(int n)
{
    private readonly SeqNum[] _seq = new SeqNum[n];
    private readonly View[] _view = new View[n];
    private ulong _received;

    public void Clear() => _received = 0;

    /// <summary>
    /// A replica's later reply replaces its earlier one: it may have rolled back a tentative execution.
    /// </summary>
    public void Add(ReplicaId replica, SeqNum seq, View view)
    {
        _received |= 1UL << replica.Value;
        (_seq[replica.Value], _view[replica.Value]) = (seq, view);
    }

    /// <summary>The sequence number on which the given count of replicas agree.</summary>
    public bool TryFind(int count, out SeqNum seq)
    {
        for (int i = 0; i < n; i++)
        {
            seq = _seq[i];
            if (Has(i) && Count(seq, default) >= count)
            {
                return true;
            }
        }
        seq = default;
        return false;
    }

    /// <summary>How many replicas that reported the number, excluding one, had reached the view.</summary>
    public int CountFrom(View view, ReplicaId except, SeqNum seq) =>
        Count(seq, view) - (Counts(except.Value, seq, view) ? 1 : 0);

    /// <summary>The lower median of the views of the replicas that reported the number.</summary>
    public View Median(SeqNum seq)
    {
        View[] views = [.. Enumerable.Range(0, n).Where(i => Counts(i, seq, default)).Select(i => _view[i]).Order()];
        return views[(views.Length - 1) / 2];
    }

    private bool Has(int replica) => (_received & (1UL << replica)) != 0;

    private bool Counts(int replica, SeqNum seq, View from) =>
        Has(replica) && _seq[replica] == seq && _view[replica] >= from;

    private int Count(SeqNum seq, View from) => Enumerable.Range(0, n).Count(i => Counts(i, seq, from));
}
