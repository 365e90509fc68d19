using System.Buffers.Binary;
using BfsCore;
using BfsDrive.Chunks;

namespace BfsDrive.Protocol;

/// <summary>Where an encrypted file stores its plaintext (docs/internals/encryption.md, "Blocks").</summary>
internal static class EncryptedBlocks
{
    public const int StoredBytes = FileRules.BlockBytes;
    public const int HeaderBytes = 32;
    public const int PlainBytes = StoredBytes - HeaderBytes;

    /// <summary>The most blocks, and the most conditions, in one WriteBlocks.</summary>
    public const int MaxPerOperation = FileLimits.MaxTransferBytes / StoredBytes;

    /// <summary>
    /// An append of this length fits one WriteBlocks, wherever the file ends. A longer one is split after whole pages,
    /// as in a plain file.
    /// </summary>
    public const int MaxAppendBytes = (MaxPerOperation - 1) * PlainBytes / StoredBytes * StoredBytes;

    /// <summary>The stored length of the longest link target: a block, in base64.</summary>
    public const int MaxLinkBytes = (((FileLimits.MaxSymlinkBytes + HeaderBytes) * 4) + 2) / 3;

    /// <summary>Among the flags of a Write or a WriteParts: the data are whole encrypted blocks.</summary>
    public const byte WriteFlag = 4;

    /// <summary>Among the flags of a WriteBlocks: the mount keeps losing races, and asks for the next turn.</summary>
    public const byte TurnFlag = 8;

    /// <summary>In place of the size that a WriteBlocks expects.</summary>
    public const ulong AnySize = ulong.MaxValue;

    public static ulong PlainSize(ulong storedSize)
    {
        (ulong blocks, ulong rest) = Math.DivRem(storedSize, StoredBytes);
        return (blocks * PlainBytes) + (Math.Max(rest, HeaderBytes) - HeaderBytes);
    }

    public static ulong StoredSize(ulong plainSize) =>
        plainSize % PlainBytes == 0 ? plainSize / PlainBytes * StoredBytes : StoredOffset(plainSize);

    /// <summary>Where the ciphertext of a byte is.</summary>
    public static ulong StoredOffset(ulong plainOffset) =>
        (plainOffset / PlainBytes * StoredBytes) + HeaderBytes + (plainOffset % PlainBytes);

    public static ulong PlainLinkSize(ulong storedSize) => Math.Max(storedSize * 3 / 4, HeaderBytes) - HeaderBytes;

    /// <summary>The version of a block in pages: its first 16 bytes, with zeros beyond the file's end.</summary>
    public static UInt128 VersionOf(ReadOnlySpan<byte> block)
    {
        Span<byte> start = stackalloc byte[16];
        start.Clear();
        block[..Math.Min(block.Length, start.Length)].CopyTo(start);
        return BinaryPrimitives.ReadUInt128LittleEndian(start);
    }

    /// <summary>The version of every block that a chunk supplies.</summary>
    public static UInt128 VersionOf(in ChunkId chunk)
    {
        Span<byte> digest = stackalloc byte[Digest.SizeBytes];
        chunk.Digest.Write(digest);
        return VersionOf(digest);
    }
}
