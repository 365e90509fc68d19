using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>copy_file_range and fallocate, which the replicas execute in parts of bounded size.</summary>
internal sealed class RangeOperations(WriteBuffer writes, OpenInodeTable open, AttributeOperations attributes,
    SeekOperations seeks)
{
    /// <summary>The most that one call copies, so that programs can handle signals in between.</summary>
    private const uint MaxCopyBytes = 64 << 20;

    private const uint MaxCloneBytes = ChunkWire.MaxCloneBytes;

    /// <summary>Up to this size reading and writing is faster: the data may be cached, and no call waits.</summary>
    private const ulong SmallCopyBytes = 256 * 1024;

    /// <inheritdoc cref="FileOperations.CopyAsync"/>
    public async ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target,
        ulong targetOffset, ulong length, CallToken? call)
    {
        await writes.FlushAsync(source.Inode);
        bool clones = (source.Inode.Cached.Last.Flags & AttributeFlags.HasChunks) != 0;
        if (clones && (sourceOffset % ChunkWire.WindowBytes != 0 || targetOffset % ChunkWire.WindowBytes != 0))
        {
            // Copy would stop short at the first chunk.
            return Errno.EOPNOTSUPP;
        }
        if (source.Handle.IsOfSnapshot() && !clones)
        {
            // The kernel then reads and writes.
            return Errno.EXDEV;
        }
        await writes.FlushAsync(target.Inode);
        ulong size = source.Inode.Cached.Last.SizeBytes;
        // A Copy has one set of credentials for both files. And only writes are diverted to a conflict file.
        if ((!clones && Math.Min(length, size - Math.Min(size, sourceOffset)) <= SmallCopyBytes)
            || !source.Opener.Equals(target.Opener) || target.ConflictFile != default)
        {
            return Errno.EOPNOTSUPP;
        }
        (FileOp op, uint maxPart, uint max) = clones ? (FileOp.Clone, MaxCloneBytes, MaxCloneBytes)
            : (FileOp.Copy, (uint)FileLimits.MaxCopyBytes, MaxCopyBytes);
        uint wanted = (uint)Math.Min(length, max), copied = 0, setId = target.Inode.SetId;
        while (copied < wanted)
        {
            Outcome<uint> part = await CopyPartAsync(op, source, sourceOffset + copied, target, targetOffset + copied,
                Math.Min(wanted - copied, maxPart), call);
            if (part.Failed && copied == 0)
            {
                // A Clone overestimates the space that it needs, so reading and writing may still fit.
                return part.Error == Errno.EREMOTE || (clones && part.Error is Errno.ENOSPC or Errno.EDQUOT)
                    ? Errno.EOPNOTSUPP : part.Error;
            }
            if (part.Failed || part.Value == 0)
            {
                break;
            }
            copied += part.Value;
            open.ReportSetIdChange(target.Inode, setId);
            if (clones && copied % ChunkWire.WindowBytes != 0)
            {
                break;
            }
        }
        return copied;
    }

    /// <inheritdoc cref="FileOperations.AllocateAsync"/>
    public async ValueTask<Errno> AllocateAsync(OpenFile file, ulong offset, ulong length, AllocateChange change,
        CallToken? call)
    {
        await writes.FlushAsync(file.Inode);
        uint setId = file.Inode.SetId;
        ulong end = offset + length;
        while (offset < end)
        {
            ulong blocks = file.Inode.Cached.Last.Blocks512;
            // Parts end at block boundaries.
            ulong part = Math.Min(end - offset, FileLimits.MaxAllocateBytes - (offset % FileLimits.MaxAllocateBytes));
            byte[] arguments = [.. BitConverter.GetBytes(offset), .. BitConverter.GetBytes((uint)part), (byte)change];
            Outcome<FileAttributes> outcome = await attributes.MutateAsync(
                new OpaqueMutation(FileOp.Allocate, file.Opener, file.Handle, arguments), call);
            if (outcome.Failed)
            {
                return outcome.Error;
            }
            offset += part;
            open.ReportSetIdChange(file.Inode, setId);
            if (change != AllocateChange.Free)
            {
                continue;
            }
            // There is nothing to free beyond the file's last block, or in a hole.
            const ulong Block = FileRules.BlockBytes;
            end = Math.Min(end, (outcome.Value.SizeBytes + Block - 1) / Block * Block);
            if (offset < end && outcome.Value.Blocks512 == blocks)
            {
                Outcome<ulong> data = await seeks.SeekAtReplicasAsync(file, offset, SeekTarget.Data, call);
                if (data.Error is Errno.Ok or Errno.ENXIO)
                {
                    offset = data.Failed ? end : data.Value;
                }
            }
        }
        return Errno.Ok;
    }

    private async ValueTask<Outcome<uint>> CopyPartAsync(FileOp op, OpenFile source, ulong sourceOffset,
        OpenFile target, ulong targetOffset, uint length, CallToken? call)
    {
        byte[] arguments = new byte[(2 * sizeof(ulong)) + FileHandle.SizeBytes + sizeof(uint)];
        WireWriter writer = new(arguments);
        writer.U64(targetOffset);
        writer.Handle(source.Handle);
        writer.U64(sourceOffset);
        writer.U32(length);
        OpaqueMutation copy = new(op, target.Opener, target.Handle, arguments);
        Outcome<FileAttributes> changed = await attributes.MutateAsync(copy, call);
        return changed.Failed ? changed.Error : copy.Result.Copied;
    }
}
