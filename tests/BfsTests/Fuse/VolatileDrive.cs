using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using BfsReplica.Snfsd;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Fuse;

/// <summary>
/// The real file service for three mounts, with a clock that can be set and a power failure that undoes all operations
/// since the last durable one. As with a cluster, a mount learns of its loss from its next ordered operation.
/// </summary>
internal sealed class VolatileDrive : IDisposable
{
    private readonly long _sizeBytes;
    private readonly bool _isShared;
    private readonly List<(ExecutionContext Context, byte[] Operation)> _log = [];
    private readonly List<Connection> _connections = [];
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly ManualTimers _timers;
    private PagedState _state = null!;
    private FileService _service = null!;
    private int _durable;
    private long _elapsedNanos = 1;
    private long _clockOffsetNanos = 1_700_000_000_000_000_000;

    /// <param name="isShared">
    /// It has space for partial delegations, and leases that break part by part. Otherwise any change breaks them all.
    /// </param>
    public VolatileDrive(bool isShared = false)
    {
        (_isShared, _sizeBytes) = (isShared, isShared ? 256 << 20 : 60 << 20);
        LeasingService.RunContinuationsHere();
        _timers = new ManualTimers(() => _elapsedNanos);
        Replay();
    }

    /// <summary>What the replicas have agreed on.</summary>
    public int Version { get; set; } = ProtocolVersion.Latest;

    /// <summary>A mount learns of its loss only from a durable reply, which is all that a client guarantees.</summary>
    public bool ReportsLossLate { get; set; }

    public bool CarriesBulk { get; set; }

    /// <summary>The lengths of the ordered operations that no power failure has undone.</summary>
    public IEnumerable<int> OperationBytes => _log.Select(entry => entry.Operation.Length);

    public long ClockNanos => _elapsedNanos + _clockOffsetNanos;

    /// <summary>How many operations a mount has had executed.</summary>
    public int OperationsOf(int mount) => _connections[mount].Operations;

    /// <summary>A mount's operations that would have overtaken those that wait for a slot.</summary>
    public List<FileOp> UrgentOf(int mount) => _connections[mount].Urgent;

    public void Dispose() => _state.Dispose();

    /// <summary>Put together as a relay does it.</summary>
    /// <param name="delegates">False: as with <c>-o sync</c>.</param>
    public MountStack Mount(bool delegates, TestLog log, string? snapshot = null)
    {
        Connection connection = new(this, new ClientId(Limits.FirstClientId + _connections.Count));
        _connections.Add(connection);
        MountStackOptions options = new(1_000_000, Strict: false, FileSystemFixture.Root)
        {
            Lease = connection,
            UsesDelegation = delegates,
            Rollbacks = connection.Rollbacks,
            Snapshot = snapshot,
            HasVersion8 = () => Version >= 8,
            CarriesBulk = () => CarriesBulk,
        };
        MountStack stack = new(connection, options, () => _elapsedNanos / 1000, _timers.After, log.Add);
        Assert.Equal(Errno.Ok, Wait(stack.StartAsync()));
        return stack;
    }

    /// <summary>Lets time pass until a call has its result.</summary>
    public T Wait<T>(ValueTask<T> call)
    {
        for (int i = 0; !call.IsCompleted; i++)
        {
            Assert.True(i < 60_000, "the call never ends");
            Pass(TimeSpan.FromMilliseconds(1));
        }
        return call.Result;
    }

    public void Pass(TimeSpan time)
    {
        _elapsedNanos += time.Ticks * TimeSpan.NanosecondsPerTick;
        _timers.Run();
    }

    public void FinishBackgroundWork()
    {
        while (_service.HasChores)
        {
            _log.Add((new ExecutionContext(default, ClockNanos, ReadOnly: false)
            {
                Version = Version,
                ElapsedNanos = _elapsedNanos,
            }, []));
            _service.Execute(_log[^1].Context, default, _result);
        }
        _connections.ForEach(connection => connection.Break(parts: null));
    }

    /// <summary>Requests a snapshot past a mount's cache, after its queue, and waits until it is taken.</summary>
    /// <returns>Its id.</returns>
    public uint TakeSnapshot(int mount, string name)
    {
        Idle(0.02);
        byte[] body = new byte[Limits.MaxResultBytes];
        Connection connection = _connections[mount];
        Assert.Equal(Errno.Ok, Wait(connection.InvokeAsync(SnapshotCalls.Create(name), readOnly: false, body)).Status);
        uint id = BitConverter.ToUInt32(body);
        while (Wait(connection.InvokeAsync(SnapshotCalls.List(), readOnly: true, body)) is var list
            && SnapshotCalls.AnyPending(body.AsSpan(0, list.BodyBytes)))
        {
            ExecuteUnrequested([]);
        }
        return id;
    }

    public void DeleteSnapshot(uint id)
    {
        ExecuteUnrequested(new DriveCommand([id]).Encode());
        while (_service.HasChores)
        {
            ExecuteUnrequested([]);
        }
    }

    public void Evict(int mount) => ExecuteUnrequested(new EvictCommand(_connections[mount].Id).Encode());

    public void MoveClock(TimeSpan by) => _clockOffsetNanos += by.Ticks * TimeSpan.NanosecondsPerTick;

