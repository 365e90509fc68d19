using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>Blocks that a file gets before it is written, and loses without being shortened (fallocate(2)).</summary>
public sealed partial class FileService
{
    private Errno Allocate(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong offset = reader.U64();
        uint length = reader.U32();
        var change = (AllocateChange)reader.U8();
        if (!reader.Ok || length is 0 or > FileLimits.MaxAllocateBytes || change > AllocateChange.Free)
        {
            return Errno.EINVAL;
        }
        Errno status = ResolveToChange(handle, caller, out uint number);
        status = status == Errno.Ok
            ? CheckWrite(_volume.GetInode(number), offset, change == AllocateChange.Free ? 0 : (int)length, caller)
            : status;
        if (status != Errno.Ok)
        {
            return status;
        }
        ref Inode inode = ref _volume.ChangeInode(number);
        uint before = inode.Blocks;
        inode.ForgetFreed();
        if (change == AllocateChange.Free)
        {
            Free(ref inode, offset, Math.Min(offset + length, inode.Size));
        }
        else
        {
            Fill(ref inode, offset, offset + length);
            inode.Size = change == AllocateChange.KeepSize ? inode.Size : Math.Max(inode.Size, offset + length);
        }
        NoteWritten(number, ref inode, before, caller);
        inode.Mode = _volume.Version < 4 ? inode.Mode : caller.ModeOnceWritten(inode);
        return WithAttributes(number, ref body);
    }

    /// <summary>Puts blocks of zeros where there are none.</summary>
    private void Fill(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline && end <= Inode.InlineBytes)
        {
            return;
        }
        LeaveInode(ref inode);
        for (ulong at = offset / Volume.BlockBytes; at * Volume.BlockBytes < end; at++)
        {
            MapOf(inode).FindOrAdd(ref inode, (long)at, clear: true);
        }
    }

    /// <summary>What is there becomes zeros: whole blocks are freed, parts of others cleared.</summary>
    private void Free(ref Inode inode, ulong offset, ulong end)
    {
        if (inode.IsInline)
        {
            Span<byte> content = inode.Content;
            content[(int)Math.Min(offset, end)..(int)end].Clear();
            return;
        }
        while (offset < end)
        {
            int within = (int)(offset % Volume.BlockBytes);
            int length = (int)Math.Min((ulong)(Volume.BlockBytes - within), end - offset);
            // Nothing of the file is behind its end.
            bool isWhole = within == 0 && (length == Volume.BlockBytes || end == inode.Size);
            if (MapOf(inode).Find(inode, (long)(offset / Volume.BlockBytes)) is > 0 and var block)
            {
                if (isWhole)
                {
                    MapOf(inode).Remove(ref inode, (long)(offset / Volume.BlockBytes));
                }
                else
                {
                    _volume.ChangeBlock(block, within, length).Clear();
                }
            }
            offset += (ulong)length;
        }
        ReturnToInode(ref inode);
    }
}
