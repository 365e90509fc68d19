using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks.Client;
using BfsSim.Chunks;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// A correct client that works in bursts and reports everything to the <see cref="PromiseChecker"/>. Its process may
/// restart; it keeps its key and the member changes that it has learned.
/// </summary>
internal sealed class LedgerClient : SimNode, IClientHandler
{
    private const int BurstPerMille = 700;
    private const int LongestBurstGapMicros = 2_000;
    private const int LongestJobMicros = 1_000;

    private readonly World _world;
    private readonly SimRandom _random;
    private readonly IWorkload _workload;
    private readonly SimKeyExchange _keys;
    private readonly List<MemberChange> _members = [];
    private readonly Dictionary<long, (Call Call, Action<byte[]> Completed)> _outstanding = [];
    private ClientRegistry _registry = ClientRegistry.Empty;
    private NodePort _port = null!;
    private BftClient? _client;

    public LedgerClient(int index, World world, SimRandom random, IWorkload workload)
        : base(world.Config.N + index, world.Events, random, world.Options.ClockSkewMillis)
    {
        (_world, _random, _workload) = (world, random.Fork(), workload);
        Id = world.Config.Clients[index].Id;
        IsMember = world.Config.Clients[index].Exists;
        PublicKey = IsMember ? world.Config.Clients[index].PublicKey.ToArray() : world.KeyOf(Id.Value);
        _keys = world.NewKeys();
        _keys.Replace(Id.Value, PublicKey);
    }

    public ClientId Id { get; }
    public byte[] PublicKey { get; private set; }

    /// <summary>It is a founding member, or the administrator has asked for it to be added.</summary>
    public bool IsMember { get; set; }

    /// <summary>It invokes nothing by itself.</summary>
    public bool IsPaused { get; set; }

    /// <summary>Null before its start.</summary>
    public BftClient? Engine => _client;

    /// <summary>Of its present process; null if the run has no chunks.</summary>
    public ChunkClient? Chunks { get; private set; }

    /// <summary>Its next process sends all fragments itself, and uses no relay.</summary>
    public bool IsOnOneMachine { get; set; }

    public bool IsIdle => _outstanding.Count == 0;

    /// <summary>Where its last operation took place; null if that was refused.</summary>
    public LedgerEntry? Last { get; private set; }

    /// <summary>Told of each operation that was acknowledged as durable.</summary>
    public Action? MadeDurable { get; set; }

    protected override long NextDeadlineMicros => _client?.NextDeadlineMicros ?? long.MaxValue;

    public void Start()
    {
        Restart();
        for (int lane = 0; lane < _world.Options.SlotsPerClient; lane++)
        {
            WorkLater();
        }
    }

    /// <summary>A new process, which knows nothing of the last one's operations.</summary>
    public void Restart()
    {
        _outstanding.Clear();
        (_workload as HolderWorkload)?.Restart();
        _world.Promises.Restarted(Id);
        ClusterConfig members = _world.Config.After(_members).With(_registry);
        _port = new NodePort(_world.Network, this, _world.Config.N, members);
        _client = new BftClient(Id, members, _port, _random.Fork(), _keys, this)
        {
            MaxOperationBytes = BulkLimits.MaxOperationBytes,
            MembersChanged = change =>
            {
                _world.Admin.CheckFollowed(Id, change);
                _members.Add(change);
            },
            OperationsLost = () =>
            {
                _world.Note($"{Id} is told of lost operations");
                _world.Promises.LossReported(Id);
            },
        };
        Chunks = _world.Chunks is null ? null : NewChunkClient(_client, members);
        _client.Start(Now);
        WakeUpSoon();
    }

    /// <summary>Another machine takes over the place, with the members that include it.</summary>
    public void PassTo(ClusterConfig members)
    {
        _keys.Replace(Id.Value, PublicKey = members.FindClient(Id)!.PublicKey.ToArray());
        foreach (ReplicaInfo successor in MemberChain.Replaced(_world.Config.After(_members), members))
        {
            _keys.Replace(successor.Id.Value, successor.PublicKey);
        }
        _registry = members.Registry;
        _members.Clear();
        _members.AddRange(members.Changes);
        _world.Promises.PassedOn(Id);
        Restart();
    }

