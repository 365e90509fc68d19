using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore.Client;

/// <summary>Told when an operation has its result.</summary>
public interface IClientHandler
{
    /// <param name="tag">
    /// What <see cref="BftClient.TryInvoke(ReadOnlySpan{byte}, RequestKind, long)"/> was given.
    /// </param>
    /// <param name="result">Valid during the call only.</param>
    void Completed(long tag, ReadOnlySpan<byte> result);
}

/// <summary>
/// The client side (§2.3.2, §5.1, §5.2): sends requests, collects reply certificates, and retransmits. A deterministic
/// state machine like the replica: one thread, <see cref="Step"/> and <see cref="Tick"/>. Several operations may be in
/// flight, each in a slot of its own; the replicas order concurrent operations as they please.
/// </summary>
public sealed class BftClient
{
    private readonly ClusterConfig _config;
    private readonly INetwork _network;
    private readonly ClientClock _clock = new();
    private readonly ClientSlots _slotPool;
    private readonly ClientSlot[] _slots;
    private readonly ClientKeys _keys;
    private readonly LossDetector _losses = new();
    private readonly KeySchedule _schedule;
    private readonly ClientMembers _members;
    private readonly RequestSender _requests;
    private readonly ReplyCollector _replies;
    private readonly ClientAccusations _accusations;

    public BftClient(ClientId id, ClusterConfig config, INetwork network, IEntropy entropy, IKeyExchange exchange,
        IClientHandler handler)
    {
        (Id, _config, _network) = (id, config, network);
        LinkSurvey? links = LinkSurvey.Of(network, config);
        _slotPool = new ClientSlots(config);
        _slots = _slotPool.All;
        _keys = new ClientKeys(id, config, network, entropy, exchange);
        PeerKeys = new ClientPeerKeys(id, config.N, _keys, _clock);
        _schedule = new KeySchedule(config, _clock, links);
        _members = new ClientMembers(id, config, network, exchange, _keys, change => MembersChanged?.Invoke(change));
        Lease = new ClientLease(config.N, config.Quorum, SendLease);
        var context = new ClientContext(id, config, _clock, _slotPool, _keys, _members, Lease, _losses);
        _requests = new RequestSender(context, network, entropy, _schedule, links);
        _accusations = new ClientAccusations(id, _clock, _keys, _members, network);
        _replies = new ReplyCollector(context, _requests, new ReplyAuditor(context, _accusations), handler);
    }

    public ClientId Id { get; }

    /// <summary>Called for each confirmed change of the members, which the host stores for the next start.</summary>
    public Action<MemberChange>? MembersChanged { get; set; }

    /// <summary>
    /// Called when a reply reveals that a power failure of the replicas undid operations that had completed since the
    /// last durable one. The call precedes <see cref="IClientHandler.Completed"/> of every durable operation that was
    /// started after a lost one had completed.
    /// </summary>
    public Action? OperationsLost
    {
        get => _replies.OperationsLost;
        set => _replies.OperationsLost = value;
    }

    /// <summary>The replicas' promises to tell this client of changes.</summary>
    public ClientLease Lease { get; }

    /// <summary>
    /// During <see cref="IClientHandler.Completed"/>: whether this result may be cached for as long as the lease says
    /// that nothing changed.
    /// </summary>
    public bool ResultMayBeKept => _replies.ResultIsCacheable;

    /// <summary>How many more operations can be in flight.</summary>
    public int FreeSlots => _slotPool.FreeCount;

    /// <summary>The view that f+1 replicas have reached, as far as replies tell.</summary>
    public View View => _requests.View;

    /// <summary>Requests that were retransmitted because no certificate came in time.</summary>
    public long Retransmissions => _requests.Retransmissions;

    /// <summary>
    /// Read-only requests that went to all replicas since a preferred quorum did not agree, or not in time.
    /// </summary>
    public long ReadQuorumsWidened => _requests.ReadQuorumsWidened;

    /// <summary>
    /// Read-only requests that were retried in committed state, since the replies came from different states.
    /// </summary>
    public long CommittedReads => _requests.CommittedReads;

    /// <summary>Read-only operations that had to be ordered after all (§5.1.3).</summary>
    public long ReadOnlyRetries => _requests.ReadOnlyRetries;

