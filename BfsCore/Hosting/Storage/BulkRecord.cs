using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Crypto;
using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// The records that <see cref="BulkLog"/> adds to the vote log, and that the engine never sees. The numbers are on
/// disk, and follow the engine's: never change them.
/// </summary>
internal enum BulkRecordKind : byte
{
    Stub = 128,
    Move = 129,
    Cut = 130,
}

/// <summary>
/// A batch's record without the blocks of one request, its <em>payload</em>:
///
///      0 kind u8, zero (3)   4 offset i32   8 serial i64   16 seq i64   24 slot i32   28 blocks i32
///     32 request (32)       64 content (32)               96 the rest of the record
/// </summary>
/// <param name="Serial">Identifies the payload in the log. A request that is staged again gets another one.</param>
/// <param name="Offset">Where in the rest the blocks belong.</param>
/// <param name="Slot">In the spool; <see cref="Spool.NoSlot"/> if the blocks have left it.</param>
/// <param name="Content">See <see cref="ContentOf"/>.</param>
internal readonly record struct BulkStub(
    long Serial, SeqNum Seq, int Offset, int Slot, int Blocks, Digest Request, Digest Content)
{
    public const int HeaderBytes = 96;

    public int PayloadBytes => Blocks * PagedState.PageBytes;

    /// <summary>The digest of a payload, from those of its blocks.</summary>
    public static Digest ContentOf(ReadOnlySpan<Digest> blocks) => Sha256.Of(MemoryMarshal.AsBytes(blocks));

    public static bool TryParse(ReadOnlySpan<byte> record, out BulkStub stub)
    {
        stub = default;
        if (record.Length < HeaderBytes || record[0] != (byte)BulkRecordKind.Stub)
        {
            return false;
        }
        stub = new BulkStub(BinaryPrimitives.ReadInt64LittleEndian(record[8..]),
            new SeqNum(BinaryPrimitives.ReadInt64LittleEndian(record[16..])),
            BinaryPrimitives.ReadInt32LittleEndian(record[4..]), BinaryPrimitives.ReadInt32LittleEndian(record[24..]),
            BinaryPrimitives.ReadInt32LittleEndian(record[28..]), Digest.Read(record[32..]), Digest.Read(record[64..]));
        return stub is { Blocks: > 0 and <= Spool.SlotBlocks, Offset: >= 0 }
            && stub.Offset <= record.Length - HeaderBytes;
    }

    public void Write(Span<byte> record)
    {
        BinaryPrimitives.WriteInt32LittleEndian(record, (int)BulkRecordKind.Stub);
        BinaryPrimitives.WriteInt32LittleEndian(record[4..], Offset);
        BinaryPrimitives.WriteInt64LittleEndian(record[8..], Serial);
        BinaryPrimitives.WriteInt64LittleEndian(record[16..], Seq.Value);
        BinaryPrimitives.WriteInt32LittleEndian(record[24..], Slot);
        BinaryPrimitives.WriteInt32LittleEndian(record[28..], Blocks);
        Request.Write(record[32..]);
        Content.Write(record[64..]);
    }

    /// <summary>The batch's record as the engine wrote it.</summary>
    /// <param name="record">This stub's.</param>
    public byte[] Join(ReadOnlySpan<byte> record, ReadOnlySpan<byte> payload) =>
        [.. record.Slice(HeaderBytes, Offset), .. payload, .. record[(HeaderBytes + Offset)..]];
}

/// <summary>Consecutive blocks of a payload that are in one place.</summary>
/// <param name="Page">The first one's page in the image, or <see cref="Zeros"/> or <see cref="InLog"/>.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct BlockRun(int First, int Count, long Page)
{
    public const int SizeBytes = 16;
    public const long InLog = OperationBlocks.NoPage;
    public const long Zeros = -2;

    public int Offset => First * PagedState.PageBytes;

    public int Bytes => Count * PagedState.PageBytes;

    /// <param name="pages">The place of each block.</param>
    public static BlockRun[] Of(ReadOnlySpan<long> pages)
    {
        var runs = new List<BlockRun>();
        for (int first = 0, end; first < pages.Length; first = end)
        {
            long page = pages[first];
            end = first + 1;
            while (end < pages.Length && pages[end] == (page < 0 ? page : page + end - first))
            {
                end++;
            }
            runs.Add(new BlockRun(first, end - first, page));
        }
        return [.. runs];
    }
}