    /// <summary>An operation from whose result the workload learns.</summary>
    public bool TryInvoke(byte[] operation) =>
        TryInvoke(operation, RequestKind.Ordered, result => _workload.Completed(operation, result));

    /// <summary>Invokes the workload's next operation, if a slot is free.</summary>
    /// <param name="kind">Null: at random.</param>
    public void Invoke(RequestKind? kind = null)
    {
        if (_client!.FreeSlots == 0)
        {
            return;
        }
        (byte[] operation, bool readOnly) = _workload.Next();
        if (readOnly)
        {
            kind ??= RequestKind.ReadOnly;
        }
        kind ??= _random.PerMille(_world.Options.DurablePerMille) ? RequestKind.Durable : RequestKind.Ordered;
        TryInvoke(operation, kind.Value, result => _workload.Completed(operation, result));
    }

    /// <returns>Whether a slot was free.</returns>
    public bool TryInvoke(byte[] operation, RequestKind kind, Action<byte[]> completed)
    {
        if (_client!.FreeSlots == 0)
        {
            return false;
        }
        Call call = _world.Promises.Invoke(Id, operation, kind);
        _world.Note($"{call} is invoked: {kind}");
        _outstanding.Add(call.Number, (call, completed));
        Tick(Now);
        if (_world.Options.Leases)
        {
            _client.Lease.Use(Now.MonotonicMicros);
        }
        _client.TryInvoke(LedgerService.Wrap(operation, call.Number), kind, call.Number);
        WakeUpSoon();
        return true;
    }

    protected override void Step(byte[] message, SourceAddress source)
    {
        _port.HandlingBytes = message.Length;
        if (Chunks?.TryReceive(message) != true)
        {
            _client?.Step(message, source);
        }
    }

    protected override void Tick(Instant now) => _client?.Tick(now);

    void IClientHandler.Completed(long tag, ReadOnlySpan<byte> result)
    {
        SimulationException.Require(_outstanding.Remove(tag, out var outstanding), $"result for an unknown tag {tag}");
        (Call call, Action<byte[]> completed) = outstanding;
        _world.Tally.Add(SimResult.OperationsName);
        Last = _world.Promises.Completed(call, result);
        _world.Note($"{call} completes: {Last?.ToString() ?? "refused"}");
        if (Last is null)
        {
            _world.Occurred.Add(Feature.RevokedClient);
            return;
        }
        completed(result[..^sizeof(ulong)].ToArray());
        if (!_world.Config.FindClient(Id)!.Exists)
        {
            _world.Occurred.Add(Feature.AddedClient);
        }
        if (_world.Promises.GenerationOf(Id, call.Number) > 0)
        {
            _world.Occurred.Add(Feature.ReusedPlace);
        }
        if (call.Kind == RequestKind.Durable && ReferenceEquals(Last, _world.Promises.Durable))
        {
            _world.Disks.Acknowledged(call, Last.Batches);
            MadeDurable?.Invoke();
        }
    }

    private ChunkClient NewChunkClient(BftClient process, ClusterConfig members)
    {
        var host = new SimChunkHost(_world.Events, _port, After, (work, ended) =>
            After(_random.Below(LongestJobMicros), work + ended))
        {
            IsOnOneMachine = IsOnOneMachine,
        };
        return new ChunkClient(process, members, host, _random.Fork());

        void After(long micros, Action action) => _world.Events.After(micros, () =>
        {
            if (_client == process)
            {
                action();
                WakeUpSoon();
            }
        });
    }

    private void WorkLater() => _world.Events.After(
        _random.Below(_random.PerMille(BurstPerMille) ? LongestBurstGapMicros : _world.Options.LongestThinkMicros),
        () =>
        {
            if (!_world.Network.Healed)
            {
                if (!IsPaused)
                {
                    Invoke();
                }
                WorkLater();
            }
        });
}
