using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Copies within the drive, whose data no client has to see (copy_file_range(2)).</summary>
public sealed partial class FileService
{
    private Errno Copy(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle targetHandle, ulong targetOffset) = (reader.Handle(), reader.U64());
        (FileHandle sourceHandle, ulong sourceOffset) = (reader.Handle(), reader.U64());
        uint wanted = reader.U32();
        if (!reader.Ok || wanted > FileLimits.MaxCopyBytes)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveToChange(targetHandle, caller, out uint target);
        status = status == Errno.Ok ? Resolve(sourceHandle, out _) : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode source = ref _volume.GetInode(sourceHandle.Inode);
        if (!source.IsRegular || !MayRead(source, caller))
        {
            return source.IsRegular ? Errno.EACCES : source.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        int length = (int)Math.Min(wanted, source.Size - Math.Min(source.Size, sourceOffset));
        bool overlaps = target == sourceHandle.Inode
            && Math.Max(sourceOffset, targetOffset) - Math.Min(sourceOffset, targetOffset) < (ulong)length;
        status = overlaps ? Errno.EINVAL : CheckWrite(_volume.GetInode(target), targetOffset, length, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (length > 0)
        {
            ref Inode inode = ref _volume.ChangeInode(target);
            uint before = inode.Blocks;
            inode.ForgetFreed();
            CopyContent(source, sourceOffset, ref inode, targetOffset, length);
            NoteWritten(target, ref inode, before, caller);
            inode.Mode = caller.ModeOnceWritten(inode);
        }
        WriteAttributes(target, ref body);
        body.U32((uint)length);
        return Errno.Ok;
    }

    /// <summary>Block by block of the target, in which holes stay where the source has some too.</summary>
    private void CopyContent(in Inode source, ulong from, ref Inode target, ulong to, int length)
    {
        ulong end = to + (ulong)length;
        if (end > Inode.InlineBytes)
        {
            LeaveInode(ref target);
        }
        Span<byte> buffer = stackalloc byte[Volume.BlockBytes];
        while (to < end)
        {
            int count = (int)Math.Min(Volume.BlockBytes - (to % Volume.BlockBytes), end - to);
            if (target.IsInline || !IsHole(target, to, count) || !IsHole(source, from, count))
            {
                CopyOut(source, from, buffer[..count], pages: null, resultOffset: 0);
                CopyIn(ref target, to, buffer[..count]);
            }
            (from, to) = (from + (ulong)count, to + (ulong)count);
        }
        target.Size = Math.Max(target.Size, end);
    }

    /// <param name="count">Of bytes, at most as many as a block has: they lie in one or two.</param>
    private bool IsHole(in Inode inode, ulong offset, int count) => !inode.IsInline
        && MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes)) == 0
        && MapOf(inode).Find(inode, (long)((offset + (ulong)count - 1) / Volume.BlockBytes)) == 0;
}
