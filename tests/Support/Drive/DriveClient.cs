using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests;

/// <summary>
/// One client of a <see cref="TestDrive"/> with its lease: what it has executed, and hooks that delay, reorder or fail
/// its operations.
/// </summary>
internal sealed class DriveClient(TestDrive drive, ClientId id) : IRpcInvoker, ICacheLease
{
    private readonly List<Invocation> _held = [];
    private readonly Queue<(FileOp Op, Errno Error)> _failures = new();

    // The stamps of the last change of each part, and of the last break of the whole lease.
    private readonly Dictionary<uint, long> _changed = [];
    private long _allChanged;
    private long _stamp;

    public ClientId Id => id;

    /// <summary>In place of those that it began with.</summary>
    public ClientInfo? Rights { get; set; }

    /// <summary>New operations wait for the test: see <see cref="Advance"/> and <see cref="Reconnect"/>.</summary>
    public bool IsCutOff { get; set; }

    /// <summary>As on a full uplink: only operations with priority pass until <see cref="Reconnect"/>.</summary>
    public bool IsCongested { get; set; }

    /// <summary>Replies and breaks of the lease arrive when time passes next, and not at once.</summary>
    public bool RepliesLater { get; set; }

    /// <summary>How much longer the reply to a durable request takes, if replies arrive later.</summary>
    public TimeSpan DiskTime { get; set; }

    public bool HasLease { get; set; } = true;

    public bool AreResultsLeased { get; set; } = true;

    /// <summary>Called before each of its operations is executed.</summary>
    public Action? Executing { get; set; }

    /// <summary>Gets each operation of a mount.</summary>
    public Action<ReadOnlyMemory<byte>>? Sending { get; set; }

    /// <summary>The operations that were executed.</summary>
    public List<FileOp> Log { get; } = [];

    /// <summary>The operations that would have overtaken those that wait for a slot.</summary>
    public List<FileOp> Urgent { get; } = [];

    /// <summary>Each part of the writes that succeeded; an append with the offset that it got.</summary>
    public List<(ulong Offset, int Length, byte Flags)> Writes { get; } = [];

    /// <summary>The orphans that it has released.</summary>
    public List<FileHandle> Released { get; } = [];

    public EventQueue<long> Breaks { get; } = new();

    public int Outstanding => _held.Count;

    /// <summary>The next operation of this kind, after those of earlier calls, fails without being executed.</summary>
    public void FailNext(FileOp op, Errno error) => _failures.Enqueue((op, error));

    /// <summary>Executes an operation at once, past all that are held.</summary>
    /// <returns>The status, and then the body.</returns>
    public byte[] Execute(byte[] operation) => Execute(operation, drive.IsReadOnly(operation), durable: false);

    /// <returns>The body.</returns>
    public byte[] Succeed(byte[] operation)
    {
        byte[] result = Execute(operation);
        Assert.Equal(Errno.Ok, Ops.StatusOf(result));
        return result[sizeof(int)..];
    }

    /// <summary>The file that an operation creates or finds.</summary>
    public FileHandle HandleFrom(byte[] operation) =>
        new WireReader(Succeed(operation).AsSpan((FileOp)operation[0] == FileOp.Create ? 1 : 0)).Handle();

