using BfsClient.Mount.WriteBack;
using BfsDrive.Chunks;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Decides what a rewrite does with one window of a file. A second rewrite does nothing.</summary>
/// <param name="Length">How much of the window lies within the file.</param>
/// <param name="DataFragments">Of the layout to convert to.</param>
internal readonly record struct WindowPlan(ulong Start, int Length, ChunkWindow Present, int DataFragments)
{
    /// <summary>The window needs no rewrite, wherever its holes may be.</summary>
    public bool IsComplete => !IsOutdated && Present.Bytes >= Length;

    private bool IsOutdated => Present.Chunk.Exists
        && (Present.Chunk.DataFragments != DataFragments || Present.MaskedUnits != 0 || IsTruncated);

    private bool IsTruncated => ChunkShape.BlocksOf(Present.Bytes) < Present.Chunk.Shape.Blocks;

    /// <param name="dataBytes">How many bytes of the window are not holes, in whole blocks except at the file's
    /// end.</param>
    /// <param name="dataEnd">The offset within the window at which its last data ends.</param>
    /// <returns>The length of the new chunk; 0 if the window stays as it is.</returns>
    public int BytesToStore(int dataBytes, int dataEnd)
    {
        bool hasPagesBeyond = dataEnd > ChunkShape.BlocksOf(Present.Bytes) * ChunkShape.BlockBytes;
        // A chunk has no holes, so it would fill those of a mostly empty window.
        bool isWorthChunk = dataBytes >= WriteQueue.MinChunkBytesAt(Start) && 2 * dataBytes > dataEnd;
        if (isWorthChunk && (hasPagesBeyond || IsOutdated))
        {
            return Math.Max(dataEnd, Present.Bytes);
        }
        return IsOutdated ? Present.Bytes : 0;
    }
}
