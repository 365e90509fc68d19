using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore.Hosting;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>
/// A mount without a lease, on an event loop that the test runs on its own thread. Its time is virtual: it moves only
/// when the test moves it, or waits for something that nothing but a timer can bring about.
/// </summary>
internal sealed class LoopMount : IDisposable
{
    public static readonly Caller Root = new(0, 0);

    private readonly PriorityQueue<Action, (long Micros, int Order)> _due = new();
    private readonly bool _ownsDrive;
    private int _order;

    /// <param name="drive">Null: it has one of its own.</param>
    public LoopMount(bool strict = false, int slots = 64, long attributeMicros = 1_000_000, long timeoutMicros = 0,
        TestDrive? drive = null, int client = 0, long nowMicros = 1, long? maxDataBytes = null,
        int maxInodes = 1 << 17, ClientKey? key = null)
    {
        (Drive, _ownsDrive) = (drive ?? new TestDrive(TestDrive.SmallBytes), drive is null);
        Client = Drive[client];
        NowMicros = nowMicros;
        Invoker = new TestInvoker(Loop, Client, slots, turns: 2, timeoutMicros, () => NowMicros, After);
        MountStackOptions options = new(attributeMicros, strict, Root)
        {
            MaxInodes = maxInodes,
            Key = key,
            MaxDataBytes = maxDataBytes,
            RoundTripMicros = () => RoundTripMicros,
            HasDelegation = () => HasDelegation,
        };
        Stack = new MountStack(Invoker, options, () => NowMicros,
            (time, action) =>
            {
                Timers.Add((time, action));
                After(time, action);
            }, new TestLog().Add);
    }

    public EventLoop Loop { get; } = new();

    /// <summary>Setting it runs no timer.</summary>
    public long NowMicros { get; set; }

    /// <summary>For a loop that runs beside the test, and so cannot tell when only a timer is awaited.</summary>
    public bool HasRealTimers { get; init; }

    /// <summary>The timers that the mount has set, in that order.</summary>
    public List<(TimeSpan Time, Action Action)> Timers { get; } = [];

    public TestDrive Drive { get; }
    public DriveClient Client { get; }
    public TestInvoker Invoker { get; }
    public MountStack Stack { get; }
    public FileOperations Files => Stack.Files;

    public long RoundTripMicros { get; set; }

    /// <summary>Locks and heartbeats behave as under the delegation.</summary>
    public bool HasDelegation { get; set; }

    public void After(TimeSpan time, Action action)
    {
        if (HasRealTimers)
        {
            Loop.AddTimer(time, action);
            return;
        }
        _due.Enqueue(action, (NowMicros + (time.Ticks / TimeSpan.TicksPerMicrosecond), _order++));
    }

    /// <summary>Runs the loop until the call has its result.</summary>
    public T Wait<T>(ValueTask<T> pending) => Wait(pending.AsTask());

    public T Wait<T>(Task<T> task)
    {
        RunUntil(() => task.IsCompleted);
        return task.GetAwaiter().GetResult();
    }

    public void Wait(ValueTask pending)
    {
        Task task = pending.AsTask();
        RunUntil(() => task.IsCompleted);
        task.GetAwaiter().GetResult();
    }

    /// <summary>Runs the loop until a condition holds, for at most 20 s of the mount's time.</summary>
    public void RunUntil(Func<bool> condition)
    {
        for (long end = NowMicros + 20_000_000; !condition();)
        {
            if (Invoker.InTransit > 0)
            {
                Loop.RunOnce();
                continue;
            }
            Assert.True(_due.TryPeek(out _, out var next) && next.Micros <= end, "it never happens");
            NowMicros = Math.Max(NowMicros, next.Micros);
            _due.Dequeue()();
        }
    }

    /// <summary>Lets time pass, and then runs one turn of the loop and the timers that are due.</summary>
    public void Turn(long afterMicros = 0)
    {
        NowMicros += afterMicros;
        Loop.Post(() => { });
        Loop.RunOnce();
        while (_due.TryPeek(out _, out var next) && next.Micros <= NowMicros)
        {
            _due.Dequeue()();
        }
    }

    /// <summary>Runs the loop until no operation is in flight.</summary>
    public void Settle() => RunUntil(() => Invoker.Outstanding == 0);

    public OpenFile Create(string name, OpenMode mode = OpenMode.ReadWrite)
    {
        Outcome<OpenFile> outcome =
            Wait(Files.CreateAsync(Root, FileHandle.Root, System.Text.Encoding.UTF8.GetBytes(name), 0x1A4, mode));
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }

    public void Dispose()
    {
        Loop.Dispose();
        if (_ownsDrive)
        {
            Drive.Dispose();
        }
    }
}
