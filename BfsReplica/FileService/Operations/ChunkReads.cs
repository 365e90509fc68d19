using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// MapChunks and ReadMasked. They check permissions like Read, because a digest lets a client fetch its chunk.
/// </summary>
internal sealed class ChunkReads(Volume volume, HandleResolver handles, FileContent content)
{
    public Errno Map(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        Errno status = Resolve(ref reader, caller, ChunkWire.WindowBytes, out uint number, out ulong offset);
        int count = reader.U8();
        if (status != Errno.Ok || !reader.Ok || count > ChunkWire.MaxMapped)
        {
            return status == Errno.Ok ? Errno.EINVAL : status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        body.U64(inode.Size);
        for (; count > 0 && offset < inode.Size; count--, offset += ChunkWire.WindowBytes)
        {
            content.Chunks.Describe(inode, ChunkWindows.WindowOf(offset)).Write(ref body);
        }
        return Errno.Ok;
    }

    /// <summary>Reads one unit atomically: its window's chunk, its mask, and its pages up to the file's end.</summary>
    public Errno ReadMasked(ref WireReader reader, scoped in Caller caller, ResultPages? pages, ref WireWriter body)
    {
        Errno status = Resolve(ref reader, caller, ChunkWire.UnitBytes, out uint number, out ulong offset);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (offset >= inode.Size)
        {
            return Errno.Ok;
        }
        long window = ChunkWindows.WindowOf(offset);
        content.Chunks.Describe(inode, window).Write(ref body);
        Span<byte> mask = body.Reserve(ChunkWire.MaskBytes);
        mask.Clear();
        content.Chunks.MaskOf(inode, window, (int)(offset % ChunkWire.WindowBytes / ChunkWire.UnitBytes)).CopyTo(mask);
        (int start, int length) = (body.Length, (int)Math.Min(ChunkWire.UnitBytes, inode.Size - offset));
        content.Read(inode, offset, body.Reserve(length), pages, Results.StatusBytes + start);
        return Errno.Ok;
    }

    private Errno Resolve(ref WireReader reader, scoped in Caller caller, uint alignment, out uint number,
        out ulong offset)
    {
        FileHandle handle = reader.Handle();
        (number, offset) = (0, reader.U64());
        Errno status = reader.Ok && offset % alignment == 0 ? handles.Resolve(handle, out number) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsRegular)
        {
            return inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        return caller.MayReadOpen(inode) ? Errno.Ok : Errno.EACCES;
    }
}
