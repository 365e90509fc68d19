using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Listings.
internal sealed partial class FuseSession
{
    private ValueTask OpenDir(FuseRequest request, ref FuseReader reader)
    {
        reader.Take<FuseOpenIn>();
        return !reader.Ok ? default : ReplyOpenDirAsync(request, OpenDirAsync(request));
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<OpenFile>> OpenDirAsync(FuseRequest request)
    {
        Errno path = await CheckPathAsync(request);
        if (path != Errno.Ok)
        {
            return path;
        }
        Outcome<OpenFile> opened = await (NeedsAccessCheck(request, AccessMask.Read)
            ? CheckThenOpenAsync(request, AccessMask.Read, mode: null)
            : _files.OpenDirectoryAsync(request.Caller, request.Node));
        // Removed since this call found it: it is empty.
        return opened.Error == Errno.ESTALE && request.AcceptsRemoved
            ? _files.OpenDirectory(request.Caller, request.Node) : opened;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyOpenDirAsync(FuseRequest request, ValueTask<Outcome<OpenFile>> pending)
    {
        Outcome<OpenFile> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
        }
        else if (request.Abandoned)
        {
            Abandon(request, outcome.Value);
        }
        else
        {
            _retries.End(request.Caller.Pid);
            ReplyStruct(request, new FuseOpenOut { FileHandle = _handles.Add(outcome.Value) });
        }
    }

    private ValueTask ReadDir(FuseRequest request, bool plus, ref FuseReader reader)
    {
        FuseReadIn read = reader.Take<FuseReadIn>();
        if (!reader.Ok)
        {
            return default;
        }
        // A listing may always be shorter than the kernel's buffer.
        int size = (int)Math.Min(read.Size, FuseConstants.MaxTransferBytes);
        return _handles.Find(read.FileHandle) is { } directory
            ? ReadDirAsync(request, directory, read.Offset, size, plus) : Refuse(request, Errno.EBADF);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadDirAsync(FuseRequest request, OpenFile directory, ulong cookie, int size, bool plus)
    {
        Errno error = await _files.ReadDirectoryAsync(directory, cookie, size, request);
        if (error != Errno.Ok)
        {
            ReplyError(request, error);
            return;
        }
        int head = Unsafe.SizeOf<FuseOutHeader>();
        byte[] buffer = _readBuffers.Rent(size);
        int length = 0;
        while (_files.TryPeekEntry(directory, out DirectoryEntry entry) &&
            TryPutEntry(buffer.AsSpan(head + length, size - length), directory, entry, plus, out int used))
        {
            length += used;
            _files.NextEntry(directory);
        }
        ReplyMessage(request, buffer.AsSpan(0, head + length), Errno.Ok);
        _readBuffers.Return(buffer);
    }

    private bool TryPutEntry(Span<byte> room, OpenFile directory, in DirectoryEntry entry, bool plus, out int used)
    {
        int start = plus ? Unsafe.SizeOf<FuseEntryOut>() : 0;
        int end = start + Unsafe.SizeOf<FuseDirent>() + entry.Name.Length;
        used = FuseConstants.Align8(end);
        if (used > room.Length)
        {
            return false;
        }
        if (plus)
        {
            // Without a node the kernel takes only the name: for "." and "..", and while the file is dirty.
            bool known = entry.HasValidAttributes && !IsDots(entry.Name);
            FuseEntryOut node = known ? EntryOf(entry.Attributes) : default;
            if (known)
            {
                NoteDentry(directory.Handle, entry.Name.ToArray(), entry.Attributes.Handle,
                    directory.Page!.Stamp.Lease);
            }
            MemoryMarshal.Write(room, in node);
        }
        FuseDirent dirent = new()
        {
            Inode = _inodeNumbers.Of(entry.Attributes.Handle),
            Offset = entry.NextCookie,
            NameLength = (uint)entry.Name.Length,
            Type = (entry.Attributes.Mode >> 12) & 0xF,
        };
        MemoryMarshal.Write(room[start..], in dirent);
        entry.Name.CopyTo(room[(start + Unsafe.SizeOf<FuseDirent>())..]);
        room[end..used].Clear();
        return true;
    }

    private static bool IsDots(ReadOnlySpan<byte> name) => name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);
}
