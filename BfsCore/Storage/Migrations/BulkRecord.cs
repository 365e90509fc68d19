using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore.Crypto;
using BfsCore.State;
using BfsCore.Storage.Log;

namespace BfsCore.Storage.Migrations;

/// <summary>
/// The records that release 1.1.0 added to the vote log, to keep the blocks of bulk requests out of it
/// (docs/internals/state.md, "Bulk data of release 1.1.0").
/// </summary>
internal enum BulkRecordKind : byte
{
    Stub = VoteLogPart.FirstBulkKind,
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
/// <param name="Slot">In the spool; negative if the blocks have left it.</param>
/// <param name="Content">See <see cref="ContentOf"/>.</param>
internal readonly record struct BulkStub(long Serial, SeqNum Seq, int Offset, int Slot, int Blocks, Digest Content)
{
    /// <summary>It held payloads from their vote until their execution.</summary>
    public const string SpoolName = "votes.spool";

    /// <summary>The size of a slot of the spool.</summary>
    public const int MaxBlocks = 320;

    private const int HeaderBytes = 96;

    public int PayloadBytes => Blocks * PagedState.PageBytes;

    public long SpoolOffset => (long)Slot * MaxBlocks * PagedState.PageBytes;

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
            BinaryPrimitives.ReadInt32LittleEndian(record[28..]), Digest.Read(record[64..]));
        return stub is { Blocks: > 0 and <= MaxBlocks, Offset: >= 0 } && stub.Offset <= record.Length - HeaderBytes;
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
    public const long InLog = -1;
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

    public static int BlocksOffset(int runs) => HeaderBytes + (runs * BlockRun.SizeBytes);

    public static bool TryParse(ReadOnlySpan<byte> record, out long serial, out BlockRun[] runs)
    {
        (serial, runs) = (0, []);
        if (record.Length < HeaderBytes || record[0] != (byte)BulkRecordKind.Move)
        {
            return false;
        }
        int count = BinaryPrimitives.ReadInt32LittleEndian(record[4..]);
        if (count is < 0 or > BulkStub.MaxBlocks || record.Length < BlocksOffset(count))
        {
            return false;
        }
        serial = BinaryPrimitives.ReadInt64LittleEndian(record[8..]);
        runs = MemoryMarshal.Cast<byte, BlockRun>(record[HeaderBytes..BlocksOffset(count)]).ToArray();
        return runs.All(run => run is { First: >= 0, Count: > 0, Page: >= BlockRun.Zeros and < TreeLayout.MaxPages }
            && run.Count <= BulkStub.MaxBlocks - run.First);
    }
}

/// <summary>
/// The engine's records in a range of the file are void, because the first one's payload was missing at a start.
///
///      0 kind u8, tentative u8, damage u8, zero (5)   8 from i64   16 to i64
/// </summary>
/// <param name="IsTentative">The image was not the log's. The records count if their payloads are found.</param>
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
}
