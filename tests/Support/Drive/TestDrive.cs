using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using ExecutionContext = BfsCore.ExecutionContext;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests;

/// <summary>
/// Stands in for a cluster: the real file service in this process, without the protocol, for three clients. Its time is
/// virtual, and a power failure undoes all operations since the last durable one.
/// </summary>
internal sealed class TestDrive : IDisposable
{
    /// <summary>Too little space for partial delegations, which the default size has.</summary>
    public const long SmallBytes = 60 << 20;

    private readonly long _sizeBytes;
    private readonly ClusterConfig _config;
    private readonly DriveClient[] _clients;
    private readonly List<(ExecutionContext Context, byte[] Operation)> _log = [];
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly TouchedParts _parts = new();
    private readonly Lock _lock = new();
    private PagedState _state = null!;
    private DriveService _service = null!;
    private int _connected;
    private int _durable;
    private long _clockOffsetNanos = 1_700_000_000_000_000_000;

    /// <param name="rootSquash">The first client may not act as root.</param>
    public TestDrive(long sizeBytes = 256 << 20, bool rootSquash = false)
    {
        RunContinuationsHere();
        _sizeBytes = sizeBytes;
        _clients = [.. Enumerable.Range(0, 3).Select(i => new DriveClient(this, new(Limits.FirstClientId + i)))];
        _config = new ClusterConfig
        {
            Replicas = [],
            Clients = [.. _clients.Select((c, i) => new ClientInfo(c.Id, $"{i}", default, rootSquash && i == 0, []))],
            // Only a cluster with an administrator takes snapshots. Nothing here verifies signatures.
            Administrators = Administrators.Single(new byte[65]),
        };
        Timers = new ManualTimers(() => ElapsedNanos);
        Replay();
    }

    public DriveClient this[int client] => _clients[client];

    /// <summary>The client under test, where there is only one.</summary>
    public DriveClient Own => _clients[0];

    public DriveClient Other => _clients[1];

    /// <summary>What the replicas have agreed on.</summary>
    public int Version { get; set; } = ProtocolVersion.Latest;

    /// <summary>The cluster's clients, which begin with the three; null until <see cref="SetClient"/>.</summary>
    public ClientInfo[]? Clients { get; private set; }

    /// <summary>What the hosts' disks can take.</summary>
    public long? SpaceLimit { get; set; }

    /// <summary>The time that each operation takes.</summary>
    public long StepNanos { get; init; } = 1000;

    /// <summary>For real programs, which compare the times of files with their own.</summary>
    public bool FollowsWallClock { get; init; }

    /// <summary>It keeps all ordered operations, to replay the durable ones.</summary>
    public bool CanLosePower { get; init; }

    public bool CarriesBulk { get; set; }

    /// <inheritdoc cref="ClusterConfig.DataFragments"/>
    public int DataFragments { get; set; }

    public IChunkTable Chunks => _service;

    public DriveService Service => _service;

    public StateRegion Region => _state.Window(0, _sizeBytes);

    /// <summary>A monotonic clock.</summary>
    public long ElapsedNanos { get; private set; } = 1;

    /// <summary>The replicas' date.</summary>
    public long ClockNanos => ElapsedNanos + _clockOffsetNanos;

    public ManualTimers Timers { get; }

    /// <summary>How many ordered operations it has kept, if it can lose power.</summary>
    public int Executed => _log.Count;

    /// <summary>A drive on which <see cref="Own"/> has begun its session, as a mount does.</summary>
    public static TestDrive Started(long stepNanos = 1000, bool rootSquash = false)
    {
        TestDrive drive = new(rootSquash: rootSquash) { StepNanos = stepNanos };
        drive.Own.Succeed(Ops.Of(FileOp.ReclaimOrphans, BitConverter.GetBytes((ushort)FileLimits.Rules)));
        return drive;
    }

    /// <summary>As on a relay's thread: continuations run where the operation completes.</summary>
    public static void RunContinuationsHere() => SynchronizationContext.SetSynchronizationContext(null);

