using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Decides once, before an operation changes anything, whether there is space for the copies that it may cause. What a
/// mount needs in order to start, read and end is always admitted: it copies nothing, or checks for itself.
/// </summary>
internal sealed class CopyAdmission(Volume volume, Directory directories, Volume view, SpaceCheck space)
{
    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool Admits(FileOp op, WireReader arguments, scoped in Caller caller) => !volume.HasSnapshots || op switch
    {
        FileOp.Write or FileOp.WriteParts or FileOp.Allocate or FileOp.Copy or FileOp.Fenced =>
            space.HasRoomForCopies(caller, forName: false),
        FileOp.Attach or FileOp.Clone when volume.Has(Feature.Chunks) => space.HasRoomForCopies(caller, forName: false),
        FileOp.WriteBlocks or FileOp.SetKeyring or FileOp.Rekey when volume.Has(Feature.Encryption) =>
            space.HasRoomForCopies(caller, forName: op != FileOp.WriteBlocks || BlockOperation.Truncates(arguments)),
        FileOp.Unlink or FileOp.Rmdir => space.HasRoomForCopies(caller, forName: true)
            || (RemovesNewFile(arguments) && space.HasHeadroom(Headroom.NewFileRemoval)),
        FileOp.SetAttr or FileOp.Protect or FileOp.SetExtended or FileOp.SetQuota or FileOp.Create or FileOp.Mknod
            or FileOp.Mkdir or FileOp.Symlink or FileOp.CreateUnnamed or FileOp.Link or FileOp.Rename =>
            space.HasRoomForCopies(caller, forName: true),
        _ => true,
    };

    /// <summary>Such a file's inode, its blocks and the leaf with its name are not shared.</summary>
    private bool RemovesNewFile(WireReader arguments)
    {
        (uint parent, int newest) = (arguments.Handle().Inode, volume.Super.Snapshots.NewestPlace - 1);
        if (newest < 0 || !volume.InodeExists(parent) || !volume.PeekInode(parent).IsDirectory)
        {
            return true;
        }
        uint number = directories.Find(volume.PeekInode(parent), arguments.Name());
        ref readonly Inode before = ref view.Select(volume.Catalog[newest]).PeekInode(number);
        return before.Mode == 0 || before.Generation != volume.PeekInode(number).Generation;
    }
}
