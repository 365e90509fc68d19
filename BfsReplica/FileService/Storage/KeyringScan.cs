using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>Background work that enters the encrypted directories of earlier versions in the table, once.</summary>
internal static class KeyringScan
{
    private const uint Done = uint.MaxValue;

    /// <summary>In inodes; a few milliseconds.</summary>
    private const int MaxPerStep = 8192;

    /// <summary>Entering a root reads the table, and counts as this many inodes.</summary>
    private const int CostOfRoot = 512;

    /// <summary>Whether the <see cref="KeyringTable"/> has all encrypted directories.</summary>
    public static bool IsComplete(Volume volume) =>
        (volume.Super.KeyringsScannedTo == Done || IsUnused(volume)) && !volume.Keyrings.Files.HasOverflowed;

    public static bool IsToBegin(Volume volume, int version) =>
        Feature.LastingKeyrings.IsIn(version) && volume.Super.KeyringsScannedTo == 0 && !IsUnused(volume);

    /// <summary>It pauses while the drive lacks the blocks for a record.</summary>
    public static bool IsDue(Volume volume) => volume.Super.KeyringsScannedTo is not (0 or Done)
        && volume.Zones.FreeIn(Reach.Wide)
            >= KeyringTable.MaxNewBlocks + Volume.ReservedBlocks + volume.Space.BlocksForSnapshots;

    /// <summary>Before each mutation.</summary>
    public static void Begin(Volume volume)
    {
        if (volume.Has(Feature.LastingKeyrings) && volume.Super.KeyringsScannedTo == 0)
        {
            volume.ChangeSuper().KeyringsScannedTo = IsUnused(volume) ? Done : FileHandle.Root.Inode;
        }
    }

    public static void Step(Volume volume)
    {
        for (int left = MaxPerStep; left > 0 && IsDue(volume); left--)
        {
            uint number = volume.Super.KeyringsScannedTo;
            if (number > volume.LastInode)
            {
                volume.ChangeSuper().KeyringsScannedTo = Done;
                return;
            }
            uint free = volume.InodesFreeFrom(number);
            if (free == 0 && volume.PeekInode(number) is { Encryption.IsRoot: true, Nlink: > 0 } root
                && XattrEntries.KeyringOf(volume, root) is { IsWellFormed: true } keyring)
            {
                volume.Keyrings.Store(volume.HandleOf(number), root.Encryption, keyring);
                left -= CostOfRoot;
            }
            volume.ChangeSuper().KeyringsScannedTo = number + Math.Max(free, 1);
        }
    }

    private static bool IsUnused(Volume volume) => volume.Super.InodesFree == volume.Super.InodeCount - 1
        && !volume.PeekInode(FileHandle.Root.Inode).IsEncrypted;
}
