using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Flags of files, as chattr(1) and lsattr(1) use them.
internal sealed partial class FuseSession
{
    private const uint GetFlags = 0x8008_6601;
    private const uint SetFlags = 0x4008_6602;
    private const uint ImmutableFlag = 0x10;
    private const uint AppendOnlyFlag = 0x20;

    /// <summary>FS_IOC_FSGETXATTR, with which the kernel reads the flags before it changes them.</summary>
    private const uint GetFsXattr = 0x801c_581f;
    private const int FsXattrBytes = 28;
    private const uint XflagImmutable = 0x8;
    private const uint XflagAppend = 0x10;

    private ValueTask Ioctl(FuseRequest request, ref FuseReader reader)
    {
        FuseIoctlIn call = reader.Take<FuseIoctlIn>();
        if (!reader.Ok)
        {
            return default;
        }
        if ((call.Command == GetFlags && call.OutSize == sizeof(uint))
            || (call.Command == GetFsXattr && call.OutSize == FsXattrBytes))
        {
            return ReplyFlagsAsync(request, _files.GetAttrAsync(request.Caller, request.Node), (int)call.OutSize);
        }
        if (call.Command is QuotaCalls.Set or QuotaCalls.List or QuotaCalls.Name)
        {
            return QuotaCall(request, call.Command, ref reader);
        }
        if (call.Command != SetFlags || call.InSize != sizeof(uint))
        {
            return Refuse(request, Errno.ENOTTY);
        }
        uint flags = reader.Take<uint>();
        return !reader.Ok ? default
            : (flags & ~(ImmutableFlag | AppendOnlyFlag)) != 0 ? Refuse(request, Errno.EOPNOTSUPP)
            : ReplyFlagsAsync(request, _files.ProtectAsync(request.Caller, request.Node,
                ((flags & ImmutableFlag) != 0 ? AttributeFlags.IsImmutable : 0)
                | ((flags & AppendOnlyFlag) != 0 ? AttributeFlags.IsAppendOnly : 0)), outBytes: 0);
    }

    /// <param name="outBytes">The size of the structure that begins with the flags; 0 if the caller wants none.</param>
    private async ValueTask ReplyFlagsAsync(FuseRequest request, ValueTask<Outcome<FileAttributes>> pending,
        int outBytes)
    {
        Outcome<FileAttributes> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
            return;
        }
        byte[] reply = new byte[Unsafe.SizeOf<FuseIoctlOut>() + outBytes];
        if (outBytes > 0)
        {
            uint flags = outBytes == sizeof(uint)
                ? FlagsOf(outcome.Value, ImmutableFlag, AppendOnlyFlag)
                : FlagsOf(outcome.Value, XflagImmutable, XflagAppend);
            MemoryMarshal.Write(reply.AsSpan(Unsafe.SizeOf<FuseIoctlOut>()), in flags);
        }
        Reply(request, reply);
    }

    private static uint FlagsOf(in FileAttributes file, uint immutable, uint appendOnly) =>
        ((file.Flags & AttributeFlags.IsImmutable) != 0 ? immutable : 0)
            | ((file.Flags & AttributeFlags.IsAppendOnly) != 0 ? appendOnly : 0);
}
