namespace BfsCore.Replication;

/// <summary>
/// What each replica may have from this one in a while. Questions are small and answers large, and nobody can tell
/// whether who asks again has lost the answer or lies.
/// </summary>
/// <param name="most">What one replica may have at once, in whatever the answers are counted in.</param>
/// <param name="perPeriod">What it is given back in each period.</param>
internal sealed class AnswerBudget(int n, long most, long perPeriod, long periodMicros)
{
    private readonly long[] _left = [.. Enumerable.Repeat(most, n)];
    private long _periodStartMicros;

    /// <summary>
    /// Whether enough is left for the answer, which is then charged. One that is larger than all there is goes out when
    /// nothing was spent, and is missing afterwards.
    /// </summary>
    public bool TrySpend(ReplicaId replica, long amount, long nowMicros)
    {
        long periods = (nowMicros - _periodStartMicros) / periodMicros;
        if (periods > 0)
        {
            _periodStartMicros += periods * periodMicros;
            Give(periods > most / perPeriod ? most : periods * perPeriod);
        }
        if (_left[replica.Value] < Math.Min(amount, most))
        {
            return false;
        }
        _left[replica.Value] -= amount;
        return true;
    }

    /// <summary>All may have so much more.</summary>
    public void Give(long amount)
    {
        foreach (ref long left in _left.AsSpan())
        {
            left = Math.Min(left + amount, most);
        }
    }
}
