using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Client;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks.Client;
using BfsDrive.Protocol;
using BfsSim.Chunks;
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
    private long _suspendedMicros;
    private long _resumedMicros = long.MinValue;
    private bool _isSuspended;
    private Action<string>? _trace;

    public MountNode(int index, MountOptions options, ClusterConfig config, VirtualNetwork network, MountClient client,
        EventQueue events, KernelModel kernel, SimRandom random, CacheLimits caches)
        : base(config.N + index, events, random, clockSkewMillis: 0)
    {
        (Index, Options, Kernel, _events) = (index, options, kernel, events);
        Client = client;
        _port = new NodePort(network, this, config.N);
        Invoker = new SimInvoker(handler => new BftClient(config.Clients[index].Id, config, _port, random.Fork(),
            client.SessionKeys, handler), NowMicros, After);
        _chunks = config.Data == DataLayout.Pages ? null : NewChunkClient(config, random.Fork());
        MountStackOptions files = MountStackOptions.For(options, new Caller(0, 0), Invoker) with
        {
            Host = $"host{index}",
            MaxInodes = caches.Inodes,
            Chunks = _chunks,
            ChangeStore = client,
            Key = client.Key is { } key ? new(key.PublicKey, key) : null,
            Entropy = random.Fork(),
        };
        _stack = new MountStack(Invoker, files, NowMicros, After, Log);
        EventPump.Drain(_stack.Conflicts, conflict =>
        {
            Tally.Add($"conflicts: {conflict.Resolution} {conflict.Op}");
            Conflicts.Add(conflict);
            Reported?.Invoke(conflict);
        });
        FuseSessionOptions session = new()
        {
            AttributeMicros = options.AttributeMillis * 1000,
            EntryMicros = options.EntryMillis * 1000,
            Strict = options.Strict,
            ReadaheadBytes = options.ReadaheadKib * 1024,
            PageBytes = Page.Bytes,
            MaxNodes = caches.KernelNodes,
            MaxDentries = caches.KernelNames,
            WallNanos = () => HasRightDate ? Now.WallNanos : 0,
        };
        _session = new FuseSession(_stack.Files, kernel, session, kernel.IsKilled,
            action => After(TimeSpan.FromSeconds(1), action))
        {
            InvalidatePages = InvalidatePagesAsync,
        };
        kernel.Connection.Readable = WakeUpSoon;
    }

    public int Index { get; }

    public MountClient Client { get; }

    public string Name => $"mount {Index}";

    public MountOptions Options { get; }

    public KernelModel Kernel { get; }

    public SimInvoker Invoker { get; }

    public Absences Absences { get; } = new();

    public Tally Tally { get; } = new();

    /// <summary>The replicas have executed all changes that it has queued.</summary>
    public bool IsFlushed => _stack.Ordered.IsFlushed;

    /// <summary>These are durable too, and it has no buffered writes.</summary>
    public bool IsClean => _stack.Syncer.IsClean && !HasBufferedWrites;

    public bool HasBufferedWrites => _stack.DirtyBytes > 0;

    /// <summary>A power failure now could undo changes that the replicas have confirmed to it.</summary>
    public bool HasVolatileChanges => IsFlushed && !_stack.Syncer.IsClean;

    /// <summary>Readers of fresh files then bypass the pages, whose races the random programs are to meet.</summary>
    public bool HasRightDate { get; set; }

    /// <summary>All that it has reported.</summary>
    public List<Conflict> Conflicts { get; } = [];

    /// <summary>Told of each conflict.</summary>
    public Action<Conflict>? Reported { get; set; }

    /// <summary>Files and requests that the relay still has.</summary>
    public int Leftovers => _session.OpenFiles + _session.ActiveRequests + _stack.OpenInodes;

    protected override long NextDeadlineMicros => _isSuspended ? long.MaxValue
        : Math.Min(Invoker.Client.NextDeadlineMicros, _timers.TryPeek(out _, out var due) ? due.Micros : long.MaxValue);

    public long Mispredicted => _stack.Mutator.Mispredicted;

    public void TraceTo(Action<string> trace)
    {
        _trace = trace;
        Kernel.Connection.Trace = line => trace($"{Name} kernel {line}");
        Invoker.Trace = line => trace($"{Name} relay {line}");
    }

    /// <summary>Takes over the trace and the counts of the client's previous mount.</summary>
    public void Succeed(MountNode ended)
    {
        if (ended._trace is { } trace)
        {
            TraceTo(trace);
        }
        Tally.Add(ended.Summarise());
        Conflicts.AddRange(ended.Conflicts);
    }

    public Tally Summarise()
    {
        Tally all = new();
        Array.ForEach([Tally, Kernel.Connection.Tally, Invoker.Tally], all.Add);
        return all;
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
        Errno status = await _stack.Files.Keyrings.EnableAsync(root, FileHandle.Root, Client.Key!.PublicKey,
            call: null);
        foreach (MountNode other in others.TakeWhile(_ => status == Errno.Ok))
        {
            status = await _stack.Files.Keyrings.GrantAsync(root, FileHandle.Root, other.Client.Key!.PublicKey,
                call: null);
        }
        await Kernel.Scheduler.SleepAsync(1);
        SimulationException.Require(status == Errno.Ok, $"{Name} cannot encrypt the drive: {status}");
    }

    /// <summary>As the relay ends: it waits for the replicas for a while, and saves what they lack.</summary>
    public async Task UnmountAsync(long patienceMicros)
    {
        SimulationException.Require(!HasBufferedWrites, $"{Name} has buffered writes of closed files");
        await EnterLoopAsync();
        Task closing = CloseAsync();
        long end = _events.NowMicros + patienceMicros;
        do
        {
            await Kernel.Scheduler.SleepAsync(1_000);
        }
        while (!closing.IsCompleted && _events.NowMicros < end);
        Tally.Add("changes saved at an unmount", _stack.SaveUndelivered());
        Crash();

        async Task CloseAsync()
        {
            await _stack.CloseAsync();
            _ = await _stack.Files.WriteBackAsync();
        }
    }

    /// <summary>Programs, kernel and relay stand still. The relay's clock goes on, as CLOCK_BOOTTIME does.</summary>
    public void Suspend()
    {
        _isSuspended = true;
        _suspendedMicros = _events.NowMicros;
        Kernel.Scheduler.Suspend();
    }

    public void Resume()
    {
        _isSuspended = false;
        _resumedMicros = _events.NowMicros;
        Kernel.Scheduler.Resume();
        WakeUpSoon();
    }

    /// <summary>The kernel's clock stands still in a suspension, so a span that ends now may begin earlier.</summary>
    public long ByKernelClock(long sinceMicros) =>
        sinceMicros > _resumedMicros ? sinceMicros : sinceMicros - (_resumedMicros - _suspendedMicros);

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
        _trace?.Invoke($"{Name} relay logs: {line}");
        if (line.StartsWith("a power failure", StringComparison.Ordinal))
        {
            Tally.Add("replays after a power failure");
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
