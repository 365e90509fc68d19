using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Bounds the work of a whole request. A Changes holds 64 operations and a WriteParts 32 writes, so limits for each of
/// those would multiply. The numbers are part of <see cref="Feature.BoundedWork"/>.
/// </summary>
internal sealed class WorkBudget
{
    /// <summary>Orphans and retained files that a request frees besides those that it names.</summary>
    public const int MaxFreedFiles = 256;

    /// <summary>Deferred blocks that a request frees because the drive is full.</summary>
    private const int MaxFreedForDrive = 4096;

    /// <summary>Deferred blocks that it frees because the replicas' disks are full.</summary>
    private const int MaxFreedForDisks = 1024;

    /// <summary>Parents that the renames of a request visit to rule out a cycle.</summary>
    public const int MaxAncestors = 16_384;

    /// <summary>New blocks of one change beyond its data. A write that a mount predicts takes at most 3.</summary>
    private const int MaxBlocksBesideData = 8;

    /// <summary>Encrypted directories and their parents that the renames of a request visit.</summary>
    private const int MaxAboveRoots = 16 * KeyringTable.MaxRecords;

    private int _files;
    private int _aboveRoots;
    private int _forDrive;
    private int _forDisks;
    private int _ancestors;
    private long _lastBlock;

    /// <summary>How many more parents may be visited.</summary>
    public ref int Ancestors => ref _ancestors;

    /// <summary>The same in the search for encrypted directories below a moved one.</summary>
    public ref int AboveRoots => ref _aboveRoots;

    /// <summary>The current change was stopped by <see cref="MayAllocate"/>.</summary>
    public bool IsTooScattered { get; private set; }

    public void BeginRequest(int version)
    {
        _aboveRoots = MaxAboveRoots;
        (_files, _forDrive, _forDisks, _ancestors) = Feature.BoundedWork.IsIn(version)
            ? (MaxFreedFiles, MaxFreedForDrive, MaxFreedForDisks, MaxAncestors)
            : (int.MaxValue, int.MaxValue, int.MaxValue, int.MaxValue);
    }

    /// <param name="allocated"><see cref="Zones.Allocated"/>.</param>
    /// <param name="changeBytes">The length of an operation that is part of a Changes; null for no limit.</param>
    public void BeginOperation(long allocated, int? changeBytes) => (_lastBlock, IsTooScattered) =
        (changeBytes is { } size ? allocated + (size / Volume.BlockBytes) + MaxBlocksBesideData : long.MaxValue, false);

    /// <summary>Whether the next part of a write may allocate blocks.</summary>
    public bool MayAllocate(long allocated) => !(IsTooScattered = allocated > _lastBlock);

    public bool TryFreeFile() => Take(ref _files, 1) == 1;

    /// <returns>How many of them may be freed.</returns>
    public int TakeForDrive(int blocks) => Take(ref _forDrive, blocks);

    /// <inheritdoc cref="TakeForDrive"/>
    public int TakeForDisks(int blocks) => Take(ref _forDisks, blocks);

    private static int Take(ref int left, int wanted)
    {
        int granted = Math.Min(left, wanted);
        left -= granted;
        return granted;
    }
}
