using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// The ioctls of "bfs quota".
internal sealed partial class FuseSession
{
    private ValueTask QuotaCall(FuseRequest request, uint command, ref FuseReader reader)
    {
        QuotaChange change = command == QuotaCalls.Set ? reader.Take<QuotaChange>() : default;
        ulong argument = command != QuotaCalls.Set ? reader.Take<ulong>() : 0;
        return !reader.Ok ? default : request.Node.IsOfSnapshot() ? Refuse(request, Errno.EROFS) : command switch
        {
            QuotaCalls.Set => SetQuotaAsync(request, change),
            QuotaCalls.List => ListQuotasAsync(request, argument),
            _ => FindNameAsync(request, FileHandle.Unpack(argument)),
        };
    }

    private async ValueTask SetQuotaAsync(FuseRequest request, QuotaChange change) =>
        ReplyQuotaCall(request, await _files.SetQuotaAsync(request.Caller, request.Node, (QuotaKind)change.Kind,
            change.Uid, change.MostBytes, change.MostFiles), default);

    private async ValueTask ListQuotasAsync(FuseRequest request, ulong first)
    {
        byte[] body = new byte[QuotaCalls.ListBytes];
        Outcome<int> outcome = await _files.GetQuotasAsync(request.Caller, request.Node, first, body);
        ReplyQuotaCall(request, outcome.Error, body.AsSpan(0, outcome.Value));
    }

    private async ValueTask FindNameAsync(FuseRequest request, FileHandle directory)
    {
        Outcome<FoundName> outcome = await _files.FindNameAsync(request.Caller, directory);
        ReplyQuotaCall(request, outcome.Error,
            [.. BitConverter.GetBytes(outcome.Value.Directory.Packed), .. outcome.Value.Name.Span]);
    }

    /// <summary>The ioctl returns the length of its output.</summary>
    private void ReplyQuotaCall(FuseRequest request, Errno error, ReadOnlySpan<byte> got)
    {
        if (error != Errno.Ok)
        {
            // The kernel would take ENOSYS to mean that the mount supports no ioctl at all.
            ReplyError(request, error is Errno.ENOSYS or Errno.EROFS ? Errno.EOPNOTSUPP : error);
            return;
        }
        int head = Unsafe.SizeOf<FuseOutHeader>(), start = head + Unsafe.SizeOf<FuseIoctlOut>();
        byte[] message = new byte[start + got.Length];
        MemoryMarshal.Write(message.AsSpan(head), new FuseIoctlOut { Result = got.Length });
        got.CopyTo(message.AsSpan(start));
        ReplyMessage(request, message, Errno.Ok);
    }
}