    /// <summary>Signatures made for requests (§3.2.2): none while messages arrive whole and in time.</summary>
    public long Signatures => _keys.Signatures;

    /// <summary>When <see cref="Tick"/> is wanted at the latest, on the monotonic clock.</summary>
    public long NextDeadlineMicros => Math.Min(Math.Min(Lease.NextDeadlineMicros, _members.DeadlineMicros),
        Math.Min(_requests.NextDeadlineMicros, _accusations.DeadlineMicros));

    /// <summary>Whether replies are due: an operation is in flight.</summary>
    public bool ExpectsMessages => !_slotPool.AreIdle;

    /// <summary>The service's <see cref="IService.MaxOperationBytes"/>.</summary>
    internal int MaxOperationBytes { get; init; } = Limits.MaxOperationBytes;

    /// <summary>Whether bulk requests pay now. They complete in any case.</summary>
    internal bool CarriesBulk => BulkLimits.IsBulk(MaxOperationBytes) && _network.CarriesBulk;

    /// <summary>The configuration with the changes that this client has followed.</summary>
    internal ClusterConfig Members => _members.Members;

    /// <summary>A copy of what this client has seen replicas do wrong.</summary>
    internal IReadOnlyList<Accusation> Accusations => _accusations.Current;

    internal ClientPeerKeys PeerKeys { get; }

    /// <summary>Reports an offense that was seen outside the replies.</summary>
    internal void Accuse(ReplicaId replica, Offense offense) => _accusations.Add(replica, offense);

    /// <summary>Whether a replica has lately sent an authentic reply or grant.</summary>
    internal bool HasHeard(ReplicaId replica, long withinMicros) => _accusations.HasHeard(replica, withinMicros);

    /// <inheritdoc cref="ClientKeys.Counter"/>
    internal ulong KeyCounter => _keys.Counter;

    /// <inheritdoc cref="ClientKeys.NewKeyMessage"/>
    internal ReadOnlySpan<byte> LastNewKey => _keys.NewKeyMessage;

    /// <inheritdoc cref="ReplyCollector.IsOvertaken"/>
    internal bool IsOvertaken => _replies.IsOvertaken;

    /// <summary>Whether an operation has been in flight for so long.</summary>
    internal bool HasWaited(long micros) =>
        Array.Exists(_slots, slot => slot.Busy && !slot.Held && _clock.Micros - slot.SentMicros >= micros);

    /// <summary><see cref="ClientKeys.Seal"/>, for the simulator's faulty clients.</summary>
    internal void Seal(Span<byte> request) => _keys.Seal(request);

    /// <summary>Agrees on session keys with the replicas. Call once, before the first operation.</summary>
    public void Start(Instant now)
    {
        (_clock.Micros, _clock.WallNanos) = now;
        Lease.Begin(now);
        RefreshKeys();
    }

    /// <summary>
    /// Starts an operation; <see cref="IClientHandler.Completed"/> is called when it has its result, perhaps after a
    /// long time: until then it is retransmitted.
    /// </summary>
    /// <param name="operation">At most <see cref="Limits.MaxOperationBytes"/>; copied.</param>
    /// <param name="readOnly">Try the read-only optimisation; only for operations that the service takes as
    /// such.</param>
    /// <returns>False when all slots are busy.</returns>
    public bool TryInvoke(ReadOnlySpan<byte> operation, bool readOnly, long tag) =>
        TryInvoke(operation, readOnly ? RequestKind.ReadOnly : RequestKind.Ordered, tag);

    /// <summary>As above.</summary>
    public bool TryInvoke(ReadOnlySpan<byte> operation, RequestKind kind, long tag) =>
        TryInvoke(operation, kind, tag, blocks: []);

    /// <param name="blocks">The digests of the operation's blocks; empty if they are yet to be computed.</param>
    internal bool TryInvoke(ReadOnlySpan<byte> operation, RequestKind kind, long tag, ReadOnlySpan<Digest> blocks)
    {
        RefreshKeysIfDue();
        if (_slotPool.TryTake(BulkLimits.IsBulk(operation.Length)) is not { } slot)
        {
            return false;
        }
        BfsAssert.That(operation.Length <= (kind == RequestKind.ReadOnly ? Limits.MaxOperationBytes
            : MaxOperationBytes));
        slot.Begin(tag, kind == RequestKind.ReadOnly && !_config.ReadOnlyOptimization ? RequestKind.Ordered : kind);
        _requests.Submit(slot, operation, blocks);
        return true;
    }

