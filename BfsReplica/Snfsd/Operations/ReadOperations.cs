using BfsCore.FileProtocol;
using BfsCore.State;

namespace BfsReplica.Snfsd;

/// <summary>GetAttr, Access, Read, Open, Readlink and Seek.</summary>
internal sealed class ReadOperations(Volume volume, HandleResolver handles, FileContent content)
{
    /// <summary>
    /// Indirect blocks that one Seek reads, each possibly from disk. A file without holes has one per 4 MB.
    /// </summary>
    private const int MaxSeekBlocks = 64;

    public Errno GetAttr(ref WireReader reader, ref WireWriter body)
    {
        Errno status = handles.ResolveArgument(ref reader, out uint number);
        return status == Errno.Ok ? volume.WithAttributes(number, ref body) : status;
    }

    public Errno Access(ref WireReader reader, scoped in Caller caller)
    {
        FileHandle handle = reader.Handle();
        uint mask = reader.U32();
        if (!reader.Ok || mask > Permission.All)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        return caller.May(volume.GetInode(number), mask) ? Errno.Ok : Errno.EACCES;
    }

    public Errno Read(ref WireReader reader, scoped in Caller caller, ResultPages? pages, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        uint count = reader.U32();
        if (!reader.Ok || count > FileLimits.MaxTransferBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsRegular)
        {
            return inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (!caller.MayReadOpen(inode))
        {
            return Errno.EACCES;
        }
        if (offset < inode.Size)
        {
            int length = (int)Math.Min(count, inode.Size - offset);
            content.Read(inode, offset, body.Reserve(length), pages, Results.StatusBytes);
        }
        return Errno.Ok;
    }

    /// <summary>The attributes, followed by the whole content if it is no larger than requested.</summary>
    public Errno Open(ref WireReader reader, scoped in Caller caller, ResultPages? pages, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        uint count = reader.U32();
        if (!reader.Ok || count > FileLimits.MaxTransferBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        volume.WriteAttributes(number, ref body);
        ref readonly Inode inode = ref volume.GetInode(number);
        if (inode.IsRegular && inode.Size <= count && caller.MayReadOpen(inode))
        {
            content.Read(inode, 0, body.Reserve((int)inode.Size), pages,
                Results.StatusBytes + FileAttributes.WireBytes);
        }
        return Errno.Ok;
    }

    public Errno Readlink(ref WireReader reader, ref WireWriter body)
    {
        Errno status = handles.ResolveArgument(ref reader, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsSymlink)
        {
            return Errno.EINVAL;
        }
        content.Read(inode, 0, body.Reserve((int)inode.Size));
        return Errno.Ok;
    }

    /// <summary>SEEK_DATA and SEEK_HOLE of lseek(2).</summary>
    public Errno Seek(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        var target = (SeekTarget)reader.U8();
        if (!reader.Ok || target > SeekTarget.Hole)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsRegular)
        {
            return inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (offset >= inode.Size)
        {
            return Errno.ENXIO;
        }
        if (!caller.MayReadOpen(inode) && !caller.MayUseOpen(inode, Permission.Write))
        {
            return Errno.EACCES;
        }
        int left = MaxSeekBlocks;
        // Inline content has no holes.
        ulong found = target == SeekTarget.Data ? offset : inode.Size;
        if (!inode.IsInline)
        {
            found = (ulong)volume.MapOf(inode.Flags).Seek(inode, (long)(offset / Volume.BlockBytes), target, ref left)
                * Volume.BlockBytes;
        }
        if (found >= inode.Size && target == SeekTarget.Data)
        {
            return Errno.ENXIO;
        }
        body.U64(Math.Clamp(found, offset, inode.Size));
        body.U8(left >= 0 || found >= inode.Size ? (byte)1 : (byte)0);
        return Errno.Ok;
    }
}
