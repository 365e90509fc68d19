using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>Write, WriteParts, Allocate and Copy. Each write is checked first, and then cannot fail.</summary>
internal sealed class WriteOperations(Volume volume, HandleResolver handles, FileContent content, WriteScope scope)
{
    private const byte AppendFlag = 1;
    public const byte KeepSetIdsFlag = 2;

    private int KnownFlags => KeepSetIdsFlag | (volume.Has(Feature.Encryption) ? EncryptedBlocks.WriteFlag : 0);

    public Errno Write(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        byte flags = WriteFlags.Read(ref reader, volume.Has(Feature.OrderedWrites), out ulong minSizeBytes);
        ReadOnlySpan<byte> data = reader.ToEnd();
        int maxBytes = volume.Has(Feature.BulkWrites) && !caller.IsWriteBack ? FileLimits.MaxBulkWriteBytes
            : FileLimits.MaxTransferBytes;
        if (!reader.Ok || data.Length > maxBytes || (flags & ~(AppendFlag | KnownFlags)) != 0)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, minSizeBytes, caller, out uint number);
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
        byte flags = WriteFlags.Read(ref reader, volume.Has(Feature.OrderedWrites), out ulong minSizeBytes);
        int count = reader.U8();
        Span<(ulong Offset, int Bytes)> parts = stackalloc (ulong, int)[FileLimits.MaxParts];
        if (!TryReadParts(ref reader, parts, count, out ReadOnlySpan<byte> data) || (flags & ~KnownFlags) != 0)
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, minSizeBytes, caller, out uint number);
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
            status = change == AllocateChange.Free ? scope.CheckHole(volume.GetInode(number), offset, length, caller)
                : scope.Check(volume.GetInode(number), offset, (int)length, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (change == AllocateChange.Free
            && !EncryptionRules.MayCutAt(volume.GetInode(number), offset | length, caller))
        {
            return Errno.ENOKEY;
        }
        ref Inode inode = ref scope.Begin(number, out uint blocksBefore);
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
        scope.End(number, ref inode, blocksBefore, keepsSetIds: !volume.Has(Feature.SetGidByMembership), caller);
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
        if (!EncryptionRules.MayCopy(source, volume.GetInode(target), caller))
        {
            return Errno.EXDEV;
        }
        int length = (int)Math.Min(wanted, source.Size - Math.Min(source.Size, sourceOffset));
        if (content.Chunks.Shows(source, sourceOffset, sourceOffset + (ulong)length))
        {
            return Errno.EREMOTE;
        }
        bool overlaps = target == sourceHandle.Inode
            && Math.Max(sourceOffset, targetOffset) - Math.Min(sourceOffset, targetOffset) < (ulong)length;
        status = overlaps ? Errno.EINVAL : scope.Check(volume.GetInode(target), targetOffset, length, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (length > 0)
        {
            ref Inode inode = ref scope.Begin(target, out uint blocksBefore);
            content.Copy(source, sourceOffset, ref inode, targetOffset, length);
            scope.End(target, ref inode, blocksBefore, keepsSetIds: false, caller);
        }
        volume.WriteAttributes(target, ref body);
        body.U32((uint)length);
        return Errno.Ok;
    }

    /// <summary>Reads the ranges, and their data, whose length must be their sum.</summary>
    public static bool TryReadParts(scoped ref WireReader reader, scoped Span<(ulong Offset, int Bytes)> parts,
        int count, out ReadOnlySpan<byte> data)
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

    private Errno Resolve(FileHandle handle, ulong minSizeBytes, scoped in Caller caller, out uint number)
    {
        Errno status = handles.ResolveToChange(handle, caller, out number);
        return status == Errno.Ok && volume.GetInode(number).Size < minSizeBytes ? Errno.ERANGE : status;
    }

    /// <summary>Writes all of the data or, with an error, none of it.</summary>
    private Errno WriteAt(uint number, ulong offset, ReadOnlySpan<byte> data, byte flags, scoped in Caller caller)
    {
        Errno status = scope.Check(volume.GetInode(number), offset, data.Length, caller);
        if (status == Errno.Ok)
        {
            status = EncryptionRules.CheckWrite(volume.GetInode(number), offset, data.Length, flags, caller);
        }
        if (status != Errno.Ok || data.Length == 0)
        {
            return status;
        }
        ref Inode inode = ref scope.Begin(number, out uint blocksBefore);
        content.Write(ref inode, offset, data);
        scope.End(number, ref inode, blocksBefore, keepsSetIds: (flags & KeepSetIdsFlag) != 0, caller);
        return Errno.Ok;
    }
}
