namespace BfsBench.Protocols.Register;

/// <summary>
/// Reads or writes the register in two phases: it queries a read quorum for the newest copy, then stores a copy at a
/// write quorum. A read-only operation reads; any other writes its bytes. There is no leader and no agreement, so there
/// is no read-modify-write either.
/// </summary>
/// <param name="writesBack">
/// Whether a read stores what it found before it returns. Without that, it may return the value of an unfinished write,
/// and a later read the value before.
/// </param>
internal sealed class RegisterClient(NodeContext context, QuorumSystem quorums, bool writesBack = true)
    : Client(context, RegisterReplica.Messages)
{
    private Copy _newest = Copy.Initial;
    private object _phase = new Query(0);
    private ulong _asked;
    private ulong _answered;

    /// <summary>Replicas that let a timeout pass, and have not been heard since.</summary>
    private ulong _suspects;

    protected override void OnInvoke()
    {
        _newest = Copy.Initial;
        Begin(new Query(Request.Timestamp), quorums.IsReadQuorum);
    }

    protected override void OnAnswer(int replica, object message)
    {
        _suspects &= ~(1UL << replica);
        switch (_phase, message)
        {
            case (Query query, Queried answer) when answer.Operation == query.Operation:
                if (answer.Copy.Timestamp.IsAfter(_newest.Timestamp))
                {
                    _newest = answer.Copy;
                }
                _answered |= 1UL << replica;
                if (quorums.IsReadQuorum(_answered))
                {
                    OnQueried();
                }
                break;
            case (Store store, Stored answer) when answer.Operation == store.Operation:
                _answered |= 1UL << replica;
                if (quorums.IsWriteQuorum(_answered))
                {
                    Complete(IsReadOnly ? _newest.Value : []);
                }
                break;
        }
    }

    protected override void OnTimer()
    {
        _suspects |= _asked & ~_answered;
        Ask(quorums.All & ~_answered);
    }

    private void OnQueried()
    {
        if (IsReadOnly && !writesBack)
        {
            Complete(_newest.Value);
            return;
        }
        // The read quorum has seen every completed write, so the next counter is after all of them.
        Copy copy = IsReadOnly
            ? _newest : new Copy(new Timestamp(_newest.Timestamp.Counter + 1, Self), Request.Operation);
        Begin(new Store(Request.Timestamp, copy), quorums.IsWriteQuorum);
    }

    /// <summary>Asks one quorum only; after a timeout, all replicas are asked.</summary>
    private void Begin(object phase, Func<ulong, bool> isQuorum)
    {
        (_phase, _answered) = (phase, 0);
        Ask(quorums.Choose(isQuorum, _suspects, Self + Request.Timestamp));
    }

    private void Ask(ulong replicas)
    {
        _asked = replicas;
        for (int replica = 0; replica < N; replica++)
        {
            if ((replicas >> replica & 1) != 0)
            {
                Send(replica, _phase);
            }
        }
        StartTimer(Timing.TimeoutMicros);
    }
}
