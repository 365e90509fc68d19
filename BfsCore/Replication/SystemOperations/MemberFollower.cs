using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Discovers the current members for a replica that has a new disk or was offline. It cannot learn them from the state,
/// since it cannot fetch state from replicas whose keys it does not know.
/// </summary>
internal sealed class MemberFollower(ReplicaId id, ClusterConfig members, ReplicaKeys keys, Outbox outbox)
{
    private const long QueryIntervalMicros = 500_000;

    private MemberChain _chain = new(members);
    private long _queriedMicros = -QueryIntervalMicros;

    /// <summary>Restarts after the replica has applied a change, or rejected a discovered chain.</summary>
    public void Reset(ClusterConfig applied) => _chain = new MemberChain(applied);

    /// <summary>Polls while some replica fails authentication: it may have been replaced.</summary>
    public void Tick(long nowMicros)
    {
        if (nowMicros - _queriedMicros >= QueryIntervalMicros && keys.TakeReplicaTrouble()
            && !_chain.Members.Administrator.IsEmpty)
        {
            _queriedMicros = nowMicros;
            Query(default);
            _chain.Missing.ForEach(Query);
        }
    }

    /// <summary>Handles a MEMBER message that claims to be from a replica.</summary>
    /// <returns>The whole chain, if more of it is now confirmed; otherwise empty.</returns>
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