    /// <summary>One message from the network. Any bytes are allowed.</summary>
    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            return;
        }
        switch (tag)
        {
            case MessageTag.Reply:
                _replies.OnReply(message);
                break;
            case MessageTag.KeyRequest:
                OnKeyRequest(message);
                break;
            case MessageTag.Grant:
                OnGrant(message);
                break;
            case MessageTag.Member:
                OnMember(message);
                break;
        }
    }

    /// <summary>Advances time, and retransmits what has timed out.</summary>
    public void Tick(Instant now)
    {
        (_clock.Micros, _clock.WallNanos) = now;
        Lease.Tick(now.MonotonicMicros);
        _accusations.Tick();
        if (_members.Tick(now.MonotonicMicros))
        {
            _replies.ReleaseChecked();
        }
        if (!_slotPool.AreIdle)
        {
            RefreshKeysIfDue();
            _requests.Tick();
        }
    }

    /// <summary>New keys void all that is in flight, so a refresh waits for a pause, up to its grace period.</summary>
    internal void RefreshKeysIfDue()
    {
        if (_schedule.IsDue && (_slotPool.AreIdle || _schedule.IsOverdue || _requests.HasDrained()))
        {
            RefreshKeys();
        }
    }

    /// <summary>New session keys (§4.3.1). Replies under the old ones no longer count towards a certificate.</summary>
    private void RefreshKeys()
    {
        _keys.Refresh();
        PeerKeys.OnNewKeys();
        _schedule.OnRefreshed();
        _replies.OnNewKeys();
        _accusations.OnNewKeys();
        _members.OnNewKeys(_clock.Micros);
        _requests.OnNewKeys();
    }

    /// <summary>
    /// A replica lacks this client's current key: it gets NEW-KEY again, and then the small requests in flight. A
    /// KEY-REQUEST is not authenticated, so the answers are limited in rate and size.
    /// </summary>
    private void OnKeyRequest(ReadOnlySpan<byte> message)
    {
        if (!KeyRequest.TryParse(message, out KeyRequest request) || request.Principal >= _config.N
            || !_schedule.TryAnswer(request.Principal))
        {
            return;
        }
        // The replica had the current key and no longer accepts it: it has restarted, or is recovering.
        if (request.LastCounter >= _keys.Counter && _schedule.Demand())
        {
            RefreshKeys();
        }
        var replica = new ReplicaId(request.Principal);
        _network.SendToReplica(replica, _keys.NewKeyMessage);
        _requests.RetransmitSmall(replica);
    }

    private void OnMember(ReadOnlySpan<byte> message)
    {
        if (_members.OnMember(message, _clock.Micros))
        {
            _replies.DropUnchecked();
            RefreshKeys();
        }
        _schedule.Follow(_members.Members);
        _replies.ReleaseChecked();
    }

    private void SendLease(int replica, long askedMicros, ulong incarnation, long told, ReadOnlySpan<ushort> waived)
    {
        Span<byte> message = stackalloc byte[Messages.Lease.SizeFor(waived.Length)];
        Messages.Lease.Write(message, askedMicros, incarnation, told, Id, waived);
        if (_config.Mode != ClusterMode.NoRep)
        {
            _keys.To(replica).Sign(message[..^MessageHeader.TagBytes], message[^MessageHeader.TagBytes..]);
        }
        _network.SendToReplica(new ReplicaId(replica), message);
    }

    private void OnGrant(ReadOnlySpan<byte> message)
    {
        if (Grant.TryParse(message, _config.N, out Grant grant) && grant.Client == Id
            && (_config.Mode == ClusterMode.NoRep || _keys.From(grant.Replica.Value).Verify(grant.Header, grant.Mac)))
        {
            _members.CheckIfDue(_clock.Micros);
            _accusations.OnHeard(grant.Replica);
            Lease.OnGrant(grant, _clock.Micros);
        }
    }
}
