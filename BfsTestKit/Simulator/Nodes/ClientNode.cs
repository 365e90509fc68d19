using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Model;
using BfsSim.Checkers;
using BfsSim.Network;

namespace BfsSim.Nodes;

/// <summary>
/// A client process: invokes operations in several lanes, one after the other in each, and records them.
/// </summary>
internal sealed class ClientNode : SimNode, IClientHandler
{
    private readonly EventQueue _events;
    private readonly SimRandom _random;
    private readonly SimOptions _options;
    private readonly IWorkload _workload;
    private readonly History _history;
    private readonly NodePort _port;
    private readonly Dictionary<long, Begun> _outstanding = [];
    private readonly ReadCache? _cache;
    private long _nextTag;

    public ClientNode(int address, ClientId id, ClusterConfig config, SimOptions options, EventQueue events,
        SimRandom random,
        VirtualNetwork network, IKeyExchange keys, IWorkload workload, History history)
        : base(address, events, random, options.ClockSkewMillis)
    {
        (_events, _random, _options, _workload, _history) = (events, random.Fork(), options, workload, history);
        Keys = keys;
        _port = new NodePort(network, this, config.N);
        Client = new BftClient(id, config, _port, random.Fork(), keys, this)
        {
            MaxOperationBytes = BulkLimits.MaxOperationBytes,
        };
        _cache = options is { Leases: true, Files: false } ? new ReadCache(Client) : null;
        Client.Lease.MayWaive = _ => true;
    }

    public BftClient Client { get; }

    /// <summary>Called with each reply that completes an operation.</summary>
    public Action<byte[]>? Accepted { get; set; }

    private byte[] _handled = [];

    /// <summary>For one that does without its engine.</summary>
    public IKeyExchange Keys { get; }

    /// <summary>Reads that it answered itself.</summary>
    public long CacheHits => _cache?.Used ?? 0;

    public int Outstanding => _outstanding.Count;

    /// <summary>The total latency and the number of its operations, including those in flight.</summary>
    public (long Micros, int Operations) Waited =>
        (_waitedMicros + _outstanding.Values.Sum(o => _events.NowMicros - o.BeganMicros), Answered + Outstanding);

    /// <summary>The longest latency of its operations, including those in flight.</summary>
    public long LongestWaitMicros =>
        _outstanding.Values.Select(o => _events.NowMicros - o.BeganMicros).Append(_longestMicros).Max();

    /// <summary>The number of operations that the replicas have answered.</summary>
    public int Answered { get; private set; }

    private long _waitedMicros;
    private long _longestMicros;

    public void Start()
    {
        Client.Start(Now);
        WakeUpSoon();
        for (int lane = 0; lane < (_options.Lanes ?? _options.SlotsPerClient); lane++)
        {
            ThinkThenInvoke();
        }
    }

    protected override long NextDeadlineMicros => Client.NextDeadlineMicros;

    protected override void Step(byte[] message, SourceAddress source)
    {
        _port.HandlingBytes = message.Length;
        _handled = message;
        Client.Step(message, source);
    }

    protected override void Tick(Instant now) => Client.Tick(now);

    void IClientHandler.Completed(long tag, ReadOnlySpan<byte> result)
    {
        SimulationException.Require(_outstanding.Remove(tag, out Begun begun),
            $"result for an unknown tag {tag}");
        Accepted?.Invoke(_handled);
        _waitedMicros += _events.NowMicros - begun.BeganMicros;
        _longestMicros = Math.Max(_longestMicros, _events.NowMicros - begun.BeganMicros);
        Answered++;
        _cache?.Completed(begun.Entry.Operation, result, begun.Kept);
        Return(begun.Entry, result);
    }

    private void Return(HistoryEntry entry, ReadOnlySpan<byte> result)
    {
        _history.Return(entry, result);
        _workload.Completed(entry.Operation, result);
        ThinkThenInvoke();
    }

    private void ThinkThenInvoke() => _events.After(_random.Below(_options.LongestThinkMicros), Invoke);

    private void Invoke()
    {
        if (_workload.Remaining <= 0)
        {
            return;
        }
        (byte[] operation, bool readOnly) = _workload.Next();
        Tick(Now);
        if (_cache?.Find(operation, Now.MonotonicMicros) is { } known)
        {
            Return(_history.Invoke(Client.Id.Value, operation), known);
            WakeUpSoon();
            return;
        }
        long tag = _nextTag++;
        bool durable = !readOnly && _options.DurablePerMille > 0 && _random.PerMille(_options.DurablePerMille);
        HistoryEntry entry = _history.Invoke(Client.Id.Value, operation, durable);
        _outstanding.Add(tag, new Begun(entry, _cache?.Begin(operation) ?? default, _events.NowMicros));
        RequestKind ordered = durable ? RequestKind.Durable : RequestKind.Ordered;
        bool invoked = Client.TryInvoke(operation, readOnly ? RequestKind.ReadOnly : ordered, tag);
        SimulationException.Require(invoked, "a client has no slot for its lane");
        WakeUpSoon();
    }

    /// <summary>An operation in flight, and its start.</summary>
    private readonly record struct Begun(HistoryEntry Entry, (long, long) Kept, long BeganMicros);
}
