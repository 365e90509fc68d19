namespace BfsCore.Model;

/// <summary>
/// A token bucket for each replica, which limits the answers sent to it. Queries are small and answers large, and a
/// retransmitted query cannot be told from an attack.
/// </summary>
/// <param name="most">The bucket's capacity, in the unit of the answers' cost.</param>
/// <param name="perPeriod">The refill in each period.</param>
internal sealed class AnswerBudget(int n, long most, long perPeriod, long periodMicros)
{
    private readonly long[] _left = [.. Enumerable.Repeat(most, n)];
    private long _periodStartMicros;

    /// <summary>Charges an answer if the bucket <see cref="Covers"/> it.</summary>
    public bool TrySpend(ReplicaId replica, long amount, long nowMicros)
    {
        if (!Covers(replica, amount, nowMicros))
        {
            return false;
        }
        _left[replica.Value] -= amount;
        return true;
    }

    /// <summary>An answer that exceeds the capacity needs a full bucket, and overdraws it.</summary>
    public bool Covers(ReplicaId replica, long amount, long nowMicros)
    {
        long periods = (nowMicros - _periodStartMicros) / periodMicros;
        if (periods > 0)
        {
            _periodStartMicros += periods * periodMicros;
            Give(periods > most / perPeriod ? most : periods * perPeriod);
        }
        return _left[replica.Value] >= Math.Min(amount, most);
    }

    /// <summary>Refills all buckets by an amount.</summary>
    public void Give(long amount)
    {
        foreach (ref long left in _left.AsSpan())
        {
            left = Math.Min(left + amount, most);
        }
    }
}
