using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Where a file has data and where holes: SEEK_DATA and SEEK_HOLE of lseek(2).</summary>
public sealed partial class FileService
{
    /// <summary>
    /// Indirect blocks that one operation reads, each of which may have to come from the disk. A file without holes has
    /// one for every 4 MB.
    /// </summary>
    private const int MostSought = 64;

    private Errno Seek(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        var target = (SeekTarget)reader.U8();
        if (!reader.Ok || target > SeekTarget.Hole)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        if (!inode.IsRegular || offset >= inode.Size)
        {
            return inode.IsRegular ? Errno.ENXIO : inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (!MayRead(inode, caller) && !caller.MayUseOpen(inode, 2))
        {
            return Errno.EACCES;
        }
        int most = MostSought;
        // What is in the inode is data.
        ulong found = !inode.IsInline
            ? (ulong)MapOf(inode).Seek(inode, (long)(offset / Volume.BlockBytes), target, ref most)
                * Volume.BlockBytes
            : target == SeekTarget.Data ? offset : inode.Size;
        if (found >= inode.Size && target == SeekTarget.Data)
        {
            return Errno.ENXIO;
        }
        body.U64(Math.Clamp(found, offset, inode.Size));
        body.U8(most >= 0 || found >= inode.Size ? (byte)1 : (byte)0);
        return Errno.Ok;
    }
}
