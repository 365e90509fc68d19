using System.Buffers.Binary;
using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Engine;

/// <summary>
/// NO-REP, the baseline of chapter 8: the same service on one unreplicated server, with the same requests, replies and
/// transport, but no digests, authenticators or agreement. It uses its own clock. It stores each slot's last reply, so
/// a retransmitted request executes once. With a log it is as durable as the replicas: each request is logged before
/// its reply, and synced first if it is a durable request.
/// </summary>
internal sealed class NoRepServer : IServerEngine
{
    private readonly ClusterConfig _config;
    private readonly IService _service;
    private readonly INetwork _network;
    private readonly ReplyTable _replies;
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly byte[] _message = new byte[Limits.MaxResultBytes + 4096];
    private readonly LeaseTable _leases;
    private readonly SourceAddress[] _holderAddresses;
    private readonly SourceAddress[] _replyAddresses;
    private readonly IVoteLog? _log;

    /// <summary>The slots whose replies wait for a log sync, with that sync's number.</summary>
    private readonly SortedDictionary<int, long> _durable = [];
    private long _wallNanos;

    /// <param name="log">
    /// The requests executed since <paramref name="pages"/> were saved, which are replayed; null if a crash or a power
    /// failure may lose them.
    /// </param>
    public NoRepServer(ClusterConfig config, PagedState pages, IService service, INetwork network, IEntropy entropy,
        IVoteLog? log = null)
    {
        (_config, _service, _network) = (config, service, network);
        _holderAddresses = new SourceAddress[config.Clients.Count];
        _replyAddresses = new SourceAddress[config.Clients.Count * config.SlotsPerClient];
        _leases = new LeaseTable(_holderAddresses.Length, _replyAddresses.Length, entropy, SendGrant);
        long tableBytes = ReplyTable.SizeFor(config);
        _replies = new ReplyTable(pages.Window(0, tableBytes), config);
        service.Open(pages.Window(tableBytes, config.ServiceStateBytes));
        log?.Read(Replay);
        _log = log;
    }

    /// <summary>A server without a log.</summary>
    public NoRepServer(ClusterConfig config, PagedState pages, IService service, INetwork network, IEntropy entropy)
        : this(config, pages, service, network, entropy, null)
    {
    }

    public ReplicaCounters Counters { get; } = new();

    public long? SpaceUsed => _service.SpaceUsed;

    public void TellSpace(long limitBytes)
    {
        if (_service.SpaceUsed is { } used
            && SpaceOperation.IsWorthReporting(_replies.SpaceLimit, ref limitBytes, used, _config.ServiceStateBytes))
        {
            if (_log is not null)
            {
                BinaryPrimitives.WriteInt64LittleEndian(_log.Reserve(sizeof(long)), limitBytes);
                _log.Append();
            }
            LimitSpace(limitBytes);
        }
    }

    private void LimitSpace(long limitBytes) => _replies.StoreSpace(default, new ReplyTable.Space(1, limitBytes));

    public long NextDeadlineMicros => _leases.NextDeadlineMicros;

    public bool ExpectsMessages => false;

    public void Start(Instant now)
    {
        if (_replies.LastTimeNanos > 0)
        {
            _leases.StartQuietPeriod(now.MonotonicMicros);
        }
        UseLatestVersion();
        Tick(now);
    }

    /// <summary>
    /// Upgrades at once, as no agreement is needed. Records of earlier releases still replay under their own version.
    /// </summary>
    private void UseLatestVersion()
    {
        if (_replies.RecordedVersion < ProtocolVersion.Latest)
        {
            if (_log is not null)
            {
                BinaryPrimitives.WriteInt32LittleEndian(_log.Reserve(sizeof(int)), ProtocolVersion.Latest);
                _log.Append();
            }
            _replies.Version = ProtocolVersion.Latest;
        }
    }

    public void Tick(Instant now)
    {
        _wallNanos = now.WallNanos;
        _leases.Tick(now.MonotonicMicros);
        SendDurableReplies();
        SendReadyReplies();
    }

