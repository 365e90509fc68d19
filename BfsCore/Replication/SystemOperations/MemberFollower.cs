using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Leads a replica with a new disk, or one that was away, to the present members. It cannot wait for the state to name
/// them: it gets no state from replicas whose keys it does not know.
/// </summary>
internal sealed class MemberFollower(ReplicaId id, ClusterConfig members, ReplicaKeys keys, Outbox outbox)
{
    private const long AskIntervalMicros = 500_000;

    private MemberChain _chain = new(members);
    private long _askedMicros = -AskIntervalMicros;

    /// <summary>The replica has applied a change, or refused a chain that was found here.</summary>
    public void Reset(ClusterConfig applied) => _chain = new MemberChain(applied);

    /// <summary>Asks while a replica cannot be authenticated: it may be one that has been replaced.</summary>
    public void Tick(long nowMicros)
    {
        if (nowMicros - _askedMicros >= AskIntervalMicros && keys.TakeReplicaTrouble()
            && !_chain.Members.Administrator.IsEmpty)
        {
            _askedMicros = nowMicros;
            Query(default);
            _chain.Missing.ForEach(Query);
        }
    }

    /// <summary>A MEMBER message in the name of a replica.</summary>
    /// <returns>The whole chain, if more of it is confirmed now; else nothing.</returns>
    public IReadOnlyList<MemberChange> Hear(in MemberMessage message, long nowMicros)
    {
        bool isAuthentic = keys.VerifyFrom(message.Replica, message.Header, message.Mac);
        if (_chain.Hear(message, isAuthentic, nowMicros) is { } change && _chain.Missing.Contains(change.Previous))
        {
            Query(change.Previous);
        }
        return _chain.Advance().Count > 0 ? _chain.Members.Changes : [];
    }

    private void Query(Digest wanted)
    {
        MemberQuery.WriteForMac(outbox.Buffer, wanted, id.Value, serial: 0);
        outbox.Forward(outbox.Buffer.AsSpan(0, MemberQuery.SizeBytes));
    }
}