    public async ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        Sending?.Invoke(operation);
        if (drive.Version < 10 && (FileOp)operation.Span[0] == FileOp.SetKeyring)
        {
            // As a mount of 1.2.0 sent it, for tests that need a drive which that release has left.
            operation = operation[..^KeyringLayout.SignatureBytes];
        }
        bool durable = delivery.HasFlag(Delivery.Durable);
        Invocation invocation = new(() => Execute(operation.Span, readOnly, durable));
        if (IsCutOff || (IsCongested && !delivery.HasFlag(Delivery.Priority)))
        {
            _held.Add(invocation);
            await invocation.Released.WaitAsync();
        }
        if (delivery.HasFlag(Delivery.Priority))
        {
            Urgent.Add((FileOp)operation.Span[0]);
        }
        byte[] result = invocation.Result ?? invocation.Execute();
        if (RepliesLater)
        {
            await Signal.After(drive.Timers.After, durable ? DiskTime : TimeSpan.Zero);
        }
        result.AsSpan(sizeof(int)).CopyTo(body.Span);
        return new InvokeResult(Ops.StatusOf(result), result.Length - sizeof(int), AreResultsLeased);
    }

    public void CancelQueued(CallToken call)
    {
    }

    /// <summary>Executes one of the operations that are held, or lets its result arrive.</summary>
    public void Advance(SimRandom random)
    {
        int index = random.Below(_held.Count);
        if (_held[index].Result is null)
        {
            _held[index].Result = _held[index].Execute();
            return;
        }
        Release(index);
    }

    /// <summary>Executes the operations that are held in one order, and lets the results arrive in another.</summary>
    public void CompleteInAnyOrder(SimRandom random)
    {
        while (_held.Count > 0)
        {
            Advance(random);
        }
    }

    /// <summary>Executes one of the operations that are held, the first being 0, and sends its reply.</summary>
    public void Complete(int index) => Release(index);

    /// <summary>Executes the last operation that is held, and sends its reply.</summary>
    public void CompleteLast() => Release(_held.Count - 1);

    /// <summary>The operations that are held arrive, the last one first, and later ones are not held.</summary>
    public void Reconnect()
    {
        (IsCutOff, IsCongested) = (false, false);
        while (_held.Count > 0)
        {
            CompleteLast();
        }
    }

    /// <summary>Its mount has ended: the operations that are held never get a result.</summary>
    public void Abandon()
    {
        _held.Clear();
        IsCutOff = false;
    }

    public long TakeStamp() => _stamp;

    public bool Holds(uint part, long stamp) =>
        HasLease && stamp >= Math.Max(_allChanged, _changed.GetValueOrDefault(part % TouchedParts.Count));

    /// <summary>The lease has ended, and there is another one.</summary>
    public void BreakLease()
    {
        Invalidate(parts: null);
        PostBreak();
    }

    /// <param name="parts">What another client has touched; null: everything has changed.</param>
    public void Invalidate(TouchedParts? parts)
    {
        _stamp++;
        if (parts is null)
        {
            _allChanged = _stamp;
            return;
        }
        foreach (uint changed in parts.Touched.ToArray().Where(part => (part & 1) != 0))
        {
            _changed[changed >> 1] = _stamp;
        }
    }

    public void PostBreak()
    {
        if (RepliesLater)
        {
            drive.Timers.After(TimeSpan.Zero, () => Breaks.Post(_stamp));
            return;
        }
        Breaks.Post(_stamp);
    }

    private void Release(int index)
    {
        Invocation invocation = _held[index];
        _held.RemoveAt(index);
        invocation.Released.Set();
    }

    private byte[] Execute(ReadOnlySpan<byte> operation, bool readOnly, bool durable)
    {
        Executing?.Invoke();
        var op = (FileOp)operation[0];
        Log.Add(op);
        if (_failures.TryPeek(out (FileOp Op, Errno Error) failure) && failure.Op == op)
        {
            return BitConverter.GetBytes((int)_failures.Dequeue().Error);
        }
        byte[] result = drive.Execute(this, operation, readOnly, durable);
        if (op is FileOp.Write or FileOp.WriteParts or FileOp.ReleaseOrphan && Ops.StatusOf(result) == Errno.Ok)
        {
            WireReader arguments = new(operation);
            Credentials.Read(ref arguments, out FileOp code);
            arguments.Bytes(code == op ? 0 : sizeof(uint));
            Record(op, arguments, result);
        }
        return result;
    }

    private void Record(FileOp op, WireReader arguments, byte[] result)
    {
        FileHandle file = arguments.Handle();
        if (op == FileOp.ReleaseOrphan)
        {
            Released.Add(file);
        }
        else if (op == FileOp.Write)
        {
            ulong offset = arguments.U64();
            byte flags = WriteFlags.Read(ref arguments, takesMinSize: true, out _);
            int length = arguments.Remaining;
            ulong end = new WireReader(result.AsSpan(sizeof(int))).Attributes().SizeBytes;
            Writes.Add(((flags & 1) != 0 ? end - (ulong)length : offset, length, flags));
        }
        else
        {
            byte flags = WriteFlags.Read(ref arguments, takesMinSize: true, out _);
            for (int parts = arguments.U8(); parts > 0; parts--)
            {
                Writes.Add((arguments.U64(), arguments.U16(), flags));
            }
        }
    }

    private sealed class Invocation(Func<byte[]> execute)
    {
        public Func<byte[]> Execute => execute;
        public Latch Released { get; } = new();
        public byte[]? Result { get; set; }
    }
}
