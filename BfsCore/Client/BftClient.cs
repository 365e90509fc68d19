using System.Numerics;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.State;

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
/// The client side (§2.3.2, §5.1, §5.2): sends requests, collects reply certificates, sends again. A deterministic
/// state machine like the replica: one thread, <see cref="Step"/> and <see cref="Tick"/>. Several operations may be
/// under way, each in a slot of its own; operations under way at the same time are ordered by the replicas as they
/// please.
/// </summary>
public sealed partial class BftClient
{
    private const long KeyAnswerIntervalMicros = 50_000;

    /// <summary>
    /// Keys are not chosen more often than this because a replica, or somebody in its name, asks for it.
    /// </summary>
    private const long KeyDemandMicros = 250_000;

    /// <summary>An early change of keys waits so long for what is in transit on a slow link.</summary>
    private const long KeyDrainMicros = 4_000_000;

    /// <summary>
    /// A client that must sign changes its keys so soon, since replicas trust it again by that; doubled each time, up
    /// to T_k.
    /// </summary>
    private const long TrustMicros = 500_000;

    private const int MaxTrustDoublings = 10;

    /// <summary>How often all replicas are told that operations take longer than they did.</summary>
    private const long ComplaintMicros = 250_000;

    private readonly ClusterConfig _config;
    private readonly int _n;
    private readonly MessageFormat _format;
    private readonly bool _unreplicated;
    private readonly INetwork _network;
    private readonly IKeyExchange _exchange;
    private readonly IEntropy _entropy;
    private readonly IClientHandler _handler;
    private readonly MacKey?[] _toReplica;
    private readonly MacKey?[] _fromReplica;
    private readonly View[] _views;
    private readonly View[] _sortedViews;
    private readonly ClientSlot[] _slots;
    private readonly Stack<int> _free = new();
    private readonly long[] _lastKeySentMicros;
    private readonly byte[] _newKey;
    private readonly RoundTripEstimate _ordered = new();
    private readonly RoundTripEstimate _readOnly = new();
    private readonly RoundTripEstimate _durable = new();
    private readonly ResultTimes _results;
    private readonly ReplicaChoice _choice;
    private readonly ClientMembers _members;

    // Null where the network monitors no links.
    private readonly LinkSurvey? _links;
    private readonly RequestGate? _gate;
    private readonly TransitTimers? _transit;

    /// <summary>Per slot, a certificate that waits for the check of the members, and since when.</summary>
    private readonly (Digest Digest, long SinceMicros)?[] _unchecked;
    private ulong _session;
    private ulong _keyCounter;
    private long _keysChosenMicros;
    private long _keysDemandedMicros = long.MaxValue;
    private Instant _now;
    private long _complainedMicros = -ComplaintMicros;
    private bool _mustSign;
    private int _timesToldToSign;
    private long _trustDeadlineMicros = long.MaxValue;

    public BftClient(ClientId id, ClusterConfig config, INetwork network, IEntropy entropy, IKeyExchange exchange,
        IClientHandler handler)
    {
        Id = id;
        (_config, _network, _entropy, _exchange, _handler) = (config, network, entropy, exchange, handler);
        _n = config.N;
        _format = config.Format;
        _unreplicated = config.Mode == ClusterMode.NoRep;
        _toReplica = new MacKey?[_n];
        _fromReplica = new MacKey?[_n];
        _views = new View[_n];
        _sortedViews = new View[_n];
        _lastKeySentMicros = new long[_n];
        Array.Fill(_lastKeySentMicros, -KeyAnswerIntervalMicros);
        _choice = new ReplicaChoice(_n, config.Quorum);
        _results = new ResultTimes(_n, config.WeakQuorum);
        _members = new ClientMembers(id, config, network, exchange, _toReplica, _fromReplica,
            change => MembersChanged?.Invoke(change));
        _unchecked = new (Digest, long)?[config.SlotsPerClient];
        Lease = new ClientLease(_n, config.Quorum, SendLease);
        _newKey = new byte[NewKey.SizeFor(_n)];
        _slots = new ClientSlot[config.SlotsPerClient];
        for (int i = _slots.Length - 1; i >= 0; i--)
        {
            _slots[i] = new ClientSlot(_n);
            _free.Push(i);
        }
        _links = LinkSurvey.Of(network, config);
        if (_links is not null)
        {
            (_gate, _transit) = (new RequestGate(_links, _slots, config), new TransitTimers(_links, config));
        }
    }

    public ClientId Id { get; }

    /// <summary>A change of the members is confirmed: the host keeps it, for the next start.</summary>
    public Action<MemberChange>? MembersChanged { get; set; }

