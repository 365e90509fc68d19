using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>Reads the list of snapshots, for clients and for administrators.</summary>
internal static class SnapshotListing
{
    /// <param name="ageNanos">The present time by the <see cref="AgeClock"/>.</param>
    public static SnapshotList Of(Volume volume, Directory directories, int first, int max, long ageNanos)
    {
        ref readonly SnapshotState state = ref volume.Super.Snapshots;
        List<SnapshotInfo> listed = [];
        for (int place = first; place < Math.Min(volume.Catalog.Count, first + max); place++)
        {
            ref readonly Snapshot snapshot = ref volume.Catalog[place];
            listed.Add(new SnapshotInfo(snapshot.Id, Encoding.UTF8.GetString(snapshot.Name),
                snapshot.Flags | (state.IsDeleting && snapshot.IsReadable ? SnapshotFlags.Counting : 0),
                snapshot.Periods, snapshot.ClockNanos, Math.Max(0, snapshot.ProtectedUntilNanos - ageNanos),
                snapshot.IsDeleted ? 0 : snapshot.Exclusive));
        }
        bool isHidden = directories.Find(volume.PeekInode(FileHandle.Root.Inode), SnapshotWire.DirectoryName) != 0;
        return new SnapshotList(state.Count, state.HeldBlocks, isHidden, state.Schedule, state.Restore, listed);
    }
}
