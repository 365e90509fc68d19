using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Messages;
using BfsDrive.Protocol;

namespace BfsTests;

/// <summary>
/// Has a client execute operations some turns of the loop after they were submitted, so that many are in flight.
/// While <see cref="Held"/>, the test decides what completes.
/// </summary>
internal sealed class TestInvoker(EventLoop loop, DriveClient client, int slots = 64, int turns = 2,
    long timeoutMicros = 0, Func<long>? clock = null, Action<TimeSpan, Action>? after = null)
    : SlotInvoker(clock ?? (() => loop.Now.MonotonicMicros), after ?? loop.AddTimer, timeoutMicros)
{
    private readonly EventLoop _loop = loop;
    private int _busy;

    public bool Held { get; set; }

    /// <summary>Submitting this operation throws, as a bug would.</summary>
    public FileOp? Throws { get; set; }

    /// <summary>Operations submitted and not executed, while held.</summary>
    public List<(byte[] Operation, long Tag)> Pending { get; } = [];

    /// <summary>Operations that the loop's next turns will execute.</summary>
    public int InTransit { get; private set; }

    public int MaxBusy { get; private set; }

    public List<(FileOp Op, bool ReadOnly)> Submitted { get; } = [];

    /// <summary>How many had been submitted with the last one that asked for the disks.</summary>
    public int Durable { get; private set; }

    /// <summary>Stands for the hashing of the operations that follow.</summary>
    public Task<Digest[]>? Hashing { get; set; }

    /// <summary>How many block digests came with each submitted operation.</summary>
    public List<int> BlockCounts { get; } = [];

    public void Flush() => SendQueued();

    protected override Task<Digest[]>? BeginHashing(ReadOnlyMemory<byte> operation) => Hashing;

    protected override bool TrySubmit(ReadOnlySpan<byte> operation, RequestKind kind, long tag,
        ReadOnlySpan<Digest> blocks)
    {
        BlockCounts.Add(blocks.Length);
        if ((FileOp)operation[0] == Throws)
        {
            throw new InvalidOperationException();
        }
        if (_busy == slots)
        {
            return false;
        }
        _busy++;
        MaxBusy = Math.Max(MaxBusy, _busy);
        Submitted.Add(((FileOp)operation[0], kind == RequestKind.ReadOnly));
        if (kind == RequestKind.Durable)
        {
            Durable = Submitted.Count;
        }
        byte[] copy = operation.ToArray();
        if (Held)
        {
            Pending.Add((copy, tag));
        }
        else
        {
            InTransit++;
            Later(copy, tag, turns);
        }
        return true;
    }

    /// <summary>Executes a held operation.</summary>
    public void Execute(int index) => Run(index)();

    /// <summary>Executes a held operation; its result is there when the action is called.</summary>
    public Action Run(int index)
    {
        (byte[] operation, long tag) = Pending[index];
        Pending.RemoveAt(index);
        byte[] result = client.Execute(operation);
        return () => Finish(tag, result);
    }

    /// <summary>Executes the two operations that are held.</summary>
    /// <param name="secondFirst">They are executed in the other order.</param>
    /// <param name="lateFirst">The one that is executed first has its result last.</param>
    public void ExecuteBoth(bool secondFirst, bool lateFirst)
    {
        Assert.Equal(2, Pending.Count);
        Action first = Run(secondFirst ? 1 : 0);
        Action second = Run(0);
        Held = false;
        (lateFirst ? second : first)();
        (lateFirst ? first : second)();
    }

    public void ExecuteAll()
    {
        while (Pending.Count > 0)
        {
            Execute(0);
        }
    }

    private void Later(byte[] operation, long tag, int turnsLeft)
    {
        if (turnsLeft == 0)
        {
            InTransit--;
            Finish(tag, client.Execute(operation));
        }
        else
        {
            _loop.Post(() => Later(operation, tag, turnsLeft - 1));
        }
    }

    private void Finish(long tag, byte[] result)
    {
        _busy--;
        Complete(tag, result);
    }
}