    /// <summary>
    /// Called when a reply reveals that a power failure of the replicas undid operations that had completed since the
    /// last durable one. The call precedes <see cref="IClientHandler.Completed"/> of every durable operation that was
    /// started after a lost one had completed. Needs replicas that use version 8.
    /// </summary>
    public Action? OperationsLost { get; set; }

    /// <summary>What replicas promised to tell this client of changes.</summary>
    public ClientLease Lease { get; }

    /// <summary>
    /// During <see cref="IClientHandler.Completed"/>: whether this result may be kept for as long as the lease says
    /// that nothing changed.
    /// </summary>
    public bool ResultMayBeKept { get; private set; }

    /// <summary>How many more operations can be under way.</summary>
    public int FreeSlots => _free.Count;

    /// <summary>The view that f+1 replicas have reached, as far as replies tell.</summary>
    public View View { get; private set; }

    /// <summary>Requests sent again because no certificate came in time.</summary>
    public long Retransmissions { get; private set; }

    /// <summary>
    /// Read-only requests that went to all replicas since a preferred quorum did not agree, or not in time.
    /// </summary>
    public long ReadQuorumsWidened { get; private set; }

    /// <summary>
    /// Read-only requests that were sent again to be executed in committed state, since those that answered were not in
    /// the same one.
    /// </summary>
    public long CommittedReads { get; private set; }

    /// <summary>Read-only operations that had to be ordered after all (§5.1.3).</summary>
    public long ReadOnlyRetries { get; private set; }

    /// <summary>Signatures made for requests (§3.2.2): none while messages arrive whole and in time.</summary>
    public long Signatures { get; private set; }

    /// <summary>With the changes that it has followed.</summary>
    internal ClusterConfig Members => _members.Members;

    /// <summary>The counter of <see cref="LastNewKey"/>.</summary>
    internal ulong KeyCounter => _keyCounter;

    /// <summary>Whether an operation has been in flight for so long.</summary>
    internal bool HasWaited(long micros) =>
        Array.Exists(_slots, slot => slot.Busy && !slot.Held && _now.MonotonicMicros - slot.SentMicros >= micros);

    /// <summary>The NEW-KEY that its present session keys came with.</summary>
    internal ReadOnlySpan<byte> LastNewKey => _newKey;

