using BfsClient.Mount.Vfs;
using BfsCore.FileProtocol;
using BfsCore.Hosting;

namespace BfsTests.Fuse;

/// <summary>A mount without a lease, on an event loop that the test runs on its own thread.</summary>
internal sealed class LoopMount : IDisposable
{
    public static readonly Caller Root = new(0, 0);

    private readonly bool _ownsDrive;

    /// <param name="drive">Null: it has one of its own.</param>
    public LoopMount(bool strict = false, int slots = 64, long attributeMicros = 1_000_000, long timeoutMicros = 0,
        TestDrive? drive = null, int client = 0, Func<long>? clock = null, bool timers = true,
        long? maxDataBytes = null, int maxInodes = 1 << 17)
    {
        (Drive, _ownsDrive) = (drive ?? new TestDrive(TestDrive.SmallBytes), drive is null);
        Client = Drive[client];
        Invoker = new TestInvoker(Loop, Client, slots, turns: 2, timeoutMicros, clock);
        clock ??= () => Loop.Now.MonotonicMicros;
        MountStackOptions options = new(attributeMicros, strict, Root)
        {
            MaxInodes = maxInodes,
            MaxDataBytes = maxDataBytes,
            RoundTripMicros = () => RoundTripMicros,
            HasDelegation = () => HasDelegation,
        };
        Stack = new MountStack(Invoker, options, clock,
            (time, action) =>
            {
                Timers.Add((time, action));
                if (timers)
                {
                    Loop.AddTimer(time, action);
                }
            }, new TestLog().Add);
    }

    public EventLoop Loop { get; } = new();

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

    /// <summary>Runs the loop until the call has its result.</summary>
    public T Wait<T>(ValueTask<T> pending) => Wait(pending.AsTask());

    public T Wait<T>(Task<T> task)
    {
        RunUntil(() => task.IsCompleted);
        return task.GetAwaiter().GetResult();
    }

    /// <summary>Runs the loop until a condition holds.</summary>
    public void RunUntil(Func<bool> condition)
    {
        while (!condition())
        {
            Loop.RunOnce();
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
