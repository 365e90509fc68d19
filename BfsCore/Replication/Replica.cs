using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// A replica as a deterministic state machine (chapters 2, 3 and 5). One thread owns it; it is entered through
/// <see cref="Step"/> with every message that arrives and <see cref="Tick"/> once after each batch of them and when
/// <see cref="NextDeadlineMicros"/> passes; everything leaves through the ports. Handlers go parse, authenticate, check
/// relevance, act: nothing changes before the last step.
/// </summary>
public sealed partial class Replica : IServerEngine
{
    private readonly ClusterConfig _config;
    private readonly int _n;
    private readonly MessageFormat _format;
    private readonly PagedState _pages;
    private readonly Outbox _outbox;
    private readonly IReplicaObserver? _observer;
    private readonly IEntropy _entropy;
    private readonly ReplicaKeys _keys;
    private readonly RequestPool _pool;
    private readonly RequestQueue _queue = new();
    private readonly MessageLog _log;
    private readonly AgreedTime _agreedTime;
    private readonly StoredRequest?[] _pending;
    private readonly byte[] _scratch;
    private readonly byte[] _batch = new byte[Limits.MaxMessageBytes];

    /// <summary>What time brings about, in this order at each tick, and when it is due next.</summary>
    private readonly Timer[] _timers;

    /// <param name="IsSteady">It may bring something about at any tick, not only when it is due.</param>
    private readonly record struct Timer(Action Run, Func<long> DeadlineMicros, bool IsSteady = false);

    private View _view;
    private SeqNum _stable;
    private Instant _now;

    /// <param name="pages">All replicated memory; <see cref="StateBytes"/> says how much is needed.</param>
    /// <param name="observer">Told what is executed, for checkers; may be null.</param>
    /// <exception cref="UnknownVersionException">The state is of a later version; so too when others have gone over to
    /// one (<see cref="Step"/>, <see cref="Tick"/>).</exception>
    public Replica(ReplicaId id, ClusterConfig config, PagedState pages, IService service, INetwork network,
        IEntropy entropy, IKeyExchange exchange, IStableStore store, IVoteLog votes, IReplicaObserver? observer = null)
        : this(id, config, pages, service, network, entropy, exchange, store, votes, observer, ProtocolVersion.Latest)
    {
    }

    /// <param name="speaks">The latest version that it speaks, as if it were another build.</param>
    internal Replica(ReplicaId id, ClusterConfig config, PagedState pages, IService service, INetwork network,
        IEntropy entropy, IKeyExchange exchange, IStableStore store, IVoteLog votes, IReplicaObserver? observer,
        int speaks)
    {
        Id = id;
        _config = config;
        _n = config.N;
        _format = config.Format;
        _pages = pages;
        _observer = observer;
        _votes = votes;
        (_entropy, _store) = (entropy, store);
        _budget = new SignatureBudget(_n, config.RequesterCount);
        _keys = new ReplicaKeys(config, id, network, exchange, entropy, store, _budget);
        _outbox = new Outbox(id, config, _keys, network, votes);
        _pool = new RequestPool(_format);
        _members = new Members(config);
        _applied = config;
        _follower = new MemberFollower(id, config, _keys, _outbox);
        _memberAnswers = new MemberAnswers(id, config, _keys, _outbox);
        _leases = new LeaseTable(config.Clients.Count, config.Clients.Count * config.SlotsPerClient, entropy,
            SendGrant);
        (_speaks, _statements) = (speaks, new (ulong, byte[]?)[_n]);
        _execution = new Execution(id, config, pages, service, _leases, _members, observer, speaks);
        _disk = new DiskProgress(id, config, votes);
        _log = new MessageLog(config, _pool);
        _agreedTime = new AgreedTime(config.MaxClockSkewMillis * 1_000_000L);
        _pending = new StoredRequest?[config.RequesterCount * config.SlotsPerClient];
        _standing = new Standing[config.RequesterCount];
        _itemsOfClient = new int[config.RequesterCount];
        _deferredReads = new DeferredReads(_pending.Length, _pool);
        _checkpoints = new CheckpointVotes(config);
        _answers = new FetchAnswers(id, config, pages, _outbox, Counters);
        _links = LinkSurvey.Of(network, config);
        _fetch = new StateFetch(id, _n, pages, _execution, _checkpoints, _outbox, Counters, _links);
        _scratch = new byte[12 + (config.MaxBatchRequests * Digest.SizeBytes)];

        _stable = _lastIssued = pages.LastCheckpoint;
        _sets = new ViewChangeSets(config.F);
        _rule = _format.Signed ? new CertificatesRule() : new ClaimsRule(config.F);
        _oldBatches = new OldBatches(config);
        _clock = new ViewClock(id, config, () => IsProven(FirstOrderable!),
            new RoundTrips(id, config, network))
        {
            Links = LinkSurvey.Of(network, config),
        };
        _claims = new CommittedClaims(_n, config.LogSize);
        _learned = new LogEntry(_format);
        _unproven = [.. Enumerable.Range(0, _n).Select(_ => new Leaving(_n))];
        _recoveriesSeen = new ulong[_n];
        _recoverySinceMicros = new long[_n];
        _helpedMicros = new long[_n];
        _recoveryReplies = new RecoveryReplies(_n);
        _leaving = [.. Enumerable.Range(0, _n).Select(_ => new Leaving(_n))];
        _timers =
        [
            new(RunKeys, () => _keyDeadlineMicros),
            new(RunLeases, () => _leases.NextDeadlineMicros, IsSteady: true),
            new(RunRecovery, () => _recoveryDeadlineMicros),
            new(RunSpace, () => _spaceDeadlineMicros),
            new(RunMembers, () => _memberDeadlineMicros),
            new(RunVersions, () => _versionDeadlineMicros),
            new(IssueBatches, () => _orderableMicros, IsSteady: true),
            new(RunCommitTimer, () => _commitDeadlineMicros),
            new(RunDisks, () => Math.Min(_aloneDeadlineMicros, _laggardsDeadlineMicros)),
            new(RunStrangers, () => StrangersDeadlineMicros),
            new(RunViewTimer, () => _clock.DeadlineMicros, IsSteady: true),
            new(RunBodies, () => _bodiesDeadlineMicros),
            new(RunStatusTimer, () => _statusDeadlineMicros),
            new(RunRejoining, () => _queryDeadlineMicros, IsSteady: true),
            new(RunStateTransfer, () => _fetch.DeadlineMicros, IsSteady: true),
            new(RunScrubbing, () => _scrubDeadlineMicros),
        ];
        if (pages.IsTrusted)
        {
            _execution.BecomeWhole();
            _outbox.Log.IsRestoring = true;
            NoteRecoveriesInState();
            _outbox.Log.IsRestoring = false;
        }
    }

