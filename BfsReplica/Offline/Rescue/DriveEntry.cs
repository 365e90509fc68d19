using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>Consecutive blocks of a file that are consecutive in the volume.</summary>
/// <param name="Index">The first one's index in the file.</param>
internal readonly record struct BlockRun(long Index, long Block, long Count);

/// <summary>The chunk of a window of a file.</summary>
/// <param name="Bytes">How many of its first bytes belong to the file.</param>
internal sealed record DriveChunk(long Offset, ChunkId Id, int Bytes)
{
    /// <summary>The block of each unit's mask; 0 if it has none.</summary>
    public long[] Masks { get; } = new long[ChunkWire.UnitsPerWindow];
}

/// <summary>A name in the drive, with what could be read of its file.</summary>
/// <param name="Path">Relative, without empty, "." or ".." parts; empty for the root.</param>
internal sealed record DriveEntry(byte[] Path, Inode Inode)
{
    /// <summary>Of its inode; 0 if it is not on the drive.</summary>
    public uint Number { get; init; }

    /// <summary>Its content or its attributes may be wrong or incomplete.</summary>
    public bool IsDamaged { get; init; }

    /// <summary>The path of an earlier entry of the same file.</summary>
    public byte[]? LinkTo { get; init; }

    /// <summary>It is not on the drive: the walk has added it for files without a path.</summary>
    public bool IsLostAndFound { get; init; }

    /// <summary>The content if it is inline, or a symbolic link's.</summary>
    public byte[]? Content { get; init; }

    /// <summary>Otherwise its blocks: ascending, valid, and below its size. The next entry replaces them.</summary>
    public IEnumerable<BlockRun> Runs { get; init; } = [];

    /// <summary>Its chunks, in the same way.</summary>
    public IEnumerable<DriveChunk> Chunks { get; init; } = [];

    /// <summary>
    /// Not null if the archive is to have the plaintext of an encrypted file. The next entry ends it.
    /// </summary>
    public BlockDecryptor? Decryptor { get; init; }

    /// <summary>The length of its content in the archive.</summary>
    public long SizeBytes => (long)(Decryptor is null ? Inode.Size : EncryptedBlocks.PlainSize(Inode.Size));

    /// <summary>What one stored block yields.</summary>
    public int BlockBytes => Decryptor is null ? Volume.BlockBytes : EncryptedBlocks.PlainBytes;

    public IReadOnlyList<(byte[] Name, byte[] Value)> Xattrs { get; init; } = [];
}

internal readonly record struct DriveTotals(long Files, long Directories, long Bytes);
