using BfsCore.Model;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Names the pages that an ordered operation is likely to need: its inodes, the path to its names, and the blocks that
/// it reads or overwrites. It changes nothing, and takes any bytes.
/// </summary>
internal sealed class Preloader(Volume volume, Footprint footprint)
{
    private const int MaxBlocks = (BulkLimits.MaxOperationBytes / Volume.BlockBytes) + 1;

    public void Preload(ReadOnlySpan<byte> operation, bool isInBatch = false)
    {
        var reader = new WireReader(operation);
        var op = (FileOp)reader.U16();
        reader.Bytes((2 + reader.U16()) * sizeof(uint));
        _ = ChangeTurn.Read(volume, ref op, ref reader);
        if (op == FileOp.Changes)
        {
            if (!isInBatch)
            {
                PreloadChanges(reader);
            }
            return;
        }
        if (isInBatch && ReadRouter.IsReadOnly(op))
        {
            // Its execution is refused, and a batch of listings would cost 64 times what a request may.
            return;
        }
        List<uint> inodes = footprint.Of(op, reader);
        foreach (uint number in inodes)
        {
            if (volume.InodeExists(number))
            {
                _ = volume.PeekInode(number);
            }
        }
        if (op == FileOp.Fenced)
        {
            LockFence.Read(ref reader);
            op = (FileOp)reader.U16();
        }
        if (op is FileOp.Read or FileOp.Write && inodes is [uint file])
        {
            reader.Handle();
            ulong offset = reader.U64();
            PreloadBlocks(volume.PeekInode(file), offset, op == FileOp.Read ? reader.U32() : (uint)reader.Remaining);
        }
    }

    private void PreloadChanges(WireReader reader)
    {
        reader.U64();
        for (int i = 0; i < FileLimits.MaxChanges && BatchedChange.TryRead(ref reader, out BatchedChange change); i++)
        {
            Preload(change.Operation, isInBatch: true);
        }
    }

    private void PreloadBlocks(in Inode inode, ulong offset, uint bytes)
    {
        if (!inode.IsRegular || inode.IsInline || offset >= inode.Size)
        {
            return;
        }
        long first = (long)(offset / Volume.BlockBytes);
        long end = (long)((Math.Min(inode.Size, offset + bytes) + Volume.BlockBytes - 1) / Volume.BlockBytes);
        for (long index = first; index < Math.Min(end, first + MaxBlocks); index++)
        {
            if (volume.MapOf(inode.Flags).Find(inode, index) is > 0 and var block)
            {
                volume.PreloadBlock(block);
            }
        }
    }
}
