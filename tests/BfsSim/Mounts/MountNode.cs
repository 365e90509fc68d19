using System.Runtime.InteropServices;
using System.Text;
using BfsClient;
using BfsClient.Fuse;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Client;
using BfsCore.Crypto;
using BfsCore.FileEncryption;
using BfsCore.FileProtocol;
using BfsCore.Hosting.Chunks;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Mounts;

/// <summary>
/// A machine with a mount: the model of its kernel, and the relay's session, cache and client as they are compiled.
/// </summary>
internal sealed class MountNode : SimNode
{
    private readonly PriorityQueue<Action, (long Micros, long Order)> _timers = new();
    private readonly EventQueue _events;
    private readonly NodePort _port;
    private readonly ChunkClient? _chunks;
    private readonly MountStack _stack;
    private readonly FuseSession _session;
    private long _timersAdded;
    private long _lastRequestMicros;
    private long _lastNamingMicros;
    private long _stoppedMicros = long.MinValue;
    private long _resumedMicros = long.MinValue;
    private bool _isSuspended;
    private Action<string>? _trace;

    public MountNode(int index, MountOptions options, ClusterConfig config, VirtualNetwork network, IKeyExchange keys,
        EventQueue events, KernelModel kernel, SimRandom random, CacheLimits caches, bool hasKey = false)
        : base(config.N + index, events, random, clockSkewMillis: 0)
    {
        (Index, Options, Kernel, _events) = (index, options, kernel, events);
        _port = new NodePort(network, this, config.N);
        Invoker = new SimInvoker(handler =>
            new BftClient(config.Clients[index].Id, config, _port, random.Fork(), keys, handler), NowMicros, After);
        _chunks = config.Data == DataLayout.Pages ? null : NewChunkClient(config, random.Fork());
        MountStackOptions files = MountStackOptions.For(options, new Caller(0, 0), Invoker) with
        {
            Host = $"host{index}",
            MaxInodes = caches.Inodes,
            Chunks = _chunks,
            HasVersion8 = () => !Invoker.IsOfEarlierRelease && Invoker.Client.HasVersion8,
        };
        if (hasKey)
        {
            KeySigner key = RecoveryKey.Generate(random).CreatePair();
            files = files with { Key = new(key.PublicKey, key), Entropy = random.Fork() };
            PublicKey = key.PublicKey;
        }
        _stack = new MountStack(Invoker, files, NowMicros, After, Log);
        EventPump.Drain(_stack.Conflicts, _ => LostMutations++);
        Invoker.Client.OperationsLost = () => throw new SimulationException($"{Name} reports a rollback");
        FuseSessionOptions session = new()
        {
            AttributeMicros = options.AttributeMillis * 1000,
            EntryMicros = options.EntryMillis * 1000,
            Strict = options.Strict,
            ReadaheadBytes = options.ReadaheadKib * 1024,
            PageBytes = Page.Bytes,
            MaxNodes = caches.KernelNodes,
            MaxDentries = caches.KernelNames,
        };
        _session = new FuseSession(_stack.Files, kernel, session, kernel.IsKilled,
            action => After(TimeSpan.FromSeconds(1), action))
        {
            InvalidatePages = InvalidatePagesAsync,
        };
        kernel.Connection.Readable = WakeUpSoon;
    }

    public int Index { get; }

    public byte[] PublicKey { get; } = [];

    public string Name => $"mount {Index}";

    public MountOptions Options { get; }

    public KernelModel Kernel { get; }

    public SimInvoker Invoker { get; }

    public Absences Absences { get; } = new();

    /// <summary>Changes that it has answered itself are all at the replicas.</summary>
    public bool IsDrained => !Invoker.MayHaveDelegation
        || (Invoker.Outstanding == 0 && NowMicros() - _lastRequestMicros > 150_000
            && (_chunks is null || _stack.DirtyBytes == 0));

    /// <summary>When a request last found it drained, by the simulation's clock.</summary>
    public long DrainedMicros { get; private set; }