    public void Step(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (Lease.TryParse(message, out Lease lease) && _config.ClientIndex(lease.Client) is >= 0 and int holder)
        {
            _holderAddresses[holder] = source;
            _leases.OnLease(holder, lease);
            SendReadyReplies();
            return;
        }
        if (!Request.TryParse(message, _config.Format, out Request request)
            || request.OperationBytes > _service.MaxOperationBytes)
        {
            Counters.Count(DropReason.Malformed);
            return;
        }
        if (request.Generation != _config.Generation)
        {
            Counters.Count(DropReason.OtherGeneration);
            return;
        }
        int client = _config.ClientIndex(request.Client);
        if (client < 0 || request.Slot >= _config.SlotsPerClient)
        {
            Counters.Count(DropReason.UnknownClient);
            return;
        }
        if (request.ReadOnly && _service.IsReadOnly(request.Operation))
        {
            int length = _service.Execute(Context(request.Client, readOnly: true), request.Operation, _result);
            if (!_leases.MustWait(_leases.Executed(client)))
            {
                Answer(source, request.Client, request.Slot, request.Session, request.Timestamp, verifier: 0,
                    _result.AsSpan(0, length));
            }
            Counters.ReadOnlyExecuted++;
            return;
        }
        int place = (client * _config.SlotsPerClient) + request.Slot;
        int order = _replies.Compare(client, request.Slot, request.Session, request.Timestamp);
        AwaitedInvalidations awaited = order > 0 ? ExecuteInOrder(request, client) : default;
        _replyAddresses[place] = source;
        if (order > 0)
        {
            _durable.Remove(place);
            if (request.Durable && _log is not null)
            {
                _durable[place] = _log.RequestSync();
            }
        }
        if (order >= 0 && (order > 0 || !_leases.IsWaiting(place)) && _leases.MayReply(place, awaited)
            && !_durable.ContainsKey(place))
        {
            SendLastReply(place);
        }
    }

    /// <returns>What must be acknowledged before the reply is sent.</returns>
    private AwaitedInvalidations ExecuteInOrder(in Request request, int client)
    {
        if (_log is not null)
        {
            Span<byte> record = _log.Reserve(sizeof(long) + request.Message.Length);
            BinaryPrimitives.WriteInt64LittleEndian(record, _wallNanos);
            request.Message.CopyTo(record[sizeof(long)..]);
            _log.Append();
        }
        Execute(request, client, _wallNanos);
        Counters.RequestsExecuted++;
        return _leases.Executed(client);
    }

    private void Replay(ReadOnlySpan<byte> record)
    {
        if (record.Length == sizeof(long))
        {
            LimitSpace(BinaryPrimitives.ReadInt64LittleEndian(record));
        }
        else if (record.Length == sizeof(int))
        {
            _replies.Version = BinaryPrimitives.ReadInt32LittleEndian(record);
        }
        else if (Request.TryParse(record[sizeof(long)..], _config.Format, out Request request)
            && _config.ClientIndex(request.Client) is >= 0 and int client
            && _replies.Compare(client, request.Slot, request.Session, request.Timestamp) > 0)
        {
            Execute(request, client, BinaryPrimitives.ReadInt64LittleEndian(record));
        }
    }

    private void Execute(in Request request, int client, long time)
    {
        long stepBack = _replies.AdvanceTime(time, _config).Clock - time;
        ExecutionContext context = Context(request.Client, readOnly: false) with { StepBackNanos = stepBack };
        int length = _service.Execute(context, request.Operation, _result);
        _replies.Store(client, request.Slot, request.Session, request.Timestamp, default, _result.AsSpan(0, length));
        if (_replies.Version >= ProtocolFeatures.Verifiers)
        {
            _replies.AddToVerifier(client, request.Slot, request.Session, request.Timestamp);
        }
    }

    private ExecutionContext Context(ClientId client, bool readOnly)
    {
        BatchTime time = _replies.Time;
        return new ExecutionContext(client, time.Logical, readOnly, Parts: _leases.Parts)
        {
            ClockNanos = time.Clock,
            ElapsedNanos = time.Elapsed,
            SpaceLimit = _replies.SpaceLimit,
            Version = (int)_replies.Version,
        };
    }

    private void SendDurableReplies()
    {
        if (_durable.Count == 0)
        {
            return;
        }
        foreach ((int place, long number) in _durable.ToArray())
        {
            if (number <= _log!.Synced)
            {
                _durable.Remove(place);
                if (!_leases.IsWaiting(place))
                {
                    SendLastReply(place);
                }
            }
        }
    }

    private void SendReadyReplies()
    {
        while (_leases.TryTakeReady(out int place))
        {
            if (!_durable.ContainsKey(place))
            {
                SendLastReply(place);
            }
        }
    }

    private void SendLastReply(int place)
    {
        int client = place / _config.SlotsPerClient;
        int slot = place % _config.SlotsPerClient;
        (ulong session, ulong timestamp, _) = _replies.Last(client, slot);
        Answer(_replyAddresses[place], _config.Clients[client].Id, slot, session, timestamp,
            _replies.VerifierOf(client, slot), _replies.Result(client, slot));
    }

    private void Answer(SourceAddress to, ClientId client, int slot, ulong session, ulong timestamp, long verifier,
        ReadOnlySpan<byte> result)
    {
        int size = Reply.Write(_message, _config.Format, ReplyFlags.None, default, session, timestamp, client, slot,
            default, default, new SeqNum(verifier), result);
        _network.Answer(to, _message.AsSpan(0, size));
    }

    private void SendGrant(LeaseHolder holder, bool renews)
    {
        int size = holder.WriteGrant(_message, renews, _config.Clients[holder.Client].Id, default);
        _network.Answer(_holderAddresses[holder.Client], _message.AsSpan(0, size));
    }
}