    public void Dispose() => _state.Dispose();

    public long NowMicros() => ElapsedNanos / 1000;

    /// <summary>The next client that no mount uses yet. Its replies arrive when time passes.</summary>
    public DriveClient Connect()
    {
        _clients[_connected].RepliesLater = true;
        return _clients[_connected++];
    }

    /// <summary>Lets time pass without running the timers that become due.</summary>
    public void Skip(TimeSpan time)
    {
        lock (_lock)
        {
            ElapsedNanos += time.Ticks * TimeSpan.NanosecondsPerTick;
        }
    }

    public void Pass(TimeSpan time)
    {
        Skip(time);
        Timers.Run();
    }

    /// <summary>Lets time pass in small steps, so that timers run when they are due.</summary>
    public void Idle(double seconds)
    {
        for (int i = 0; i < seconds * 100; i++)
        {
            Pass(TimeSpan.FromMilliseconds(10));
        }
    }

    /// <summary>Lets time pass until a call has its result.</summary>
    public T Wait<T>(ValueTask<T> call)
    {
        for (int i = 0; !call.IsCompleted; i++)
        {
            Assert.True(i < 120_000, "the call never ends");
            Pass(TimeSpan.FromMilliseconds(1));
        }
        return call.Result;
    }

    public void MoveClock(TimeSpan by) => _clockOffsetNanos += by.Ticks * TimeSpan.NanosecondsPerTick;

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => _service.IsReadOnly(operation);