    /// <summary>It has no unsent changes but those of files' content.</summary>
    public bool AreNamesDrained => IsDrained || _lastNamingMicros < DrainedMicros;

    /// <summary>Files and requests that the relay still has.</summary>
    public int Leftovers => _session.OpenFiles + _session.ActiveRequests + _stack.OpenInodes;

    protected override long NextDeadlineMicros => _isSuspended ? long.MaxValue
        : Math.Min(Invoker.Client.NextDeadlineMicros, _timers.TryPeek(out _, out var due) ? due.Micros : long.MaxValue);

    public long Mispredicted => _stack.Mutator.Mispredicted;

    public long LostMutations { get; private set; }

    /// <summary>Called when a lost change makes it read-only.</summary>
    public Action? Stopped { get; set; }

    /// <summary>While it is false, nobody resumes the mount.</summary>
    public bool IsAttended { get; set; } = true;

    /// <summary>Whether a lost change has kept it read-only at some time since then.</summary>
    public bool WasStoppedSince(long micros) => _resumedMicros >= micros;

    /// <summary>Whether it has become read-only since then.</summary>
    public bool HasStoppedSince(long micros) => _stoppedMicros >= micros;

    public void TraceTo(Action<string> trace)
    {
        _trace = line => trace($"{Name} {line}");
        Kernel.Connection.Trace = line => _trace($"kernel {line}");
        Invoker.Trace = line => _trace($"relay {line}");
    }

    public async Task MountAsync()
    {
        Invoker.Client.Start(Now);
        WakeUpSoon();
        Errno status = await _stack.StartAsync();
        SimulationException.Require(status == Errno.Ok, $"{Name} does not start: {status}");
        await Kernel.InitAsync();
    }

    /// <summary>As "bfs snapshot create" does through the relay.</summary>
    public async Task<Errno> TakeSnapshotAsync(string name)
    {
        Credentials root = new(0, 0, []);
        RawReply created = await InvokeAsync(
            [.. root.Encode(FileOp.CreateSnapshot), (byte)name.Length, 0, .. Encoding.ASCII.GetBytes(name)]);
        while (created.Status == Errno.Ok
            && SnapshotList.Read((await InvokeAsync([.. root.Encode(FileOp.GetSnapshots), 0, 0])).Reader).Snapshots
                .Single(snapshot => snapshot.Name == name).Flags.HasFlag(SnapshotFlags.Pending))
        {
            await Kernel.Scheduler.SleepAsync(5_000);
        }
        return created.Status;
    }

    /// <summary>As "bfs encryption" does: encrypts the drive's root, and grants it to the other mounts.</summary>
    public async Task EncryptDriveAsync(IEnumerable<MountNode> others)
    {
        Credentials root = new(0, 0, []);
        await EnterLoopAsync();
        Errno status = await _stack.Files.Keyrings.EnableAsync(root, FileHandle.Root, PublicKey, call: null);
        foreach (MountNode other in others.TakeWhile(_ => status == Errno.Ok))
        {
            status = await _stack.Files.Keyrings.GrantAsync(root, FileHandle.Root, other.PublicKey, call: null);
        }
        await Kernel.Scheduler.SleepAsync(1);
        SimulationException.Require(status == Errno.Ok, $"{Name} cannot encrypt the drive: {status}");
    }

    /// <summary>From now on the replicas may undo its operations.</summary>
    public void ExpectPowerFailure() => Invoker.Client.OperationsLost = Invoker.ReportRollback;

    /// <summary>As "bfs resume" does.</summary>
    public async Task AcceptLossesAsync()
    {
        await EnterLoopAsync();
        await Kernel.Scheduler.SleepAsync(1);
    }

    /// <summary>Programs, kernel and relay stand still. The relay's clock goes on, as CLOCK_BOOTTIME does.</summary>
    public void Suspend()
    {
        _isSuspended = true;
        Kernel.Scheduler.Suspend();
    }

