using System.Runtime.InteropServices;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>The flags of files, for chattr(1) and lsattr(1), and the ioctls of the commands.</summary>
internal sealed class IoctlRequests(FileOperations files, RequestTable requests, HandleTable handles)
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

    public ValueTask Ioctl(FuseRequest request, ref FuseReader reader)
    {
        FuseIoctlIn call = reader.Take<FuseIoctlIn>();
        if (!reader.Ok)
        {
            return default;
        }
        if ((call.Command == GetFlags && call.OutSize == sizeof(uint))
            || (call.Command == GetFsXattr && call.OutSize == FsXattrBytes))
        {
            return ReplyFlagsAsync(request, files.GetAttrAsync(request.Caller, request.Node), (int)call.OutSize);
        }
        if (call.Command is QuotaCalls.Set or QuotaCalls.List or QuotaCalls.Name)
        {
            return QuotaCall(request, call.Command, ref reader);
        }
        if (call.Command == RewriteCalls.Begin)
        {
            return BeginRewriteAsync(request);
        }
        if (EncryptionCalls.Includes(call.Command))
        {
            byte[] arguments = reader.Bytes(reader.Take<ushort>()).ToArray();
            return reader.Ok ? EncryptionCallAsync(request, call.Command, arguments) : default;
        }
        if (call.Command is RewriteCalls.Step or RewriteCalls.StepKeys)
        {
            (OpenFile file, ulong offset) = (handles.Require(call.FileHandle, ref reader), reader.Take<ulong>());
            return reader.Ok ? RewriteAsync(request, call.Command == RewriteCalls.Step
                ? files.RewriteAsync(file, offset, request) : files.RewriteKeysAsync(file, offset, request)) : default;
        }
        if (call.Command != SetFlags || call.InSize != sizeof(uint))
        {
            return requests.Refuse(request, Errno.ENOTTY);
        }
        uint flags = reader.Take<uint>();
        reader.Require((flags & ~(ImmutableFlag | AppendOnlyFlag)) == 0, Errno.EOPNOTSUPP);
        AttributeFlags immutable = (flags & ImmutableFlag) != 0 ? AttributeFlags.IsImmutable : 0;
        AttributeFlags appendOnly = (flags & AppendOnlyFlag) != 0 ? AttributeFlags.IsAppendOnly : 0;
        return !reader.Ok ? default
            : ReplyFlagsAsync(request, files.ProtectAsync(request.Caller, request.Node, immutable | appendOnly), 0);
    }

    /// <param name="outBytes">The size of the structure that begins with the flags; 0 if the caller wants none.</param>
    private async ValueTask ReplyFlagsAsync(FuseRequest request, ValueTask<Outcome<FileAttributes>> pending,
        int outBytes)
    {
        Outcome<FileAttributes> outcome = await pending;
        byte[] reply = new byte[Unsafe.SizeOf<FuseIoctlOut>() + outBytes];
        if (outBytes > 0)
        {
            uint flags = outBytes == sizeof(uint)
                ? FlagsOf(outcome.Value, ImmutableFlag, AppendOnlyFlag)
                : FlagsOf(outcome.Value, XflagImmutable, XflagAppend);
            MemoryMarshal.Write(reply.AsSpan(Unsafe.SizeOf<FuseIoctlOut>()), in flags);
        }
        requests.Reply(request, outcome.Error, reply);
    }

    private static uint FlagsOf(in FileAttributes file, uint immutable, uint appendOnly) =>
        ((file.Flags & AttributeFlags.IsImmutable) != 0 ? immutable : 0)
            | ((file.Flags & AttributeFlags.IsAppendOnly) != 0 ? appendOnly : 0);

    private async ValueTask BeginRewriteAsync(FuseRequest request)
    {
        Outcome<int> layout = await files.BeginRewriteAsync(request.Node);
        Reply(request, layout.Error, layout.Value, default);
    }

    private async ValueTask EncryptionCallAsync(FuseRequest request, uint command, byte[] arguments)
    {
        Outcome<byte[]> result = await EncryptionRequests.ExecuteAsync(files, request, command, arguments);
        Reply(request, result.Error, result.Value?.Length ?? 0, result.Value);
    }

    private async ValueTask RewriteAsync(FuseRequest request, ValueTask<Outcome<RewriteStep>> pending)
    {
        Outcome<RewriteStep> step = await pending;
        RewritePosition[] next = [new(step.Value.Next, step.Value.Bytes, step.Value.IsBusy ? 1 : 0)];
        Reply(request, step.Error, result: 0, MemoryMarshal.AsBytes<RewritePosition>(next));
    }

    private ValueTask QuotaCall(FuseRequest request, uint command, ref FuseReader reader)
    {
        QuotaChange change = command == QuotaCalls.Set ? reader.Take<QuotaChange>() : default;
        ulong argument = command != QuotaCalls.Set ? reader.Take<ulong>() : 0;
        reader.Require(!request.Node.IsOfSnapshot(), Errno.EROFS);
        return !reader.Ok ? default : command switch
        {
            QuotaCalls.Set => SetQuotaAsync(request, change),
            QuotaCalls.List => ListQuotasAsync(request, argument),
            _ => FindNameAsync(request, FileHandle.Unpack(argument)),
        };
    }

    private async ValueTask SetQuotaAsync(FuseRequest request, QuotaChange change) =>
        ReplyQuotaCall(request, await files.SetQuotaAsync(request.Caller, request.Node, (QuotaKind)change.Kind,
            change.Uid, change.MostBytes, change.MostFiles), default);

    private async ValueTask ListQuotasAsync(FuseRequest request, ulong first)
    {
        byte[] body = new byte[QuotaCalls.ListBytes];
        Outcome<int> outcome = await files.GetQuotasAsync(request.Caller, request.Node, first, body);
        ReplyQuotaCall(request, outcome.Error, body.AsSpan(0, outcome.Value));
    }

    private async ValueTask FindNameAsync(FuseRequest request, FileHandle directory)
    {
        Outcome<FoundName> outcome = await files.FindNameAsync(request.Caller, directory);
        ReplyQuotaCall(request, outcome.Error,
            [.. BitConverter.GetBytes(outcome.Value.Directory.Packed), .. outcome.Value.Name.Span]);
    }

    /// <summary>The ioctl returns the length of its output.</summary>
    private void ReplyQuotaCall(FuseRequest request, Errno error, ReadOnlySpan<byte> got) =>
        Reply(request, error, got.Length, got);

    private void Reply(FuseRequest request, Errno error, int result, ReadOnlySpan<byte> got)
    {
        if (error != Errno.Ok)
        {
            requests.ReplyError(request, error);
            return;
        }
        int head = Unsafe.SizeOf<FuseOutHeader>(), start = head + Unsafe.SizeOf<FuseIoctlOut>();
        byte[] message = new byte[start + got.Length];
        MemoryMarshal.Write(message.AsSpan(head), new FuseIoctlOut { Result = result });
        got.CopyTo(message.AsSpan(start));
        requests.ReplyData(request, Errno.Ok, message, message.Length - head);
    }
}
