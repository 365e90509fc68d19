using BfsCore.State;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>GetAttr, Access, Read, Open, Readlink and Seek.</summary>
internal sealed class ReadOperations(Volume volume, HandleResolver handles, FileContent content)
{
    /// <summary>
    /// Indirect blocks that one Seek reads, each possibly from disk. A file without holes has one per 4 MB.
    /// </summary>
    private const int MaxSeekBlocks = 64;

    /// <summary>Chunks that one Seek passes; a block of the chunk map has 15.</summary>
    private const int MaxSeekWindows = 1024;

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
            if (content.Chunks.Shows(inode, offset, offset + (ulong)length))
            {
                return Errno.EREMOTE;
            }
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
        if (inode.IsRegular && inode.Size <= count && !inode.HasChunks && caller.MayReadOpen(inode))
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
            found = target == SeekTarget.Data ? SeekData(inode, offset, ref left) : SeekHole(inode, offset, ref left);
        }
        if (found >= inode.Size && target == SeekTarget.Data)
        {
            return Errno.ENXIO;
        }
        body.U64(Math.Clamp(found, offset, inode.Size));
        body.U8(left >= 0 || found >= inode.Size ? (byte)1 : (byte)0);
        return Errno.Ok;
    }

    /// <summary>All that a chunk spans counts as data.</summary>
    /// <param name="left">Negative afterwards if the search has stopped early.</param>
    private ulong SeekData(in Inode inode, ulong offset, ref int left)
    {
        long window = ChunkWindows.WindowOf(offset);
        if (offset < ChunkEndAt(inode, offset))
        {
            return offset;
        }
        int leftForChunks = left;
        ulong page = SeekPages(inode, offset, SeekTarget.Data, ref left);
        ulong chunk = ChunkWindows.StartOf(content.Chunks.NextWindow(inode, window + 1, ref leftForChunks));
        if (chunk < page)
        {
            left = leftForChunks;
        }
        return Math.Min(page, chunk);
    }

    /// <inheritdoc cref="SeekData" path="/param"/>
    private ulong SeekHole(in Inode inode, ulong offset, ref int left)
    {
        for (int windows = 0; windows < MaxSeekWindows; windows++)
        {
            int before = left;
            ulong hole = Math.Max(offset, SeekPages(inode, offset, SeekTarget.Hole, ref left));
            if (left < 0 || hole >= inode.Size || ChunkEndAt(inode, hole) <= hole)
            {
                return hole;
            }
            if (hole == offset)
            {
                // It has read one path, which the next window probably shares.
                left = before;
            }
            offset = ChunkEndAt(inode, hole);
        }
        left = -1;
        return offset;
    }

    private ulong SeekPages(in Inode inode, ulong offset, SeekTarget target, ref int left) => Volume.BlockBytes
        * (ulong)volume.MapOf(inode.Flags).Seek(inode, (long)(offset / Volume.BlockBytes), target, ref left);

    /// <summary>Where the blocks of the chunk in an offset's window end; without one, the window's start.</summary>
    private ulong ChunkEndAt(in Inode inode, ulong offset)
    {
        long window = ChunkWindows.WindowOf(offset);
        int blocks = ChunkShape.BlocksOf(content.Chunks.BytesAt(inode, window));
        return ChunkWindows.StartOf(window) + ((ulong)blocks * Volume.BlockBytes);
    }
}
