using System.Diagnostics.CodeAnalysis;
using BfsClient.Mount.Async;
using BfsCore;
using BfsCore.Client;
using BfsCore.Host.Clients;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsDrive.Chunks.Client;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// Invokes operations on a cluster: the client's state machine and its transport, driven by the relay's event loop.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "Detach releases what the invoker owns.")]
internal sealed class ClusterInvoker : SlotInvoker, IClientHandler, IMessageHandler, ILoopClient, ICacheLease,
    IChunkMessageHandler
{
    private readonly EventLoop _loop;
    private readonly ClusterConfig _config;
    private readonly BftClient _client;
    private readonly UdpTransport _transport;
    private readonly LoopChunkHost _chunkHost;
    private readonly EventQueue<long> _leaseBreaks = new();

    // The lease's stamp when a break was last posted. The lease also expires while nothing is received.
    private long _postedStamp;

    /// <param name="transport">A client's transport; not owned.</param>
    /// <param name="timeoutMicros">After this an operation fails with EIO; 0: no timeout.</param>
    public ClusterInvoker(EventLoop loop, ClusterConfig config, ClientId id, UdpTransport transport,
        IKeyExchange exchange,
        long timeoutMicros)
        : base(loop, timeoutMicros)
    {
        (_loop, _config, _transport) = (loop, config, transport);
        _client = new BftClient(id, config, transport, new SystemEntropy(), exchange, this)
        {
            MaxOperationBytes = BulkLimits.MaxOperationBytes,
        };
        _chunkHost = new LoopChunkHost(loop, transport, Environment.ProcessorCount);
        Chunks = config.Mode == ClusterMode.Bft
            ? new ChunkClient(_client, config, _chunkHost, new SystemEntropy()) : null;
        _client.Lease.MayWaive = DelegationWire.SignalsNoRecall;
        _client.Start(loop.Now);
        loop.AddReader(transport.Descriptor, () => transport.Receive(this));
        loop.AddClient(this);
        transport.Join(loop, this);
        new KeyWatch(loop, _client, OnSuperseded).Start();
    }

    /// <summary>See <see cref="KeyWatch"/>. From then on operations fail with EIO.</summary>
    internal EventQueue<ulong> Supersessions { get; } = new();

    /// <summary>A message that says why the replicas ignore this client; null while they do not.</summary>
    internal string? Failure { get; private set; }

    /// <summary>Called when a replica was replaced. The change must be saved for the next mount.</summary>
    public Action<MemberChange>? MembersChanged
    {
        get => _client.MembersChanged;
        set => _client.MembersChanged = value;
    }

    /// <summary>Null in a cluster that never has chunks.</summary>
    internal ChunkClient? Chunks { get; }

    internal ClientId Id => _client.Id;

    internal bool CarriesBulk => _client.CarriesBulk;

    internal ClusterConfig Members => _client.Members;

    internal ulong KeyCounter => _client.KeyCounter;

    internal IReadOnlyList<Accusation> Accusations => _client.Accusations;

    /// <summary>The replicas' view, according to their replies.</summary>
    public View View => _client.View;

    /// <summary>
    /// The median of the replicas' minimum round-trip times, which excludes their load; 0 if unknown.
    /// </summary>
    public long RoundTripMicros
    {
        get
        {
            Span<long> micros = stackalloc long[_config.N];
            for (int i = 0; i < micros.Length; i++)
            {
                micros[i] = _transport.LinkTo(new ReplicaId(i)).LeastRoundTripMicros;
            }
            micros.Sort();
            return micros[micros.Length / 2];
        }
    }

    public long NextDeadlineMicros => Failure is null ? _client.NextDeadlineMicros : long.MaxValue;

    public bool ExpectsInput => IsAwaited;

    public void Completed(long tag, ReadOnlySpan<byte> result) => Complete(tag, result, _client.ResultMayBeKept);

    public long TakeStamp()
    {
        _client.Lease.Use(_loop.Now.MonotonicMicros);
        return _client.Lease.Stamp;
    }

    public bool Holds(uint part, long stamp)
    {
        long now = _loop.Now.MonotonicMicros;
        _client.Lease.Use(now);
        return _client.Lease.Holds(part, stamp, now);
    }

    EventQueue<long> ICacheLease.Breaks => _leaseBreaks;

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (Failure is not null || Chunks?.TryReceive(message) == true)
        {
            return;
        }
        _client.Step(message, source);
        if (_postedStamp != _client.Lease.Stamp)
        {
            _postedStamp = _client.Lease.Stamp;
            _leaseBreaks.Post(_postedStamp);
        }
    }

    void IChunkMessageHandler.Receive(PooledMessage message) => Chunks?.Receive(message);

    public void Tick(Instant now)
    {
        if (Failure is null)
        {
            _client.Tick(now);
        }
    }

    public void Flush()
    {
        // The client frees a slot only after it has delivered the result.
        SendQueued();
        _transport.Flush();
    }

    /// <summary>Leaves the loop; operations in flight never complete.</summary>
    public void Detach()
    {
        _loop.RemoveClient(this);
        _loop.RemoveReader(_transport.Descriptor);
        _transport.Streams?.Dispose();
        _chunkHost.Dispose();
    }

    protected override bool TrySubmit(ReadOnlySpan<byte> operation, RequestKind kind, long tag,
        ReadOnlySpan<Digest> blocks) =>
        Failure is null && _client.TryInvoke(operation, kind, tag, blocks);

    /// <summary>Bulk operations are hashed in parallel, while the loop serves other calls.</summary>
    protected override Task<Digest[]>? BeginHashing(ReadOnlyMemory<byte> operation) =>
        BulkLimits.IsBulk(operation.Length) && _config.Mode != ClusterMode.NoRep
            ? BlockHashing.Start(_loop, operation, TaskScheduler.Default) : null;

    /// <summary>
    /// Stops sending, because another machine uses this client's key. With new session keys, the two would take the
    /// session from each other endlessly.
    /// </summary>
    private void OnSuperseded(ulong counter)
    {
        Failure = KeyWatch.Explain(_client.Id, _client.KeyCounter, counter);
        GiveUp();
        Supersessions.Post(counter);
    }
}
