namespace BfsCore.Replication;

/// <summary>
/// Whom this replica hears. One that does not hear 2f others cannot bring about a view change (§2.3.5) and would leave
/// its view alone: when its links are whole again, it would be in a view that nobody else goes to, and of no use. It
/// waits instead; correct replicas that can reach each other always send something (§5.2), so each of them hears 2f
/// others in the end.
/// </summary>
internal sealed class FailureDetector(ReplicaId id, int n, Quorums quorums)
{
    private readonly long[] _heardMicros = new long[n];

    // Since when it must have heard enough others; zero while nothing has been waited for in vain.
    private long _sinceMicros;

    /// <summary>It waits for others to be heard again, and blames nobody meanwhile.</summary>
    public bool IsCutOff { get; private set; }

    public void Heard(ReplicaId replica, long nowMicros) => _heardMicros[replica.Value] = nowMicros;

    /// <summary>Whether 2f others were heard after this moment.</summary>
    public bool HearsEnoughSince(long micros)
    {
        int count = 0;
        for (int i = 0; i < n; i++)
        {
            count += i != id.Value && _heardMicros[i] > micros ? 1 : 0;
        }
        return count >= quorums.RestOfQuorum;
    }

    /// <summary>
    /// The time for the primary is up: whether too few others were heard since this moment. Then this replica goes on
    /// waiting, and has heard enough once each of them has said something, however seldom they do when nothing comes
    /// about.
    /// </summary>
    public bool WaitsCutOff(long sinceMicros)
    {
        _sinceMicros = _sinceMicros == 0 ? sinceMicros : _sinceMicros;
        return IsCutOff = !HearsEnoughSince(_sinceMicros);
    }

    /// <summary>Something else is waited for, which begins now.</summary>
    public void Restart() => _sinceMicros = 0;

    /// <summary>Whether enough others are heard again.</summary>
    public bool TryReconnect()
    {
        if (!IsCutOff || !HearsEnoughSince(_sinceMicros))
        {
            return false;
        }
        IsCutOff = false;
        return true;
    }
}
