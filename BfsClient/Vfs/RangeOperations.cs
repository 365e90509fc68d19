using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Copies that the replicas make.
public sealed partial class RemoteFileSystem
{
    /// <summary>One call copies no more, so that signals are heeded in between.</summary>
    private const uint MostCopiedBytes = 64 << 20;

    private const ulong ShortBytes = 256 * 1024;

    public async ValueTask<Outcome<uint>> CopyAsync(OpenFile source, ulong sourceOffset, OpenFile target,
        ulong targetOffset, ulong length, CallToken? call)
    {
        await _writes.FlushAsync(source.Inode);
        await _writes.FlushAsync(target.Inode);
        if (!IsWorthCopying(source, sourceOffset, length) || !HaveSameRights(source, target))
        {
            return Errno.EOPNOTSUPP;
        }
        uint most = (uint)Math.Min(length, MostCopiedBytes), copied = 0, setId = target.Inode.SetId;
        while (copied < most)
        {
            Outcome<uint> part = await CopyPartAsync(source, sourceOffset + copied, target, targetOffset + copied,
                Math.Min(most - copied, FileLimits.MaxCopyBytes), call);
            if (part.Failed && copied == 0)
            {
                return part.Error == Errno.ENOSYS ? Errno.EOPNOTSUPP : part.Error;
            }
            if (part.Failed || part.Value == 0)
            {
                break;
            }
            copied += part.Value;
            TellSetId(target.Inode, setId);
        }
        return copied;
    }

    /// <summary>
    /// Short files are read and written faster: their content may be here, and nobody waits for the replicas.
    /// </summary>
    private static bool IsWorthCopying(OpenFile source, ulong offset, ulong length) =>
        Math.Min(length, source.Inode.Cached.Last.SizeBytes - Math.Min(source.Inode.Cached.Last.SizeBytes, offset))
            > ShortBytes;

    /// <summary>An operation has one caller, who must be allowed both.</summary>
    private static bool HaveSameRights(OpenFile source, OpenFile target) => source.Opener.Equals(target.Opener);

    private async ValueTask<Outcome<uint>> CopyPartAsync(OpenFile source, ulong sourceOffset, OpenFile target,
        ulong targetOffset, uint length, CallToken? call)
    {
        byte[] arguments = new byte[(2 * sizeof(ulong)) + FileHandle.SizeBytes + sizeof(uint)];
        WireWriter writer = new(arguments);
        writer.U64(targetOffset);
        writer.Handle(source.Handle);
        writer.U64(sourceOffset);
        writer.U32(length);
        OpaqueMutation copying = new(FileOp.Copy, target.Opener, target.Handle, arguments);
        Outcome<FileAttributes> changed = await ChangedAttributesAsync(copying, call);
        return changed.Failed ? changed.Error : copying.Result.Copied;
    }
}
