using BfsDrive.Chunks;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>Consecutive blocks of a file that are no hole: a run of pages, or what a chunk spans.</summary>
/// <param name="Run">With a chunk, it names no block of the volume.</param>
/// <param name="Pages">With a chunk, the file's pages within the run.</param>
internal readonly record struct FilePart(BlockRun Run, DriveChunk? Chunk = null, List<BlockRun>? Pages = null)
{
    /// <summary>Its offset in the content that the archive has of the file.</summary>
    public long StartIn(DriveEntry file) => Run.Index * file.BlockBytes;

    /// <summary>Its length there.</summary>
    public long BytesIn(DriveEntry file) => Math.Min(Run.Count * file.BlockBytes, file.SizeBytes - StartIn(file));

    /// <summary>Ascending, and without overlaps.</summary>
    public static IEnumerable<FilePart> AllOf(DriveEntry file)
    {
        using IEnumerator<BlockRun> runs = file.Runs.GetEnumerator();
        BlockRun rest = default;
        foreach (DriveChunk chunk in file.Chunks)
        {
            var span = new BlockRun(chunk.Offset / Volume.BlockBytes, Block: 0, ChunkShape.BlocksOf(chunk.Bytes));
            foreach (BlockRun run in TakeBefore(span.Index))
            {
                yield return new FilePart(run);
            }
            yield return new FilePart(span, chunk, [.. TakeBefore(span.Index + span.Count)]);
        }
        foreach (BlockRun run in TakeBefore(long.MaxValue))
        {
            yield return new FilePart(run);
        }

        IEnumerable<BlockRun> TakeBefore(long end)
        {
            while (true)
            {
                if (rest.Count == 0 && runs.MoveNext())
                {
                    rest = runs.Current;
                }
                long count = Math.Min(rest.Count, end - rest.Index);
                if (count <= 0)
                {
                    yield break;
                }
                yield return rest with { Count = count };
                rest = new BlockRun(rest.Index + count, rest.Block + count, rest.Count - count);
            }
        }
    }
}
