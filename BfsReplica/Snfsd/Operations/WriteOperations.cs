using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Write, WriteParts, Allocate and Copy. Each write is checked first, and then cannot fail.</summary>
internal sealed class WriteOperations(Volume volume, HandleResolver handles, SpaceCheck space, QuotaCheck quota,
    FileContent content, Timestamps times, XattrStore xattrs, OrphanLists orphans)
{
    private const byte AppendFlag = 1;
    private const byte KeepSetIdsFlag = 2;

    public Errno Write(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        byte flags = reader.U8();
        ReadOnlySpan<byte> data = reader.ToEnd();
        int maxBytes = volume.Has(Feature.BulkWrites) && !caller.IsWriteBack ? FileLimits.MaxBulkWriteBytes
            : FileLimits.MaxTransferBytes;
        if (!reader.Ok || data.Length > maxBytes || flags > (AppendFlag | KeepSetIdsFlag))
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        if ((flags & AppendFlag) != 0)
        {
            offset = volume.GetInode(number).Size;
        }
        status = WriteAt(number, offset, data, flags, caller);
        return status == Errno.Ok ? volume.WithAttributes(number, ref body) : status;
    }

    /// <summary>Several writes to one file, in order. The first failure ends them; earlier ones stay.</summary>
    public Errno WriteParts(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        byte flags = reader.U8();
        int count = reader.U8();
        Span<(ulong Offset, int Bytes)> parts = stackalloc (ulong, int)[FileLimits.MaxParts];
        if (!TryReadParts(ref reader, parts, count, out ReadOnlySpan<byte> data) || (flags & ~KeepSetIdsFlag) != 0)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        for (int i = 0; i < count && status == Errno.Ok; i++)
        {
            status = WriteAt(number, parts[i].Offset, data[..parts[i].Bytes], flags, caller);
            data = data[parts[i].Bytes..];
        }
        return status == Errno.Ok ? volume.WithAttributes(number, ref body) : status;
    }

    /// <summary>fallocate(2): preallocates blocks, or punches a hole.</summary>
    public Errno Allocate(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        uint length = reader.U32();
        var change = (AllocateChange)reader.U8();
        if (!reader.Ok || length is 0 or > FileLimits.MaxAllocateBytes || change > AllocateChange.Free)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status == Errno.Ok)
        {
            int written = change == AllocateChange.Free ? 0 : (int)length;
            status = CheckWrite(volume.GetInode(number), offset, written, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        ref Inode inode = ref BeginWrite(number, out uint blocksBefore);
        if (change == AllocateChange.Free)
        {
            content.PunchHole(ref inode, offset, Math.Min(offset + length, inode.Size));
        }
        else
        {
            content.Preallocate(ref inode, offset, offset + length);
            if (change != AllocateChange.KeepSize)
            {
                inode.Size = Math.Max(inode.Size, offset + length);
            }
        }
        EndWrite(number, ref inode, blocksBefore, keepsSetIds: !volume.Has(Feature.SetGidByMembership), caller);
        return volume.WithAttributes(number, ref body);
    }

    /// <summary>copy_file_range(2): the data does not pass through a client.</summary>
    public Errno Copy(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle targetHandle, ulong targetOffset) = (reader.Handle(), reader.U64());
        (FileHandle sourceHandle, ulong sourceOffset) = (reader.Handle(), reader.U64());
        uint wanted = reader.U32();
        if (!reader.Ok || wanted > FileLimits.MaxCopyBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(targetHandle, caller, out uint target);
        if (status == Errno.Ok)
        {
            status = handles.ResolveSource(sourceHandle, out _);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode source = ref volume.GetInode(sourceHandle.Inode);
        if (!source.IsRegular)
        {
            return source.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (!caller.MayReadOpen(source))
        {
            return Errno.EACCES;
        }
        int length = (int)Math.Min(wanted, source.Size - Math.Min(source.Size, sourceOffset));
        bool overlaps = target == sourceHandle.Inode
            && Math.Max(sourceOffset, targetOffset) - Math.Min(sourceOffset, targetOffset) < (ulong)length;
        status = overlaps ? Errno.EINVAL : CheckWrite(volume.GetInode(target), targetOffset, length, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (length > 0)
        {
            ref Inode inode = ref BeginWrite(target, out uint blocksBefore);
            content.Copy(source, sourceOffset, ref inode, targetOffset, length);
            EndWrite(target, ref inode, blocksBefore, keepsSetIds: false, caller);
        }
        volume.WriteAttributes(target, ref body);
        body.U32((uint)length);
        return Errno.Ok;
    }

    /// <summary>Reads the ranges, and their data, whose length must be their sum.</summary>
    private static bool TryReadParts(ref WireReader reader, scoped Span<(ulong Offset, int Bytes)> parts, int count,
        out ReadOnlySpan<byte> data)
    {
        data = default;
        if (count is 0 or > FileLimits.MaxParts)
        {
            return false;
        }
        int total = 0;
        for (int i = 0; i < count; i++)
        {
            parts[i] = (reader.U64(), reader.U16());
            total += parts[i].Bytes;
        }
        data = reader.ToEnd();
        return reader.Ok && data.Length == total && total <= FileLimits.MaxTransferBytes;
    }

    /// <summary>Writes all of the data or, with an error, none of it.</summary>
    private Errno WriteAt(uint number, ulong offset, ReadOnlySpan<byte> data, byte flags, scoped in Caller caller)
    {
        Errno status = CheckWrite(volume.GetInode(number), offset, data.Length, caller);
        if (status != Errno.Ok || data.Length == 0)
        {
            return status;
        }
        ref Inode inode = ref BeginWrite(number, out uint blocksBefore);
        content.Write(ref inode, offset, data);
        EndWrite(number, ref inode, blocksBefore, keepsSetIds: (flags & KeepSetIdsFlag) != 0, caller);
        return Errno.Ok;
    }

    private Errno CheckWrite(in Inode inode, ulong offset, int length, scoped in Caller caller)
    {
        if (!inode.IsRegular)
        {
            return inode.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        if (!caller.MayUseOpen(inode, Permission.Write))
        {
            return Errno.EACCES;
        }
        if (inode.IsImmutable || (inode.IsProtected && offset < inode.Size))
        {
            return Errno.EPERM;
        }
        if (offset > FileContent.MaxFileBytes || (ulong)length > FileContent.MaxFileBytes - offset)
        {
            return Errno.EFBIG;
        }
        if (volume.Has(Feature.ClaimedZeros) && volume.Space.IsOvercommitted
            && content.HasZeroBlock(inode, offset, length))
        {
            return Errno.ENOSPC;
        }
        if (!space.HasBlocksFor(inode, content.MaxNewBlocksFor(inode, offset, length), caller))
        {
            return Errno.ENOSPC;
        }
        return quota.IsNeeded
            && !quota.Allows(inode.Uid, inode.Tree, 0, content.NewBlocksFor(inode, offset, length), caller)
            ? Errno.EDQUOT : Errno.Ok;
    }

    private ref Inode BeginWrite(uint number, out uint blocksBefore)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        blocksBefore = inode.Blocks;
        inode.DropFreed();
        return ref inode;
    }

    /// <summary>Updates the metadata of a file whose content has changed.</summary>
    private void EndWrite(uint number, ref Inode inode, uint blocksBefore, bool keepsSetIds, scoped in Caller caller)
    {
        orphans.OnBlocksChanged(inode, blocksBefore);
        caller.MarkChanged(ref inode, times.Next(caller));
        inode.MtimeNanos = times.DateOf(inode.CtimeNanos);
        xattrs.DropPrivileges(number, inode, caller);
        if (!keepsSetIds)
        {
            inode.Mode = caller.ModeAfterWrite(inode);
        }
    }
}
