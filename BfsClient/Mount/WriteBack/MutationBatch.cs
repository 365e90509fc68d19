using System.Buffers.Binary;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Mutations that are sent in one operation, with their predicted results.</summary>
/// <param name="self">The credentials of the batch; each mutation has its own.</param>
internal sealed class MutationBatch(Credentials self)
{
    private readonly int _start = CountedOperation.BatchHeadBytes(self);
    private readonly byte[] _operation = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];

    // Those that the replicas are not known to have executed.
    private readonly List<Entry> _mutations = [];
    private int _operationBytes = CountedOperation.BatchHeadBytes(self);

    // One bit for each mutation that was not predicted.
    private ulong _mayFail;

    /// <summary>Grows each time the batch is reused.</summary>
    public long Generation { get; private set; }

    /// <summary>It no longer waits to coalesce.</summary>
    public bool IsDue { get; set; }

    /// <summary>Its delay has expired, so it does not wait for a group commit either.</summary>
    public bool IsOverdue { get; set; }

    /// <summary>It waits for more fsyncs to join its group commit.</summary>
    public bool WaitsForGroup { get; set; }

    public bool IsFull => Count == FileLimits.MaxChanges;

    public int Count { get; private set; }

    public int Bytes { get; private set; }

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

    /// <summary>How often the replicas have refused it with EOUTOFTURN.</summary>
    public int Retries { get; set; }

    /// <summary>It was last sent while an earlier batch was unsettled.</summary>
    public bool MayOvertake { get; set; }

    public bool IsInFlight { get; set; }

    public ReadOnlyMemory<byte> Operation => _operation.AsMemory(0, _operationBytes);

    /// <summary>Receives the result's body.</summary>
    public Memory<byte> Body => _body;

    /// <param name="first">How many of this client's changes precede it.</param>
    public void Seal(uint first) => CountedOperation.WriteBatchHead(_operation, self, first, _mayFail);

    /// <returns>Whether it fits.</returns>
    public bool TryAdd(in QueuedMutation queued)
    {
        int room = (Count == 0 ? _operation.Length : FileLimits.MaxTransferBytes) - _operationBytes;
        if (IsFull || CountedOperation.ChangeHeadBytes + queued.Mutation.EncodedBytes > room)
        {
            return false;
        }
        if (Count == 0)
        {
            First = queued.Number;
        }
        Last = queued.Number;
        WireWriter writer = new WireWriter(_operation).Truncated(_operationBytes);
        writer.I64(queued.TimeNanos);
        writer.Handle(queued.Created);
        Span<byte> length = writer.Reserve(sizeof(uint));
        int start = writer.Length;
        queued.Mutation.Write(ref writer);
        BinaryPrimitives.WriteInt32LittleEndian(length, writer.Length - start);
        _mutations.Add(new Entry(queued, start..writer.Length));
        if (queued.Awaited is not null)
        {
            _mayFail |= 1UL << Count;
        }
        _operationBytes = writer.Length;
        Bytes = _operationBytes - _start;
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

    /// <summary>The changes that have not executed. Their bytes are valid until the batch is cleared.</summary>
    public IEnumerable<(EncodedChange Change, AwaitedMutation? Awaited)> Unexecuted => _mutations.Select(entry =>
        (entry.Queued.Encoded(entry.Queued.Awaited is null ? _operation.AsMemory(entry.At) : default),
            entry.Queued.Awaited));

    /// <summary>
    /// Moves the executed mutations to the kept ones, and posts those whose results are not as predicted. The replicas
    /// stop at a predicted mutation that fails, so that and the later ones stay in the batch.
    /// </summary>
    /// <param name="result">A successful one.</param>
    /// <param name="available">The drive's free blocks.</param>
    /// <returns>Whether all were executed.</returns>
    public bool Settle(InvokeResult result, KeptChanges kept, EventQueue<Mismatch> mismatches, out ulong available)
    {
        WireReader reader = new(_body.AsSpan(0, result.BodyBytes));
        available = reader.U64();
        byte[] copy = Operation.ToArray();
        int executed = 0;
        foreach ((QueuedMutation queued, Range at) in _mutations)
        {
            var status = (Errno)reader.I32();
            WireReader body = new(reader.Name());
            MutationResult actual = status == Errno.Ok ? MutationResult.Read(queued.Mutation.Op, ref body) : default;
            BfsAssert.That(reader.Ok && body.Ok);
            if (queued.Awaited is { } awaited)
            {
                queued.Mutation.Result = actual;
                awaited.Status = status;
                awaited.IsLeased = result.IsLeased;
            }
            else if (status != Errno.Ok)
            {
                break;
            }
            else if (!actual.IsSameAs(queued.Mutation.Result))
            {
                mismatches.Post(Mismatch.OtherResult);
            }
            else if (!result.IsLeased)
            {
                mismatches.Post(Mismatch.NoLease);
            }
            kept.Add(queued.Encoded(status == Errno.Ok && !actual.Existed ? copy.AsMemory(at) : default));
            executed++;
        }
        _mutations.RemoveRange(0, executed);
        return _mutations.Count == 0;
    }

    public void Clear()
    {
        Generation++;
        (IsDue, IsOverdue, IsDurable, IsInFlight, Retries, Result) = (false, false, false, false, 0, null);
        (WaitsForGroup, HandOffs, Count, Bytes) = (false, 0, 0, 0);
        Waiters.Clear();
        _mutations.Clear();
        _mayFail = 0;
        _operationBytes = _start;
    }

    /// <param name="At">Where its operation is in the batch's.</param>
    private readonly record struct Entry(QueuedMutation Queued, Range At);
}
