using BfsDrive.Protocol;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>The part of <see cref="ConsistencyCheck"/> for the maps that may hold references to chunks.</summary>
internal sealed class ChunkMapCheck(Volume volume, BlockCheck blocks, ChunkTableCheck chunks, Inconsistencies problems)
{
    private const int PerWindow = ChunkWindows.IndexesPerWindow;

    private readonly ChunkWindows _windows = new(volume);

    /// <summary>An entry does not say which of its file's two maps it comes from.</summary>
    /// <returns>The blocks that its references count.</returns>
    public uint CheckDeferred(string what, in DeferredFree entry)
    {
        (long before, BlockMap map) = (chunks.Blocks, volume.MapOf(entry));
        map.Visit(entry.Map, (pointer, levels, _) => levels == 0 && ChunkReferences.IsReference(pointer)
            ? chunks.Reference(what, pointer) : blocks.Reference(what, pointer, map.Reach));
        return (uint)(chunks.Blocks - before);
    }

    /// <summary>Each chunk lies within its file and shows a byte, and each mask lies within a chunk.</summary>
    /// <param name="deferred">The blocks of deferred references that the file still counts.</param>
    public void CheckFile(string what, uint number, uint deferred)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        (long before, long found) = (chunks.Blocks, problems.Count);
        if (inode.HasChunks)
        {
            CheckPointers(what, inode);
        }
        if (!chunks.IsReadable || problems.Count > found)
        {
            return;
        }
        problems.Compare("blocks in chunks of inode", number, inode.ChunkBlocks,
            chunks.Blocks - before + deferred + inode.ChunkBlocksFreed);
        if (inode.HasChunks)
        {
            CheckWindows(what, inode);
        }
    }

    private void CheckPointers(string what, in Inode inode) =>
        volume.MapOf(InodeFlags.Wide).Visit(inode.ChunkMap, (pointer, levels, index) =>
            levels == 0 && index % PerWindow == 0
                ? chunks.Reference(what, pointer) : blocks.Reference(what, pointer, Reach.Wide));

    /// <summary>Reads with the service's own code, so the pointers must be valid.</summary>
    private void CheckWindows(string what, Inode inode) =>
        volume.MapOf(InodeFlags.Wide).Visit(inode.ChunkMap, (_, levels, index) =>
        {
            (long window, long within) = Math.DivRem(index, PerWindow);
            if (levels == 0 && within == 0)
            {
                CheckChunk(what, inode, window);
            }
            else if (levels == 0 && (within - 1) * ChunkWire.UnitBytes >= _windows.BytesAt(inode, window))
            {
                problems.Add($"{what} has a mask beyond the chunk of window {window}");
            }
            return true;
        });

    private void CheckChunk(string what, in Inode inode, long window)
    {
        ulong start = ChunkWindows.StartOf(window), end = start + (ulong)_windows.BytesAt(inode, window);
        if (end > inode.Size)
        {
            problems.Add($"{what} has a chunk beyond its end");
        }
        if (!_windows.Shows(inode, start, end))
        {
            problems.Add($"{what} keeps the wholly hidden chunk of window {window}");
        }
    }
}
