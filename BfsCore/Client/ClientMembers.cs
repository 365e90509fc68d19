using BfsCore.Messages;
using BfsCore.Messages.Members;

namespace BfsCore.Client;

/// <summary>A client's side of changes of the members: asks the replicas, and follows what they confirm.</summary>
/// <param name="changed">Called for each confirmed change, in order.</param>
internal sealed class ClientMembers(ClientId id, ClusterConfig config, INetwork network, IKeyExchange exchange,
    ClientKeys keys, Action<MemberChange> changed)
{
    private readonly MemberChain _chain = new(config);
    private readonly MemberCheck _check = new(config.N, config.CanRecover && config.HasAdministrators);

    public ClusterConfig Members => _chain.Members;

    public long DeadlineMicros => _check.DeadlineMicros;

    /// <summary>Whether the members were checked lately enough to accept their results.</summary>
    public bool AreCurrent(long nowMicros) => _check.IsValid(nowMicros);

    /// <summary>
    /// Call after sending a NEW-KEY. The query gives each replica this client's address, even if another party
    /// forwarded the NEW-KEY.
    /// </summary>
    public void OnNewKeys(long nowMicros)
    {
        _check.ForgetAnswers();
        Ask(nowMicros);
    }

    /// <summary>
    /// Call when answers are missing: replicas may have been replaced, or may be sending to another address.
    /// </summary>
    public void AskAgain(long nowMicros)
    {
        if (_check.MayAsk(nowMicros))
        {
            Ask(nowMicros);
        }
    }

    public void CheckIfDue(long nowMicros)
    {
        if (_check.StartIfDue(nowMicros))
        {
            Ask(nowMicros);
        }
    }

    /// <returns>Whether a check has just ended.</returns>
    public bool Tick(long nowMicros)
    {
        if (!_check.IsRunning)
        {
            return false;
        }
        _check.Tick(nowMicros);
        if (_check.IsRunning)
        {
            AskAgain(nowMicros);
        }
        return !_check.IsRunning;
    }

    /// <summary>Handles a MEMBER message, which may be malformed or hostile.</summary>
    /// <returns>Whether replicas were replaced or have moved: the client must choose new keys.</returns>
    public bool OnMember(ReadOnlySpan<byte> message, long nowMicros)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage member) || member.Replica.Value >= config.N)
        {
            return false;
        }
        bool isAuthentic = keys.From(member.Replica.Value).Verify(member.Header, member.Mac);
        if (_chain.Hear(member, isAuthentic, nowMicros))
        {
            _check.Extend(nowMicros);
        }
        SendQueries();
        if (Follow(nowMicros))
        {
            // A successor may know of further changes.
            _check.Extend(nowMicros);
            return true;
        }
        if (isAuthentic)
        {
            _check.Answered(member.Replica, member.Serial, _chain.IsUndisputed, nowMicros);
        }
        return false;
    }

    /// <returns>Whether replicas were replaced or have moved.</returns>
    private bool Follow(long nowMicros)
    {
        ClusterConfig before = _chain.Members;
        IReadOnlyList<MemberChange> changes = _chain.Advance(nowMicros);
        if (changes.Count == 0)
        {
            return false;
        }
        ReplicaInfo[] successors = [.. MemberChain.Changed(before, _chain.Members)];
        foreach (ReplicaInfo successor in successors)
        {
            exchange.Replace(successor.Id.Value, successor.PublicKey);
            network.Move(successor.Id, successor.Host, successor.Port);
        }
        foreach (MemberChange change in changes)
        {
            changed(change);
        }
        return successors.Length > 0;
    }

    /// <summary>Asks every replica for its last change, and for those that are missing here.</summary>
    private void Ask(long nowMicros)
    {
        if (config.Mode != ClusterMode.NoRep)
        {
            _check.Asking(nowMicros);
            Query(default);
            _chain.AskAgain();
            SendQueries();
        }
    }

    private void SendQueries()
    {
        while (_chain.TryTakeQuery(out WantedChange wanted))
        {
            Query(wanted);
        }
    }

    private void Query(in WantedChange wanted)
    {
        Span<byte> query = MemberQuery.WriteForMac(stackalloc byte[wanted.QueryBytes], wanted, id.Value, _check.Serial);
        for (int i = 0; i < config.N; i++)
        {
            keys.To(i).Sign(query[..MemberQuery.HeaderBytes],
                query.Slice(MemberQuery.HeaderBytes, MessageHeader.TagBytes));
            network.SendToReplica(new ReplicaId(i), query);
        }
    }
}