    public void Resume()
    {
        _isSuspended = false;
        Kernel.Scheduler.Resume();
        WakeUpSoon();
    }

    protected override void Step(byte[] message, SourceAddress source)
    {
        if (!_isSuspended)
        {
            _port.HandlingBytes = message.Length;
            Invoker.Client.Tick(Now);
            if (_chunks?.TryReceive(message) != true)
            {
                Invoker.Receive(message, source);
            }
        }
    }

    protected override void Tick(Instant now)
    {
        if (_isSuspended)
        {
            return;
        }
        Invoker.Client.Tick(now);
        while (Kernel.Connection.Read() is { } request)
        {
            if (IsDrained)
            {
                DrainedMicros = _events.NowMicros;
            }
            _lastRequestMicros = now.MonotonicMicros;
            if (MemoryMarshal.Read<FuseInHeader>(request).Opcode is FuseOpcode.Create or FuseOpcode.Mkdir
                or FuseOpcode.Symlink or FuseOpcode.Link or FuseOpcode.Rename or FuseOpcode.Rename2
                or FuseOpcode.Unlink or FuseOpcode.Rmdir)
            {
                _lastNamingMicros = _events.NowMicros;
            }
            _session.Receive(request);
        }
        while (_timers.TryPeek(out _, out var due) && due.Micros <= now.MonotonicMicros)
        {
            _timers.Dequeue()();
        }
        Invoker.Flush();
        Invoker.Client.Tick(now);
    }

    private ChunkClient NewChunkClient(ClusterConfig config, SimRandom random)
    {
        SimChunkHost host = new(_events, _port, Later, (work, ended) => Later(random.Below(2_000), work + ended))
        {
            IsOnOneMachine = random.PerMille(500),
        };
        return new ChunkClient(Invoker.Client, config, host, random);

        void Later(long micros, Action action) => After(TimeSpan.FromMicroseconds(micros), action);
    }

    /// <summary>Runs in the relay's event loop, and completes outside it.</summary>
    private async Task<RawReply> InvokeAsync(byte[] operation)
    {
        await EnterLoopAsync();
        RawReply reply = await _stack.Snapshots.InvokeAsync(operation, new CallToken());
        await Kernel.Scheduler.SleepAsync(1);
        return reply;
    }

    private Task EnterLoopAsync()
    {
        TaskCompletionSource inLoop = new();
        After(TimeSpan.Zero, inLoop.SetResult);
        WakeUpSoon();
        return inLoop.Task;
    }

    /// <summary>Completes in the relay's event loop.</summary>
    private ValueTask InvalidatePagesAsync(FileHandle file, ulong leastSize)
    {
        var done = Signal.Rent();
        ValueTask task = done.Task;
        Kernel.Scheduler.Spawn(RunAsync());
        return task;

        async Task RunAsync()
        {
            await Kernel.InvalidatePagesAsync(file.Packed, (long)leastSize);
            After(TimeSpan.Zero, done.Set);
            WakeUpSoon();
        }
    }

    /// <summary>The relay survives its own exceptions, and only logs them.</summary>
    private void Log(string line)
    {
        _trace?.Invoke($"relay logs: {line}");
        if (line.Contains("is read-only now", StringComparison.Ordinal))
        {
            _stoppedMicros = _events.NowMicros;
            Stopped?.Invoke();
        }
        if (line.Contains("has resumed", StringComparison.Ordinal))
        {
            _resumedMicros = _events.NowMicros;
        }
        if (line.StartsWith("internal error", StringComparison.Ordinal))
        {
            // Not thrown here, where the relay might catch it.
            Kernel.Scheduler.Spawn(Task.FromException(new SimulationException($"{Name} logs an {line}")));
        }
    }

    private long NowMicros() => Now.MonotonicMicros;

    private void After(TimeSpan time, Action action) =>
        _timers.Enqueue(action, (NowMicros() + (time.Ticks / TimeSpan.TicksPerMicrosecond), _timersAdded++));
}
