using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Frees blocks incrementally, so that removing or truncating a file takes bounded time whatever its size. The blocks
/// that an operation leaves go on a list in the state (<see cref="DeferredFree"/>). Background work frees them.
/// Later operations spend up to a tenth of the time on that list too, or more if they need the space.
/// </summary>
internal sealed class BlockReclaimer(Volume volume)
{
    /// <summary>
    /// Blocks that an operation frees itself. Covers files of up to 256 KB, whose truncation mounts predict.
    /// </summary>
    public const int MaxPerOperation = 128;

    /// <summary>The limit for each of the 64 operations of a Changes: just enough for such a file.</summary>
    private const int MaxPerBatchedOperation = 68;

    /// <summary>Pointers of a chunk map among which one at least is a block: it holds up to 16 references.</summary>
    private const int PointersPerBlock = 17;

    /// <summary>Agreed time that must pass per deferred block freed: ten times what it takes in memory.</summary>
    private const long NanosPerBlock = 30_000;

    /// <summary>Deferred blocks freed before one operation: each may need a read from disk.</summary>
    private const int MaxBeforeOperation = 64;

    /// <summary>Blocks that the current operation may still free itself.</summary>
    private int _allowance;

    public bool HasDeferred => volume.Super.FirstDeferred != 0;

    /// <summary>Until the next allowance, files that are freed defer nearly all their blocks.</summary>
    public void RevokeAllowance() => _allowance = 0;

    public void GrantAllowance(bool isBatched) => _allowance = isBatched ? MaxPerBatchedOperation : MaxPerOperation;

    /// <summary>Frees the deferred blocks that the elapsed time has paid for.</summary>
    public void FreeDue(long elapsedNanos)
    {
        long due = Math.Min((elapsedNanos - volume.Super.LastFreedNanos) / NanosPerBlock, MaxBeforeOperation);
        if (HasDeferred && due > 0)
        {
            volume.ChangeSuper().LastFreedNanos = elapsedNanos;
            FreeDeferred((int)due);
        }
    }

    /// <summary>One step of background work.</summary>
    public void Step(long elapsedNanos)
    {
        volume.ChangeSuper().LastFreedNanos = elapsedNanos;
        do
        {
            FreeDeferred(MaxPerOperation);
        }
        while (HasDeferred && volume.MayFreeMore);
    }

    /// <summary>Removes a file's blocks from an index on. Those beyond the allowance are deferred.</summary>
    /// <param name="firstOfChunks">The same for its chunk map.</param>
    public void FreeFrom(uint number, ref Inode inode, long first, long firstOfChunks = 0)
    {
        inode.DropFreed();
        bool hadChunks = inode.HasChunks;
        if (hadChunks)
        {
            // As below. A whole map is deferred with one block, and its first reference is in the inode.
            int min = firstOfChunks == 0 ? 1 + PointersPerBlock : (2 + BlockMap.MaxIndirect) * PointersPerBlock;
            FreeFrom(number, ref inode, ref inode.ChunkMap, InodeFlags.Wide, firstOfChunks, Math.Max(_allowance, min));
        }
        // Deferring may allocate a few blocks, so at least as many are freed first.
        int max = volume.Has(Rule.DeferredFree) ? Math.Max(_allowance, 1 + BlockMap.MaxIndirect) : int.MaxValue;
        FreeFrom(number, ref inode, ref inode.Map, inode.Flags & InodeFlags.Wide, first, max);
        if (inode.Blocks > 0 && IsEmpty(inode.Map) && (!hadChunks || IsEmpty(inode.ChunkMap)))
        {
            // Every block that the file still counts is deferred.
            volume.ChangeSuper().DeferredBlocks += inode.Blocks;
            (inode.Blocks, inode.TruncationId) = (0, 0);
            if (hadChunks)
            {
                inode.ChunkBlocks = 0;
            }
        }
    }

