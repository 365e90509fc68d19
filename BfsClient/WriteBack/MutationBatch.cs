using System.Buffers.Binary;
using BfsClient.Async;
using BfsClient.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>What became of a change whose result was not foreseen: who made it waits.</summary>
internal sealed class AwaitedMutation
{
    public Errno Status { get; set; }
    public bool IsLeased { get; set; }
}

/// <summary>A predicted mutation whose real result differs from the prediction, or is not leased.</summary>
/// <param name="Created">The reserved inode that it was to use.</param>
/// <param name="IsAsPredicted">Only the lease is missing.</param>
internal readonly record struct Mismatch(Mutation Mutation, FileHandle Created, Errno Status, bool IsAsPredicted);

/// <summary>Changes that go to the replicas in one operation, with the results that were foreseen.</summary>
/// <param name="head">What the operation begins with.</param>
internal sealed class MutationBatch(byte[] head)
{
    /// <summary>Time, inode and length of each operation, bytes.</summary>
    private const int HeadBytes = sizeof(long) + FileHandle.SizeBytes + sizeof(uint);

    private readonly int _start = head.Length + sizeof(ulong);
    private readonly byte[] _operation = [.. head, .. new byte[Limits.MaxOperationBytes - head.Length]];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private readonly List<(Mutation Change, FileHandle Made, AwaitedMutation? Awaited)> _mutations = [];
    private int _operationBytes = head.Length + sizeof(ulong);

    /// <summary>Another one when it is used again.</summary>
    public long Generation { get; private set; }

    /// <summary>It waits for no others.</summary>
    public bool IsDue { get; set; }

    /// <summary>Nor for anything else: it has waited for so long.</summary>
    public bool IsLate { get; set; }

    /// <summary>It waits for others that may want the disks too.</summary>
    public bool WaitsForGroup { get; set; }

    public bool IsFull => _mutations.Count == FileLimits.MaxChanges;

    public int Count => _mutations.Count;

    /// <summary>The number of its first change.</summary>
    public long First { get; private set; }

    /// <summary>The number of its last change.</summary>
    public long Last { get; private set; }

    /// <summary>Its result comes when the disks have it, and all before it.</summary>
    public bool IsDurable { get; set; }

    /// <summary>Who waits for its result.</summary>
    public List<Signal> Waiters { get; } = [];

    /// <summary>How many batches before it have left it to this one to ask for the disks.</summary>
    public int HandOffs { get; private set; }

    /// <summary>What came back; null while it is under way, or waits.</summary>
    public InvokeResult? Result { get; set; }

    /// <summary>How often it reached the replicas before what has to come first.</summary>
    public int Retries { get; set; }

    /// <summary>It was sent.</summary>
    public bool IsInFlight { get; set; }

    /// <summary>
    /// How many changes of this delegation come before these; <see cref="FileLimits.AnyTurn"/> if that does not matter.
    /// </summary>
    public ulong Before
    {
        set => new WireWriter(_operation.AsSpan(head.Length)).U64(value);
    }

    public ReadOnlyMemory<byte> Operation => _operation.AsMemory(0, _operationBytes);

    /// <summary>Where the result's body goes.</summary>
    public Memory<byte> Body => _body;

    /// <param name="number">Later changes have higher ones.</param>
    /// <param name="created">The inode that it makes something of; zero if none.</param>
    /// <param name="awaited">Told what became of it if that was not foreseen.</param>
    /// <returns>Whether there was room for it.</returns>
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
        _operationBytes = writer.Length;
        _mutations.Add((mutation, created, awaited));
        return true;
    }

    /// <summary>It asks for the disks in place of the one before, which was not sent yet.</summary>
    public void TakeOverWaiters(MutationBatch before)
    {
        Waiters.AddRange(before.Waiters);
        before.Waiters.Clear();
        (IsDurable, IsDue, HandOffs, before.IsDurable) = (true, true, before.HandOffs + 1, false);
    }

    /// <summary>Tells of what is not as it was foreseen, or may not be kept.</summary>
    /// <returns>Free blocks of the drive; null if the result does not tell.</returns>
    public ulong? Settle(EventQueue<Mismatch> mismatches)
    {
        InvokeResult result = Result!.Value;
        WireReader reader = new(_body.AsSpan(0, result.BodyBytes));
        ulong available = reader.U64();
        foreach ((Mutation mutation, FileHandle created, AwaitedMutation? awaited) in _mutations)
        {
            Errno status = result.Status != Errno.Ok ? result.Status : (Errno)reader.I32();
            WireReader body = new(reader.Name());
            MutationResult actual = status == Errno.Ok ? MutationResult.Read(mutation.Op, ref body) : default;
            status = status == Errno.Ok && !(reader.Ok && body.Ok) ? Errno.EIO : status;
            if (awaited is not null)
            {
                mutation.Result = actual;
                (awaited.Status, awaited.IsLeased) = (status, result.IsLeased);
                continue;
            }
            bool isSame = status == Errno.Ok && actual.IsSameAs(mutation.Result);
            // What was found in the place of a file that was made here is another one. Else other times may be all.
            status = status == Errno.Ok && actual.Existed ? Errno.EIO : status;
            if (!isSame || !result.IsLeased)
            {
                mismatches.Post(new Mismatch(mutation, created, status, isSame));
            }
        }
        return result.Status == Errno.Ok && reader.Ok ? available : null;
    }

    public void Clear()
    {
        Generation++;
        (IsDue, IsLate, IsDurable, IsInFlight, Retries, Result) = (false, false, false, false, 0, null);
        (WaitsForGroup, HandOffs) = (false, 0);
        Waiters.Clear();
        _mutations.Clear();
        _operationBytes = _start;
    }
}