    /// <param name="from">Null for a signed command, or a step of background work.</param>
    /// <returns>The status, and then the body.</returns>
    public byte[] Execute(DriveClient? from, ReadOnlySpan<byte> operation, bool readOnly, bool durable = false)
    {
        lock (_lock)
        {
            long wallNanos = (DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick;
            ElapsedNanos = Math.Max(ElapsedNanos + StepNanos, FollowsWallClock ? wallNanos - _clockOffsetNanos : 0);
            ExecutionContext context = new(from?.Id ?? default, ClockNanos, readOnly)
            {
                Version = Version,
                ElapsedNanos = ElapsedNanos,
                Rights = from?.Rights,
                Clients = Clients,
                SpaceLimit = SpaceLimit,
                DataFragments = DataFragments,
            };
            _parts.Clear();
            _state.ReadOnlyGuard = readOnly;
            byte[] result = _result[.._service.Execute(context with { Parts = _parts }, operation, _result)];
            if (CanLosePower && !readOnly)
            {
                _log.Add((context, operation.ToArray()));
            }
            if (durable)
            {
                _durable = _log.Count;
            }
            if (_parts.IsAll || _parts.AnyChanged)
            {
                // All leases break first: a client that learns of it may execute more.
                DriveClient[] others = Array.FindAll(_clients, client => client != from);
                Array.ForEach(others, other => other.Invalidate(_parts.IsAll ? null : _parts));
                Array.ForEach(others, other => other.PostBreak());
            }
            return result;
        }
    }

    /// <summary>Finishes the work that the replicas do by themselves.</summary>
    public void DoChores()
    {
        while (_service.HasChores)
        {
            Execute(from: null, [], readOnly: false);
        }
    }

    /// <summary>Requests a snapshot past a mount's cache, after its queue, and waits until it is taken.</summary>
    /// <returns>Its id.</returns>
    public uint TakeSnapshot(string name, int client = 0)
    {
        Idle(0.02);
        uint id = BitConverter.ToUInt32(this[client].Succeed(Ops.Of(FileOp.CreateSnapshot, Ops.Name(name))));
        while (SnapshotList.Read(new WireReader(this[client].Succeed(Ops.Of(FileOp.GetSnapshots, [0, 0]))))
            .Snapshots.Any(snapshot => snapshot.Flags.HasFlag(SnapshotFlags.Pending)))
        {
            Execute(from: null, [], readOnly: false);
            Pass(TimeSpan.FromMilliseconds(1));
        }
        return id;
    }

    public void DeleteSnapshot(uint id)
    {
        Execute(from: null, new DriveCommand([id]).Encode(), readOnly: false);
        DoChores();
    }

    public void Evict(int client) => Execute(from: null, new EvictCommand(this[client].Id).Encode(), readOnly: false);

    /// <summary>Gives a place to a key, which revokes its last holder. As in a cluster, all leases end.</summary>
    /// <param name="publicKey">Null leaves the place vacant.</param>
    public void SetClient(int place, byte[]? publicKey)
    {
        IReadOnlyList<ClientInfo> before = Clients ?? _config.Clients;
        ClientInfo[] after = [.. Enumerable.Range(0, Math.Max(before.Count, place + 1))
            .Select(i => before.ElementAtOrDefault(i)
                ?? new(new(Limits.FirstClientId + i), $"{i}", default, false, []))];
        after[place] = after[place] with { PublicKey = publicKey };
        Clients = after;
        Array.ForEach(_clients, client => client.BreakLease());
    }

    /// <summary>Continues with another state, like a cluster that is founded on it. No mount may run.</summary>
    public void Load(StateRegion state)
    {
        Assert.False(CanLosePower);
        _state.ReadOnlyGuard = false;
        StateRegion own = Region;
        for (long at = 0; at < _sizeBytes; at += PagedState.PageBytes)
        {
            if (!state.Read(at, PagedState.PageBytes).SequenceEqual(own.Read(at, PagedState.PageBytes)))
            {
                own.SetPage(at, state.Read(at, PagedState.PageBytes));
            }
        }
        _service = new DriveService(_config);
        _service.Open(own);
        Array.ForEach(_clients, client => client.Invalidate(parts: null));
    }

    /// <summary>As with "durability: memory", or more than f liars: durable operations are undone too.</summary>
    /// <param name="executed">An earlier value of <see cref="Executed"/>.</param>
    public void LoseAllAfter(int executed)
    {
        _durable = executed;
        LosePower();
    }

    /// <summary>The replicas are back a second later, and no lease holds.</summary>
    public void LosePower()
    {
        Assert.True(CanLosePower);
        Array.ForEach(_clients, client => client.Invalidate(parts: null));
        _log.RemoveRange(_durable, _log.Count - _durable);
        _state.Dispose();
        Replay();
        Skip(TimeSpan.FromSeconds(1));
    }

    public FileAttributes AttributesOf(FileHandle file) =>
        new WireReader(Other.Succeed(Ops.GetAttr(file))).Attributes();

    /// <summary>The file of this name in the root.</summary>
    public FileHandle Find(string name) => Other.HandleFrom(Ops.Lookup(FileHandle.Root, name));

    public byte[] DataOf(FileHandle file)
    {
        byte[] data = new byte[AttributesOf(file).SizeBytes];
        for (int at = 0; at < data.Length; at += FileLimits.MaxTransferBytes)
        {
            Other.Succeed(Ops.Read(file, (ulong)at, FileLimits.MaxTransferBytes)).CopyTo(data, at);
        }
        return data;
    }

    /// <summary>Another client replaces a file's data.</summary>
    public void ChangeElsewhere(FileHandle file, byte[] data)
    {
        Other.Succeed(Ops.SetAttr(file, SetAttrMask.Size));
        for (int at = 0; at < data.Length; at += FileLimits.MaxTransferBytes)
        {
            int end = Math.Min(at + FileLimits.MaxTransferBytes, data.Length);
            Other.Succeed(Ops.Write(file, (ulong)at, data[at..end]));
        }
    }

    private void Replay()
    {
        _state = new PagedState(_sizeBytes);
        _service = new DriveService(_config);
        _service.Open(_state.Window(0, _sizeBytes));
        _log.ForEach(entry => _service.Execute(entry.Context, entry.Operation, _result));
    }
}