    private static bool IsEmpty(in MapRoots map) => !map[..].ContainsAnyExcept(0u);

    /// <param name="map">One of the inode's.</param>
    /// <param name="width">Whether that is <see cref="InodeFlags.Wide"/>.</param>
    private void FreeFrom(uint number, ref Inode inode, ref MapRoots map, InodeFlags width, long first, int max)
    {
        (int left, var before) = (max, volume.References.Removed);
        bool isDone = volume.MapOf(width).FreeFrom(ref map, first, ref left);
        (uint blocks, uint chunkBlocks) = FreedSince(before, max - left);
        inode.Blocks -= blocks;
        if (chunkBlocks > 0)
        {
            inode.ChunkBlocks -= chunkBlocks;
        }
        _allowance = Math.Max(0, _allowance - (max - left));
        if (!isDone)
        {
            Defer(number, ref inode, ref map, width, first);
        }
    }

    /// <param name="before"><see cref="ChunkReferences.Removed"/> at the start.</param>
    /// <param name="pointers">How many were freed since, to blocks or to chunks.</param>
    private (uint Blocks, uint ChunkBlocks) FreedSince((long Count, long Blocks) before, int pointers)
    {
        (long count, long blocks) = volume.References.Removed;
        return ((uint)(pointers - (count - before.Count)), (uint)(blocks - before.Blocks));
    }

    /// <summary>
    /// The number of blocks behind an index is unknown without a walk. So a file that has other blocks keeps counting
    /// the deferred ones until they are free and it changes again.
    /// </summary>
    private void Defer(uint number, ref Inode inode, ref MapRoots map, InodeFlags width, long first)
    {
        ref Superblock super = ref volume.ChangeSuper();
        long block = volume.AllocateSystemBlock(Reach.Wide);
        ref DeferredFree entry = ref volume.ChangeDeferred(block);
        bool isUnique = volume.Has(Feature.UniqueTruncationIds);
        // An ID from before the counter restarted would be issued a second time.
        if (inode.TruncationId == 0 || (isUnique && inode.TruncationId >= super.NextGeneration))
        {
            if (isUnique && super.NextGeneration == 0)
            {
                super.NextGeneration++;
            }
            inode.TruncationId = super.NextGeneration++;
        }
        (entry.Owner, entry.TruncationId, entry.Flags) = (number, inode.TruncationId, width);
        entry.IsShared = super.Snapshots.SharedBefore > 0;
        inode.Blocks += 1 + volume.MapOf(width).Cut(ref map, first, ref entry.Map);
        (entry.Next, super.FirstDeferred) = (super.FirstDeferred, block);
    }

    public void FreeDeferred(int max)
    {
        while (max > 0 && volume.Super.FirstDeferred is > 0 and var block)
        {
            ref DeferredFree entry = ref volume.ChangeDeferred(block);
            DeferredFree before = entry;
            (int left, var removed) = (max, volume.References.Removed);
            if (volume.MapOf(entry).FreeFrom(ref entry.Map, 0, ref left) && left > 0)
            {
                volume.ChangeSuper().FirstDeferred = entry.Next;
                volume.FreeSystemBlock(block);
                // For the owner's inode.
                volume.Freeing?.Charge(FreeingBudget.CostOfRead);
                left--;
            }
            (uint blocks, uint chunkBlocks) = FreedSince(removed, max - left);
            CountFreed(before, blocks, chunkBlocks);
            max = left;
        }
    }

    private void CountFreed(in DeferredFree entry, uint blocks, uint chunkBlocks)
    {
        if (volume.IsCountedByOwner(entry))
        {
            ref Inode owner = ref volume.ChangeAccounting(entry.Owner);
            owner.Freed += blocks;
            if (chunkBlocks > 0)
            {
                owner.ChunkBlocksFreed += chunkBlocks;
            }
        }
        else
        {
            volume.ChangeSuper().DeferredBlocks -= blocks;
        }
    }
}