    /// <summary>A mount's operations do not reach the replicas from now on.</summary>
    /// <param name="mount">In the order in which they were made.</param>
    public void CutOff(int mount) => _connections[mount].Delayed = [];

    /// <summary>They arrive, the last one first.</summary>
    public void Reconnect(int mount)
    {
        Stack<Signal> delayed = _connections[mount].Delayed!;
        _connections[mount].Delayed = null;
        while (delayed.TryPop(out Signal? operation))
        {
            operation.Set();
        }
    }

    /// <summary>Lets time pass in small steps, so that timers run when they are due.</summary>
    public void Idle(double seconds)
    {
        for (int i = 0; i < seconds * 100; i++)
        {
            Pass(TimeSpan.FromMilliseconds(10));
        }
    }

    /// <summary>The replicas are back a second later, and no lease holds.</summary>
    public void LosePower()
    {
        foreach (Connection connection in _connections)
        {
            connection.HasLost |= _log.Skip(_durable).Any(entry => entry.Context.Client == connection.Id);
        }
        _log.RemoveRange(_durable, _log.Count - _durable);
        _state.Dispose();
        Replay();
        _elapsedNanos += 1_000_000_000;
        _connections.ForEach(connection => connection.Break(parts: null));
    }

    /// <summary>A signed command, or a step of background work.</summary>
    private void ExecuteUnrequested(byte[] command) =>
        Execute(from: null, command, readOnly: false, [], durable: false);

    private void Replay()
    {
        _state = new PagedState(_sizeBytes);
        IEnumerable<ClientInfo> clients = Enumerable.Range(0, 3).Select(i =>
            new ClientInfo(new ClientId(Limits.FirstClientId + i), $"client {i}", default, RootSquash: false, []));
        _service = new FileService(SnapshotCalls.ConfigOf(clients));
        _service.Open(_state.Window(0, _sizeBytes));
        _log.ForEach(entry => _service.Execute(entry.Context, entry.Operation, _result));
    }

    private InvokeResult Execute(Connection? from, ReadOnlySpan<byte> operation, bool readOnly, Span<byte> body,
        bool durable)
    {
        _elapsedNanos += 1000;
        from?.Operations += 1;
        ExecutionContext context = new(from?.Id ?? default, ClockNanos, readOnly)
        {
            Version = Version,
            ElapsedNanos = _elapsedNanos,
        };
        TouchedParts parts = new();
        int length = Math.Max(sizeof(int), _service.Execute(context with { Parts = parts }, operation, _result));
        _result.AsSpan(sizeof(int), length - sizeof(int)).CopyTo(body);
        InvokeResult result = new((Errno)BitConverter.ToInt32(_result), length - sizeof(int), MayBeKept: true);
        if (!readOnly)
        {
            _log.Add((context, operation.ToArray()));
            _durable = durable ? _log.Count : _durable;
        }
        foreach (Connection other in _connections.Where(c => c != from && (parts.IsAll || parts.AnyChanged)))
        {
            other.Break(_isShared && !parts.IsAll ? parts : null);
            _timers.After(TimeSpan.Zero, () => other.Breaks.Post(other.Stamp));
        }
        return result;
    }

    /// <summary>Executes an operation at once, and gives the result when time passes next.</summary>
    private sealed class Connection(VolatileDrive drive, ClientId id) : IInvoker, ICacheLease
    {
        private readonly Dictionary<uint, long> _changed = [];
        private long _allChanged;

        public ClientId Id => id;

        public int Operations { get; set; }
        public List<FileOp> Urgent { get; } = [];
        public bool HasLost { get; set; }
        public Stack<Signal>? Delayed { get; set; }
        public long Stamp { get; private set; }
        public EventQueue<Unit> Rollbacks { get; } = new();
        public EventQueue<long> Breaks { get; } = new();
        public int Outstanding => 0;

        public long TakeStamp() => Stamp;

        public bool Holds(uint part, long stamp) =>
            stamp >= Math.Max(_allChanged, _changed.GetValueOrDefault(part % TouchedParts.Count));

        /// <param name="parts">Null: all.</param>
        public void Break(TouchedParts? parts)
        {
            Stamp++;
            _allChanged = parts is null ? Stamp : _allChanged;
            foreach (uint touched in parts?.Touched.ToArray().Where(part => (part & 1) != 0) ?? [])
            {
                _changed[touched >> 1] = Stamp;
            }
        }

        public void CancelQueued(CallToken call)
        {
        }

        public async ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly,
            Memory<byte> body, CallToken? call = null)
        {
            if (Delayed is not null)
            {
                Delayed.Push(Signal.Rent());
                await Delayed.Peek().Task;
            }
            if (call == CallToken.Priority)
            {
                Urgent.Add((FileOp)operation.Span[0]);
            }
            bool durable = call == CallToken.Durable || call == CallToken.Barrier;
            InvokeResult result = drive.Execute(this, operation.Span, readOnly, body.Span, durable);
            var arrived = Signal.Rent();
            drive._timers.After(TimeSpan.Zero, arrived.Set);
            await arrived.Task;
            if (HasLost && (drive.ReportsLossLate ? durable : !readOnly))
            {
                HasLost = false;
                Rollbacks.Post(default);
            }
            return result;
        }
    }
}
