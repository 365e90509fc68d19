using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.State;
using BfsCore.Storage.Migrations;

namespace BfsTests.State;

/// <summary>Encodes what release 1.1.0 wrote for its bulk data.</summary>
internal static class Release110Writer
{
    private const int PageBytes = PagedState.PageBytes;

    /// <param name="record">A batch's, with whole blocks after its first <paramref name="offset"/> bytes.</param>
    public static byte[] Stub(long seq, int slot, byte[] record, int offset)
    {
        var blocks = new Digest[(record.Length - offset) / PageBytes];
        int end = offset + (blocks.Length * PageBytes);
        PageDigests.Of(record.AsSpan(offset..end), blocks);
        return [128, 0, 0, 0, .. Bytes(offset), .. Bytes(seq, seq), .. Bytes(slot, blocks.Length), .. new byte[32],
            .. SHA256.HashData(Bytes(blocks)), .. record[..offset], .. record[end..]];
    }

    /// <param name="seq">A stub's, which is its serial too.</param>
    public static byte[] Move(long seq, BlockRun[] runs, byte[] logged) =>
        [129, 0, 0, 0, .. Bytes(runs.Length), .. Bytes(seq), .. Bytes(runs), .. logged];

    public static byte[] Cut(long from, long to, bool isTentative) =>
        [130, isTentative ? (byte)1 : (byte)0, 0, 0, 0, 0, 0, 0, .. Bytes(from, to)];

    public static byte[] Regions(PageRange region) => [.. Bytes(region), .. SHA256.HashData(Bytes(region))];

    /// <param name="meta">Of format 3.</param>
    public static byte[] MarkMeta(byte[] meta)
    {
        byte[] marked = [.. meta[..^32], .. new byte[16]];
        BinaryPrimitives.WriteInt32LittleEndian(marked.AsSpan(8), 5);
        return [.. marked, .. SHA256.HashData(marked)];
    }

    /// <param name="journal">Its header and a table of one page, which then counts as being in the image.</param>
    public static byte[] MarkPlaced(byte[] journal)
    {
        journal[PageBytes + 7] |= 0x80;
        SHA256.HashData(journal.AsSpan(PageBytes, 40), journal.AsSpan(72));
        SHA256.HashData(journal.AsSpan(0, 112), journal.AsSpan(112));
        return journal;
    }

    private static byte[] Bytes<T>(params T[] values)
        where T : struct => MemoryMarshal.AsBytes(values.AsSpan()).ToArray();
}