    /// <summary>When <see cref="Tick"/> is wanted at the latest, on the monotonic clock.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = Math.Min(Lease.NextDeadlineMicros, _members.DeadlineMicros);
            if (_free.Count == _slots.Length)
            {
                return next;
            }
            foreach (ClientSlot slot in _slots)
            {
                next = slot.Busy && slot.DeadlineMicros < next ? slot.DeadlineMicros : next;
            }
            return _gate?.HeldCount > 0 ? Math.Min(next, _now.MonotonicMicros + RequestGate.PollMicros) : next;
        }
    }

    /// <summary>Whether replies are due: an operation is under way.</summary>
    public bool ExpectsMessages => _free.Count < _slots.Length;

    /// <summary>Agrees on session keys with the replicas. Call once, before the first operation.</summary>
    public void Start(Instant now)
    {
        _now = now;
        Lease.Begin(now);
        ChooseKeys();
    }

    /// <summary>
    /// Starts an operation; <see cref="IClientHandler.Completed"/> is called when it has its result, perhaps after a
    /// long time: until then it is sent again.
    /// </summary>
    /// <param name="operation">At most <see cref="Limits.MaxOperationBytes"/>; copied.</param>
    /// <param name="readOnly">Try the read-only optimisation; only for operations that the service takes as
    /// such.</param>
    /// <returns>False when all slots are busy.</returns>
    public bool TryInvoke(ReadOnlySpan<byte> operation, bool readOnly, long tag) =>
        TryInvoke(operation, readOnly ? RequestKind.ReadOnly : RequestKind.Ordered, tag);

    /// <summary>As above.</summary>
    public bool TryInvoke(ReadOnlySpan<byte> operation, RequestKind kind, long tag)
    {
        ChooseKeysIfDue();
        if (!_free.TryPop(out int index))
        {
            return false;
        }
        BfsAssert.That(operation.Length <= Limits.MaxOperationBytes);
        ClientSlot slot = _slots[index];
        slot.Begin(tag, kind == RequestKind.ReadOnly && !_config.ReadOnlyOptimization ? RequestKind.Ordered : kind);
        BuildRequest(index, slot, operation);
        if (_gate?.Holds(slot, KeysAreDue, _now.MonotonicMicros) != true)
        {
            SendFirst(slot);
        }
        return true;
    }

    private void SendFirst(ClientSlot slot)
    {
        ComplainIfSlow(slot);
        Send(slot, retransmission: false);
    }

    /// <summary>
    /// While operations take longer than they did, one goes out now and then like one that is sent again, to all: so
    /// backups learn what the primary makes clients wait for (pitfall 9). A full link is not the primary's fault.
    /// </summary>
    private void ComplainIfSlow(ClientSlot slot)
    {
        if (!slot.ReadOnly && !_unreplicated && EstimateFor(slot).IsSlow
            && _now.MonotonicMicros - _complainedMicros >= ComplaintMicros && _links?.AreQueueing != true)
        {
            _complainedMicros = _now.MonotonicMicros;
            MarkForAll(slot);
        }
    }

    private void BuildRequest(int index, ClientSlot slot, ReadOnlySpan<byte> operation)
    {
        slot.Timestamp++;
        slot.Serial = slot.ReadOnly ? 0 : _losses.Issue();
        slot.ResetReplies();
        slot.Asked = slot.ReadOnly && _config.PreferredQuorums ? _choice.NextReaders() : _choice.All;
        ushort replier = _choice.NextReplier(slot.Asked);
        slot.Replier = replier;
        slot.OperationBytes = operation.Length;
        slot.Signed = slot.CommittedOnly = slot.ForAll = false;
        Span<byte> buffer = slot.RequestBuffer(Request.SizeFor(operation.Length, _format) + Request.SignatureBytes);
        slot.RequestBytes = Request.Write(buffer, _format, Id, index, slot.Kind, _session, slot.Timestamp, replier,
            RequestFlags.None, operation, withDigest: !_unreplicated);
        Authenticate(slot, sign: _mustSign && !slot.ReadOnly);
    }

    /// <summary>
    /// Small ordered requests go to the primary alone, read-only ones (§5.1.3) to a preferred quorum; large ones
    /// (§5.1.5) and those that are marked for them to all replicas.
    /// </summary>
    private void Send(ClientSlot slot, bool retransmission)
    {
        RoundTripEstimate estimate = EstimateFor(slot);
        if (!retransmission)
        {
            slot.SentMicros = _now.MonotonicMicros;
            (slot.Promised, slot.Stamp) = (Lease.Promised, Lease.Stamp);
        }
        slot.Attempts = retransmission ? slot.Attempts + 1 : 0;
        slot.DeadlineMicros = _now.MonotonicMicros + estimate.TimeoutMicros(slot.Attempts, Jitter(), IsLarge(slot));
        if (!retransmission && slot.ReadOnly && slot.Asked != _choice.All)
        {
            slot.DeadlineMicros = Math.Min(slot.DeadlineMicros, _now.MonotonicMicros + estimate.QuorumWaitMicros);
            SendTo(slot.Asked, slot.Message);
        }
        else if (slot.ForAll || slot.ReadOnly || IsLarge(slot))
        {
            _network.MulticastToReplicas(slot.Message);
        }
        else
        {
            _network.SendToReplica(View.Primary(_n), slot.Message);
        }
    }

    private RoundTripEstimate EstimateFor(ClientSlot slot) => slot.Kind switch
    {
        RequestKind.ReadOnly => _readOnly,
        RequestKind.Durable => _durable,
        _ => _ordered,
    };

    /// <param name="replicas">One bit for each.</param>
    private void SendTo(ulong replicas, ReadOnlySpan<byte> message)
    {
        for (ulong rest = replicas; rest != 0; rest &= rest - 1)
        {
            _network.SendToReplica(new ReplicaId((ushort)BitOperations.TrailingZeroCount(rest)), message);
        }
    }

    private bool IsLarge(ClientSlot slot) => slot.OperationBytes > _config.InlineThresholdBytes;

    private byte Jitter()
    {
        Span<byte> random = stackalloc byte[1];
        _entropy.Fill(random);
        return random[0];
    }

    /// <summary>One message from the network. Any bytes are allowed.</summary>
    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            return;
        }
        if (tag == MessageTag.Reply)
        {
            OnReply(message);
        }
        else if (tag == MessageTag.KeyRequest)
        {
            OnKeyRequest(message);
        }
        else if (tag == MessageTag.Grant)
        {
            OnGrant(message);
        }
        else if (tag == MessageTag.Member)
        {
            OnMember(message);
        }
    }

    /// <summary>Time passes: what has waited too long is sent again.</summary>
    public void Tick(Instant now)
    {
        _now = now;
        Lease.Tick(now.MonotonicMicros);
        if (_members.Tick(now.MonotonicMicros))
        {
            ReleaseChecked();
        }
        if (_free.Count == _slots.Length)
        {
            return;
        }
        ChooseKeysIfDue();
        foreach (ClientSlot slot in _slots)
        {
            if (slot.Busy && now.MonotonicMicros >= slot.DeadlineMicros && !TryPostpone(slot))
            {
                TakesTooLong(slot);
            }
        }
        while (_gate?.HeldCount > 0 && _gate.TryRelease(KeysAreDue, now.MonotonicMicros) is { } released)
        {
            SendFirst(released);
        }
    }

    /// <summary>Nothing is sent again while the request or its result is in transit.</summary>
    private bool TryPostpone(ClientSlot slot)
    {
        if (_transit is null)
        {
            return false;
        }
        RoundTripEstimate estimate = EstimateFor(slot);
        long extension = _transit.ExtensionMicros(slot, Array.IndexOf(_slots, slot), View.Primary(_n),
            slot.Asked != _choice.All ? estimate.QuorumWaitMicros : estimate.TimeoutMicros(0, 0, IsLarge(slot)),
            _now.MonotonicMicros);
        if (extension > 0)
        {
            slot.DeadlineMicros = _now.MonotonicMicros + extension;
        }
        return extension > 0;
    }

    private void TakesTooLong(ClientSlot slot)
    {
        ulong replier = 1UL << slot.Replier, silent = slot.Silent & ~replier;
        bool resultIsComing = ResultMayStillCome(slot);
        bool preferredOnly = slot.Asked != _choice.All;
        if (resultIsComing && silent == 0)
        {
            slot.DeadlineMicros = slot.SentMicros + _results.WaitMicros;
            return;
        }
        if (preferredOnly)
        {
            _choice.Failed(slot.AnyReply ? silent : 0);
            _choice.NotEnough();
        }
        if (preferredOnly && silent != 0 && (resultIsComing || (slot.Silent & replier) == 0))
        {
            AskAll(slot);
        }
        else
        {
            // Others than the replier send the result in answer to a retransmission only.
            Retry(slot);
        }
    }

    /// <summary>The replier was asked first, and no longer ago than a long result may take.</summary>
    private bool ResultMayStillCome(ClientSlot slot) => slot.ReadOnly && slot.Attempts == 0 && !slot.CommittedOnly
        && (slot.Silent >> slot.Replier & 1) != 0 && _now.MonotonicMicros < slot.SentMicros + _results.WaitMicros;

    /// <summary>
    /// The preferred quorum does not agree, or one of it is silent: the same request goes to those who have not
    /// answered, whether they were asked or not.
    /// </summary>
    private void AskAll(ClientSlot slot)
    {
        ReadQuorumsWidened++;
        ulong coming = ResultMayStillCome(slot) ? 1UL << slot.Replier : 0;
        slot.Asked = _choice.All;
        slot.DeadlineMicros = _now.MonotonicMicros + ReadTimeoutMicros(slot);
        SendTo(slot.Silent & ~coming, slot.Message);
    }

    private void Retry(ClientSlot slot)
    {
        Retransmissions++;
        _members.AskAgain(_now.MonotonicMicros);
        slot.Asked = _choice.All;
        NoteMissingResult(slot);
        if (slot.ReadOnly && slot.Attempts > 0)
        {
            OrderAfterAll(slot);
            return;
        }
        MarkForAll(slot);
        Send(slot, retransmission: true);
    }

    /// <summary>
    /// Signed, so that backups can hold the primary to it (§2.3.5) and no MAC that was damaged matters any more
    /// (§3.2.2).
    /// </summary>
    private void MarkForAll(ClientSlot slot)
    {
        Request.MarkRetransmission(slot.Message);
        slot.ForAll = true;
        Authenticate(slot, sign: !slot.ReadOnly);
    }

    /// <summary>The designated replier sent nothing usable, though others answered.</summary>
    private void NoteMissingResult(ClientSlot slot)
    {
        if (slot.Attempts == 0 && slot.AnyReply && !slot.HasAnyResult)
        {
            _choice.Failed(1UL << slot.Replier);
        }
    }

    /// <summary>
    /// The read-only request becomes a read-write one (§5.1.3), with a timestamp of its own.
    /// </summary>
    private void OrderAfterAll(ClientSlot slot)
    {
        ReadOnlyRetries++;
        slot.Kind = RequestKind.Ordered;
        Rebuild(slot);
        Send(slot, retransmission: false);
    }

    /// <summary>The same operation as a new request.</summary>
    private void Rebuild(ClientSlot slot)
    {
        BfsAssert.That(Request.TryParse(slot.Message, _format, out Request request));
        // The operation moves within the slot's own buffer: it is written back to where it is.
        BuildRequest(Array.IndexOf(_slots, slot), slot, request.Operation);
    }
}