    /// <summary>
    /// Bytes of replicated memory a cluster of this configuration needs: the library's pages and the service's.
    /// </summary>
    public static long StateBytes(ClusterConfig config) => ReplyTable.SizeFor(config) + config.ServiceStateBytes;

    /// <summary>For the simulator's faulty replicas, which lie under their own keys.</summary>
    internal ReplicaKeys Keys => _keys;

    public ReplicaId Id { get; }
    public View View => _view;
    public SeqNum StableCheckpoint => _stable;

    /// <summary>The last batch executed, tentatively or not.</summary>
    public SeqNum LastExecuted => _execution.LastExecuted;

    /// <summary>The last batch executed and known to have committed.</summary>
    public SeqNum LastCommitted => _execution.LastCommitted;
    public bool IsPrimary => _view.Primary(_n) == Id;
    public ReplicaCounters Counters { get; } = new();

    /// <summary>High water mark H = h + L (§2.3.4).</summary>
    private SeqNum HighWaterMark
    {
        get
        {
            SeqNum high = LowWaterMark + _config.LogSize;
            return _bound.Value > 0 && _bound < high ? _bound : high;
        }
    }

    /// <summary>Bytes held for requests that wait or are in the log.</summary>
    public long RequestBytesHeld => _pool.InUseBytes;

    /// <summary>Agrees on session keys with the others. Call once, before the first message.</summary>
    public void Start(Instant now)
    {
        _now = now;
        ChooseKeys();
        _keys.RequestMissingKeys(now.MonotonicMicros);
        ResetStatusTimer();
        _scrubDeadlineMicros = now.MonotonicMicros;
        _clock.Enter(_view, now.MonotonicMicros);
        StartLeases();
        StartDisk();
        StartRejoining();
        StartRecovery();
        ProposeFromNewView();
    }

