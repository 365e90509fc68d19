using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Discovers the current members for a replica that has a new disk or was offline. It cannot learn them from the state,
/// since it cannot fetch state from replicas whose keys it does not know.
/// </summary>
internal sealed class MemberFollower(ReplicaId id, ClusterConfig members, ReplicaKeys keys, Outbox outbox,
    AddressTrial trial)
{
    private const long QueryIntervalMicros = 500_000;

    /// <summary>
    /// How long an unconfirmed change is remembered as news. It may never have been executed; if it was, each query
    /// brings it again.
    /// </summary>
    private const long RumorMicros = 10 * QueryIntervalMicros;

    private readonly MoveAnnouncer _announcer = new(id, members.N, outbox);
    private ClusterConfig _applied = members;
    private MemberChain? _chain;
    private long _queriedMicros = -QueryIntervalMicros;
    private long _rumorEndMicros;

    /// <summary>Built on demand: a replica that catches up applies many changes in a row.</summary>
    private MemberChain Chain => _chain ??= new MemberChain(_applied);

    /// <summary>
    /// Whether another replica has recently sent an authorized but unconfirmed replacement of this replica.
    /// </summary>
    public bool HasHeardOfSuccessor(long nowMicros) =>
        nowMicros < _rumorEndMicros && _chain is not null && _chain.Unfollowed().Exists(IsOfSuccessor);

    /// <summary>Restarts after the replica has applied a change, or rejected a discovered chain.</summary>
    public void Reset(ClusterConfig applied)
    {
        (_applied, _chain) = (applied, null);
        trial.OnApplied();
    }

    /// <summary>Polls while some replica fails authentication: it may have been replaced, or have moved.</summary>
    public void Tick(long nowMicros)
    {
        if (nowMicros - _queriedMicros >= QueryIntervalMicros && keys.TakeTroubledReplicas() is var troubled and not 0
            && _applied.HasAdministrators)
        {
            _queriedMicros = nowMicros;
            trial.OnRound(Chain.UnconfirmedMove, troubled);
            _announcer.OnRound(_applied);
            Query(default);
            Chain.AskAgain();
            SendQueries();
        }
    }

    /// <summary>Handles a MEMBER message that claims to be from a replica.</summary>
    /// <param name="rollCall">
    /// Given only after --vote, when the only survivor may be a successor that this replica does not know.
    /// </param>
    /// <returns>The whole chain, if more of it is now confirmed; otherwise empty.</returns>
    public IReadOnlyList<MemberChange> Hear(in MemberMessage message, RollCall? rollCall, long nowMicros)
    {
        _announcer.Hear(message);
        Chain.Hear(message, isAuthentic: keys.VerifyFrom(message.Replica, message.Header, message.Mac), nowMicros);
        if (ChangeEncoding.NumberOf(message.Change) > _applied.LastNumber)
        {
            _rumorEndMicros = nowMicros + RumorMicros;
        }
        rollCall?.NoteChain(Chain.HeadNumber, nowMicros);
        if (rollCall?.MayExplainSilence(Chain.Unfollowed(), nowMicros) == true)
        {
            Chain.TrustHead();
        }
        SendQueries();
        return Chain.Advance(nowMicros).Count > 0 ? Chain.Members.Changes : [];
    }

    private bool IsOfSuccessor(MemberChange change) => change.IsOfReplica && change.Principal == id.Value
        && (ulong)change.Number > MemberChain.Incarnation(_applied, id);

    private void SendQueries()
    {
        while (Chain.TryTakeQuery(out WantedChange wanted))
        {
            Query(wanted);
        }
    }

    private void Query(in WantedChange wanted) =>
        outbox.Forward(MemberQuery.WriteForMac(outbox.Buffer, wanted, id.Value, serial: 0));
}
