using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>Reads the content of regular files as an archive has it: assembled from chunks, and decrypted.</summary>
internal sealed class ContentReader(Volume volume, FragmentSources fragments)
{
    private const int BlockBytes = Volume.BlockBytes;

    private readonly ChunkContent _chunks = new(volume, fragments);

    /// <summary>Of all that was read so far.</summary>
    public ChunkCounts Chunks => _chunks.Totals;

    /// <summary>About how many bytes <see cref="IsWhole"/> reads.</summary>
    public static long BytesToVerify(DriveEntry file) => PartsToVerify(file).Sum(part => part.BytesIn(file));

    /// <summary>Passes on blocks of a file from an index on, decrypted if it has a decryptor.</summary>
    public static void Decode(DriveEntry file, long index, ReadOnlySpan<byte> stored, Action<ReadOnlySpan<byte>> take)
    {
        if (file.Decryptor is not { } decryptor)
        {
            take(stored);
            return;
        }
        for (int at = 0; at < stored.Length; at += BlockBytes)
        {
            take(decryptor.Decrypt(index++, stored.Slice(at, Math.Min(BlockBytes, stored.Length - at))));
        }
    }

    public void Read(DriveEntry file, FilePart part, Action<ReadOnlySpan<byte>> take)
    {
        BlockRun run = part.Run;
        long storedBytes = Math.Min(run.Count * BlockBytes, (long)file.Inode.Size - (run.Index * BlockBytes));
        if (part.Chunk is not null)
        {
            Decode(file, run.Index, _chunks.Read(part)[..(int)storedBytes], take);
            return;
        }
        for (long i = 0; i * BlockBytes < storedBytes; i++)
        {
            int bytes = (int)Math.Min(storedBytes - (i * BlockBytes), BlockBytes);
            Decode(file, run.Index + i, volume.Block(run.Block + i)[..bytes], take);
        }
    }

    /// <summary>Whether all chunks of a regular file can be assembled, and all its blocks decrypted.</summary>
    /// <param name="onRead">Is told the bytes of each step.</param>
    public bool IsWhole(DriveEntry file, Action<int> onRead)
    {
        long missingBefore = Chunks.MissingBytes;
        if (file.Content is { } inline)
        {
            Decode(file, index: 0, inline, _ => { });
        }
        foreach (FilePart part in PartsToVerify(file))
        {
            Read(file, part, bytes => onRead(bytes.Length));
        }
        long failedBlocks = file.Decryptor?.TakeFailedBlocks() ?? 0;
        return failedBlocks == 0 && Chunks.MissingBytes == missingBefore;
    }

    /// <summary>Plain pages were verified when the state was opened.</summary>
    private static IEnumerable<FilePart> PartsToVerify(DriveEntry file) =>
        FilePart.AllOf(file).Where(part => part.Chunk is not null || file.Decryptor is not null);
}
