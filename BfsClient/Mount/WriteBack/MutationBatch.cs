using System.Buffers.Binary;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Receives the outcome of a queued mutation that was not predicted, and whose caller waits.</summary>
internal sealed class AwaitedMutation
{
    public Errno Status { get; set; }
    public bool IsLeased { get; set; }
}

/// <summary>A predicted mutation whose real result differs from the prediction, or is not leased.</summary>
/// <param name="Created">The reserved inode that it was to use.</param>
/// <param name="IsAsPredicted">Only the lease is missing.</param>
/// <param name="Orphan">The file that it has made an orphan, if that was not predicted; else zero.</param>
internal readonly record struct Mismatch(Mutation Mutation, FileHandle Created, Errno Status, bool IsAsPredicted,
    FileHandle Orphan);

/// <summary>Mutations that are sent in one operation, with their predicted results.</summary>
/// <param name="head">The operation's header.</param>
internal sealed class MutationBatch(byte[] head)
{
    /// <summary>Each mutation's time, reserved inode and length.</summary>
    private const int HeadBytes = sizeof(long) + FileHandle.SizeBytes + sizeof(uint);

    private readonly int _start = head.Length + sizeof(ulong);
    private readonly byte[] _operation = [.. head, .. new byte[Limits.MaxOperationBytes - head.Length]];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];

    // Those without a result.
    private readonly List<Entry> _mutations = [];
    private int _operationBytes = head.Length + sizeof(ulong);

    /// <summary>Grows each time the batch is reused.</summary>
    public long Generation { get; private set; }

    /// <summary>It no longer waits to coalesce.</summary>
    public bool IsDue { get; set; }

    /// <summary>Its delay has expired, so it does not wait for a group commit either.</summary>
    public bool IsLate { get; set; }

    /// <summary>It waits for more fsyncs to join its group commit.</summary>
    public bool WaitsForGroup { get; set; }

    public bool IsFull => Count == FileLimits.MaxChanges;

    public int Count { get; private set; }

    /// <summary>How many of its mutations have no result yet. A late batch is settled in parts.</summary>
    public int Unsettled => _mutations.Count;

    public long First { get; private set; }

    public long Last { get; private set; }

    /// <summary>Its result comes when it and all before it are durable.</summary>
    public bool IsDurable { get; set; }

    /// <summary>Flushes and syncs that wait for its result.</summary>
    public List<Signal> Waiters { get; } = [];

    /// <summary>How many earlier batches have handed their syncs on to this one.</summary>
    public int HandOffs { get; private set; }

    /// <summary>Null while it is queued or in flight.</summary>
    public InvokeResult? Result { get; set; }

    /// <summary>How often it was out of turn.</summary>
    public int Retries { get; set; }

    /// <summary>It was last sent while an earlier batch was unsettled.</summary>
    public bool MayOvertake { get; set; }

    public bool IsInFlight { get; set; }

    /// <summary>
    /// How many mutations of this delegation precede these; <see cref="FileLimits.AnyTurn"/> if that does not matter.
    /// </summary>
    public ulong Before
    {
        set => new WireWriter(_operation.AsSpan(head.Length)).U64(value);
    }

    /// <summary>The operation with the first so many unsettled mutations.</summary>
    public ReadOnlyMemory<byte> OperationOf(int count) => _operation.AsMemory(0, _start + BytesOf(count));

    /// <summary>Receives the result's body.</summary>
    public Memory<byte> Body => _body;

    /// <param name="number">Later mutations have higher ones.</param>
    /// <param name="created">The reserved inode that it uses; zero if none.</param>
    /// <param name="awaited">Receives the outcome if it was not predicted.</param>
    /// <returns>Whether it fits.</returns>
    public bool TryAdd(long number, long timeNanos, FileHandle created, Mutation mutation, AwaitedMutation? awaited)
    {
        int room = (Count == 0 ? _operation.Length : FileLimits.MaxTransferBytes) - _operationBytes;
        if (IsFull || HeadBytes + mutation.EncodedBytes > room)
        {
            return false;
        }
        (First, Last) = (Count == 0 ? number : First, number);
        WireWriter writer = new WireWriter(_operation).Truncated(_operationBytes);
        writer.I64(timeNanos);
        writer.Handle(created);
        Span<byte> length = writer.Reserve(sizeof(uint));
        int start = writer.Length;
        mutation.Write(ref writer);
        BinaryPrimitives.WriteInt32LittleEndian(length, writer.Length - start);
        _mutations.Add(new Entry(mutation, created, awaited, writer.Length - _operationBytes));
        _operationBytes = writer.Length;
        Count++;
        return true;
    }

    /// <summary>Takes over the syncs of the previous batch, which was not sent yet.</summary>
    public void TakeOverWaiters(MutationBatch before)
    {
        Waiters.AddRange(before.Waiters);
        before.Waiters.Clear();
        (IsDurable, IsDue, HandOffs, before.IsDurable) = (true, true, before.HandOffs + 1, false);
    }

    public bool HasBlocked(LossGuard guard) => _mutations.Exists(entry => guard.Blocks(entry.Mutation));

    /// <summary>Settles the leading mutations that must not be sent.</summary>
    public void CancelBlocked(LossGuard guard, EventQueue<Mismatch> mismatches)
    {
        while (_mutations is [Entry first, ..] && guard.Blocks(first.Mutation))
        {
            Settle(new InvokeResult(Errno.ECANCELED, 0), count: 1, guard, mismatches);
        }
    }

    /// <summary>How many may be sent late together: a destructive mutation needs all earlier results.</summary>
    public int CountNextPart(LossGuard guard)
    {
        int end = _mutations.FindIndex(1, entry => entry.Mutation.IsDestructive || guard.Blocks(entry.Mutation));
        return end < 0 ? _mutations.Count : end;
    }

    /// <summary>Whether the first so many unsettled mutations are all removals.</summary>
    public bool OnlyRemoves(int count) => _mutations.Take(count).All(entry => entry.Mutation is RemoveMutation);

    /// <summary>Whether <see cref="Settle"/> would make the mount read-only.</summary>
    public bool WouldStop(InvokeResult result, int count, LossGuard guard)
    {
        WireReader reader = new(_body.AsSpan(0, result.BodyBytes));
        _ = reader.U64();
        for (int i = 0; i < count; i++)
        {
            (Errno status, _) = ReadResult(_mutations[i], result.Status, ref reader);
            if (_mutations[i] is { Awaited: null, Mutation: var mutation } && LostMutation.IsLoss(mutation, status)
                && guard.WouldStop(mutation))
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>Compares the results with the predictions, and posts those that differ or are not leased.</summary>
    /// <param name="count">The result is that of the first so many unsettled mutations.</param>
    /// <returns>The drive's free blocks; null if the result lacks them.</returns>
    public ulong? Settle(InvokeResult result, int count, LossGuard guard, EventQueue<Mismatch> mismatches)
    {
        WireReader reader = new(_body.AsSpan(0, result.BodyBytes));
        ulong available = reader.U64();
        for (int i = 0; i < count; i++)
        {
            (Mutation mutation, FileHandle created, AwaitedMutation? awaited, _) = _mutations[i];
            (Errno status, MutationResult actual) = ReadResult(_mutations[i], result.Status, ref reader);
            if (awaited is not null)
            {
                mutation.Result = actual;
                (awaited.Status, awaited.IsLeased) = (status, result.IsLeased);
                continue;
            }
            bool isSame = status == Errno.Ok && actual.IsSameAs(mutation.Result);
            if (LostMutation.IsLoss(mutation, status))
            {
                guard.NoteLoss(mutation);
            }
            if (!isSame || !result.IsLeased)
            {
                FileHandle orphan = actual.Orphan == mutation.Result.Orphan ? default : actual.Orphan;
                mismatches.Post(new Mismatch(mutation, created, status, isSame, orphan));
            }
        }
        RemoveFirst(count);
        return result.Status == Errno.Ok && reader.Ok ? available : null;
    }

    public void Clear()
    {
        Generation++;
        (IsDue, IsLate, IsDurable, IsInFlight, Retries, Result) = (false, false, false, false, 0, null);
        (WaitsForGroup, HandOffs, Count) = (false, 0, 0);
        Waiters.Clear();
        _mutations.Clear();
        _operationBytes = _start;
    }

    private static (Errno Status, MutationResult Actual) ReadResult(Entry entry, Errno ofBatch, ref WireReader reader)
    {
        Errno status = ofBatch != Errno.Ok ? ofBatch : (Errno)reader.I32();
        WireReader body = new(reader.Name());
        if (status != Errno.Ok)
        {
            return (status, default);
        }
        var actual = MutationResult.Read(entry.Mutation.Op, ref body);
        // A file found in the place of one created here is another file. Otherwise only times may differ.
        bool isAnotherFile = entry.Awaited is null && actual.Existed;
        return (reader.Ok && body.Ok && !isAnotherFile ? Errno.Ok : Errno.EIO, actual);
    }

    private int BytesOf(int count)
    {
        int bytes = 0;
        for (int i = 0; i < count; i++)
        {
            bytes += _mutations[i].Bytes;
        }
        return bytes;
    }

    private void RemoveFirst(int count)
    {
        int bytes = BytesOf(count);
        _operation.AsSpan((_start + bytes).._operationBytes).CopyTo(_operation.AsSpan(_start));
        _operationBytes -= bytes;
        _mutations.RemoveRange(0, count);
    }

    /// <param name="Bytes">Its share of the operation.</param>
    private readonly record struct Entry(Mutation Mutation, FileHandle Created, AwaitedMutation? Awaited, int Bytes);
}
