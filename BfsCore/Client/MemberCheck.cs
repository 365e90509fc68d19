namespace BfsCore.Client;

/// <summary>
/// Decides when a client asks the replicas for changes of the members, and when it may accept results. A client that
/// was away may be talking to a quorum of retired machines. So it waits until every replica has answered, or has had
/// time to (docs/internals/membership.md, "Following the chain").
/// </summary>
/// <param name="membersMayChange">False in a cluster without an administrator: nothing is ever waited for.</param>
internal sealed class MemberCheck(int n, bool membersMayChange)
{
    /// <summary>How long a check waits for a replica that does not answer.</summary>
    public const long TimeoutMicros = 500_000;

    /// <summary>Results are accepted for so long after a check.</summary>
    public const long ValidMicros = 60_000_000;

    /// <summary>A client in use checks this often, and so never has to wait.</summary>
    private const long RefreshMicros = 10_000_000;

    private const long ResendMicros = 100_000;

    private long _checkedMicros = -ValidMicros;
    private long _askedMicros = -ResendMicros;
    private long _endMicros = long.MaxValue;
    private ulong _answered;
    private uint _firstSerial;

    /// <summary>Numbers the rounds of queries; answers repeat its low half.</summary>
    public ulong Serial { get; private set; }

    public bool IsRunning => _endMicros != long.MaxValue;

    public long DeadlineMicros => IsRunning ? Math.Min(_endMicros, _askedMicros + ResendMicros) : long.MaxValue;

    public bool IsValid(long nowMicros) => !membersMayChange || nowMicros - _checkedMicros < ValidMicros;

    public bool MayAsk(long nowMicros) => nowMicros - _askedMicros >= ResendMicros;

    /// <returns>True if a check has started: the caller must ask the replicas.</returns>
    public bool StartIfDue(long nowMicros)
    {
        if (!membersMayChange || IsRunning || nowMicros - _checkedMicros < RefreshMicros)
        {
            return false;
        }
        _endMicros = nowMicros + TimeoutMicros;
        ForgetAnswers();
        return true;
    }

    /// <summary>Queries are about to be sent, with the next <see cref="Serial"/>.</summary>
    public void Asking(long nowMicros)
    {
        if (!IsRunning)
        {
            ForgetAnswers();
        }
        (Serial, _askedMicros) = (Serial + 1, nowMicros);
    }

    /// <summary>
    /// Starts or prolongs a check, because the client has turned out to be behind. Only authorized changes count for
    /// that, so a faulty replica cannot prolong a check forever.
    /// </summary>
    public void Extend(long nowMicros)
    {
        if (!IsRunning)
        {
            ForgetAnswers();
        }
        _endMicros = nowMicros + TimeoutMicros;
    }

    /// <summary>Only answers to later queries count.</summary>
    public void ForgetAnswers() => (_answered, _firstSerial) = (0, (uint)Serial + 1);

    /// <summary>Counts a replica's authenticated answer.</summary>
    /// <param name="isUndisputed">No replica has named a change that the client does not follow.</param>
    public void Answered(ReplicaId replica, uint serial, bool isUndisputed, long nowMicros)
    {
        // Outside a check, an answer may have waited in the socket for a long time.
        if (serial < _firstSerial || (!IsRunning && nowMicros - _askedMicros > TimeoutMicros))
        {
            return;
        }
        _answered |= 1UL << replica.Value;
        if (isUndisputed && _answered == ulong.MaxValue >> (64 - n))
        {
            End(nowMicros);
        }
    }

    public void Tick(long nowMicros)
    {
        if (nowMicros - _askedMicros > TimeoutMicros && IsRunning)
        {
            // The process was suspended, so the answers so far may be stale. Start again.
            ForgetAnswers();
            Extend(nowMicros);
        }
        else if (nowMicros >= _endMicros)
        {
            End(nowMicros);
        }
    }

    private void End(long nowMicros) => (_checkedMicros, _endMicros) = (nowMicros, long.MaxValue);
}