/// <summary>
/// Says where blocks of a payload are from now on. Blocks that it does not name stay where they were.
///
///      0 kind u8, zero (3)   4 runs i32   8 serial i64   16 the runs, then the blocks of those that are in the log
/// </summary>
internal static class BulkMove
{
    private const int HeaderBytes = 16;

    /// <param name="read">Fills in the blocks of a run that is in the log.</param>
    public static void Append(IVoteLog log, long serial, BlockRun[] runs, Action<BlockRun, Span<byte>> read)
    {
        int at = BlocksOffset(runs.Length);
        Span<byte> record = log.Reserve(at + runs.Sum(run => run.Page == BlockRun.InLog ? run.Bytes : 0));
        BinaryPrimitives.WriteInt32LittleEndian(record, (int)BulkRecordKind.Move);
        BinaryPrimitives.WriteInt32LittleEndian(record[4..], runs.Length);
        BinaryPrimitives.WriteInt64LittleEndian(record[8..], serial);
        MemoryMarshal.AsBytes(runs.AsSpan()).CopyTo(record[HeaderBytes..]);
        foreach (BlockRun run in runs.Where(run => run.Page == BlockRun.InLog))
        {
            read(run, record.Slice(at, run.Bytes));
            at += run.Bytes;
        }
        log.Append();
    }

    public static int BlocksOffset(int runs) => HeaderBytes + (runs * BlockRun.SizeBytes);

    public static bool TryParse(ReadOnlySpan<byte> record, out long serial, out BlockRun[] runs)
    {
        (serial, runs) = (0, []);
        if (record.Length < HeaderBytes || record[0] != (byte)BulkRecordKind.Move)
        {
            return false;
        }
        int count = BinaryPrimitives.ReadInt32LittleEndian(record[4..]);
        if (count is < 0 or > Spool.SlotBlocks || record.Length < BlocksOffset(count))
        {
            return false;
        }
        serial = BinaryPrimitives.ReadInt64LittleEndian(record[8..]);
        runs = MemoryMarshal.Cast<byte, BlockRun>(record[HeaderBytes..BlocksOffset(count)]).ToArray();
        return runs.All(run => run is { First: >= 0, Count: > 0, Page: >= BlockRun.Zeros and < TreeLayout.MaxPages }
            && run.Count <= Spool.SlotBlocks - run.First);
    }
}

/// <summary>
/// The engine's records in a range of the file are void, because the first one's payload was missing at a start.
///
///      0 kind u8, tentative u8, damage u8, zero (5)   8 from i64   16 to i64
/// </summary>
/// <param name="IsTentative">The image was not the log's. Each start looks for the first missing payload again.</param>
/// <param name="IsDamage">No power failure explains the loss, so the records may have been synced.</param>
internal readonly record struct BulkCut(long From, long To, bool IsTentative, bool IsDamage)
{
    private const int SizeBytes = 24;

    public bool Contains(long offset) => offset >= From && offset < To;

    public static bool TryParse(ReadOnlySpan<byte> record, out BulkCut cut)
    {
        bool isCut = record.Length == SizeBytes && record[0] == (byte)BulkRecordKind.Cut;
        cut = !isCut ? default : new BulkCut(BinaryPrimitives.ReadInt64LittleEndian(record[8..]),
            BinaryPrimitives.ReadInt64LittleEndian(record[16..]), record[1] != 0, record[2] != 0);
        return isCut;
    }

    public void Append(IVoteLog log)
    {
        Span<byte> record = log.Reserve(SizeBytes);
        BinaryPrimitives.WriteInt64LittleEndian(record, (long)BulkRecordKind.Cut);
        (record[1], record[2]) = (IsTentative ? (byte)1 : (byte)0, IsDamage ? (byte)1 : (byte)0);
        BinaryPrimitives.WriteInt64LittleEndian(record[8..], From);
        BinaryPrimitives.WriteInt64LittleEndian(record[16..], To);
        log.Append();
    }
}