    /// <summary>One message from the network. Any bytes are allowed.</summary>
    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (Estimating && !ServesEstimation(tag))
        {
            Drop(DropReason.Stale);
            return;
        }
        EndIdleness(tag);
        Handle(tag, message, source);
        Settle();
    }

    private void Handle(MessageTag tag, ReadOnlySpan<byte> message, SourceAddress source)
    {
        switch (tag)
        {
            case MessageTag.Request:
                OnRequest(message, source);
                break;
            case MessageTag.PrePrepare:
                OnPrePrepare(message, source);
                break;
            case MessageTag.Prepare:
                OnPrepare(message, source);
                break;
            case MessageTag.Commit:
                OnCommit(message, source);
                break;
            case MessageTag.Checkpoint:
                OnCheckpoint(message, source);
                break;
            case MessageTag.StatusActive:
                OnStatusActive(message, source);
                break;
            case MessageTag.ViewChange:
                OnViewChange(message, source);
                break;
            case MessageTag.ViewChangeAck:
                OnViewChangeAck(message, source);
                break;
            case MessageTag.NewView:
                OnNewView(message, source);
                break;
            case MessageTag.StatusPending:
                OnStatusPending(message, source);
                break;
            case MessageTag.Batch:
                OnBatch(message);
                break;
            case MessageTag.Committed:
                OnCommitted(message, source);
                break;
            case MessageTag.OnDisk:
                OnOnDisk(message, source);
                break;
            case MessageTag.QueryStable:
                OnQueryStable(message, source);
                break;
            case MessageTag.ReplyStable:
                OnReplyStable(message, source);
                break;
            case MessageTag.Fetch:
                OnFetch(message, source);
                break;
            case MessageTag.MetaData:
                OnMetaData(message);
                break;
            case MessageTag.Data:
                OnData(message);
                break;
            case MessageTag.Relay:
                OnRelay(message, source);
                break;
            case MessageTag.Reply:
                OnReply(message, source);
                break;
            case MessageTag.Lease:
                OnLease(message, source);
                break;
            case MessageTag.NewKey:
                OnNewKey(message, source);
                break;
            case MessageTag.KeyRequest:
                OnKeyRequest(message, source);
                break;
            case MessageTag.Member:
                OnMember(message);
                break;
            case MessageTag.MemberQuery:
                OnMemberQuery(message, source);
                break;
            default:
                Drop(DropReason.UnknownTag);
                break;
        }
    }

    /// <summary>
    /// Time passes. Also ends a batch of messages: requests that came with it are ordered together (§5.1.4).
    /// </summary>
    public void Tick(Instant now)
    {
        _now = now;
        _outbox.NowMicros = now.MonotonicMicros;
        foreach (Timer timer in _timers)
        {
            bool brings = timer.IsSteady || timer.DeadlineMicros() <= now.MonotonicMicros;
            timer.Run();
            if (brings)
            {
                Settle();
            }
        }
    }

    /// <summary>
    /// What an input has brought about: handlers note what they learn, and here it takes effect, one thing after the
    /// other and the most urgent first, until nothing changes any more.
    /// </summary>
    private void Settle()
    {
        do
        {
            if (_departure is not null)
            {
                LeaveNow();
            }
            if (_reconsider)
            {
                Reconsider();
            }
        }
        while (_departure is not null || _reconsider || ExecuteNext() || FollowMembersAndDisk());
    }

    private bool FollowMembersAndDisk()
    {
        FollowMembers();
        return FollowDisk();
    }

    /// <summary>A batch is under way: votes for it are due.</summary>
    public bool ExpectsMessages => _viewActive && (LastExecuted > LastCommitted || _lastIssued > LastCommitted
        || _log.Find(LastCommitted.Next) is { HasPrePrepare: true });

    /// <summary>When <see cref="Tick"/> is wanted at the latest, on the monotonic clock.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = long.MaxValue;
            foreach (Timer timer in _timers)
            {
                next = Math.Min(next, timer.DeadlineMicros());
            }
            return next;
        }
    }

    private void OnNewKey(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!NewKey.TryParse(message, _n, out NewKey newKey))
        {
            Drop(DropReason.Malformed);
            return;
        }
        int client = _config.ClientIndex(new ClientId(newKey.Principal));
        if (!_keys.OnNewKey(newKey, source, _now.MonotonicMicros))
        {
            Drop(DropReason.StaleKey);
        }
        else if (client >= 0)
        {
            OnNewClientKey(client);
        }
        else
        {
            ForgetFarView(new ReplicaId(newKey.Principal));
        }
    }

    private void OnKeyRequest(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!KeyRequest.TryParse(message, out KeyRequest request))
        {
            Drop(DropReason.Malformed);
            return;
        }
        if (request.Principal < _n)
        {
            _keys.OnKeyTrouble(request.Principal, source, _now.MonotonicMicros);
        }
    }

    /// <summary>Checks the authenticator of a message between replicas; on failure sees to the keys.</summary>
    private bool VerifyReplica(ReplicaId from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> authenticator,
        SourceAddress source)
    {
        if (from != Id && _keys.VerifyReplica(from, header, authenticator))
        {
            _clock.Heard(from, _now.MonotonicMicros);
            return true;
        }
        Drop(DropReason.BadMac);
        _keys.OnKeyTrouble(from.Value, source, _now.MonotonicMicros);
        return false;
    }

    private void Drop(DropReason reason) => Counters.Count(reason);
}
