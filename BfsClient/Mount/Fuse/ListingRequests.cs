using System.Runtime.InteropServices;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>READDIR and READDIRPLUS.</summary>
internal sealed class ListingRequests(FileOperations files, RequestTable requests, PathResolver paths,
    AttributeEncoder encoder, KernelPages pages, KernelDentries dentries, HandleTable handles, ReadBuffers buffers)
{
    public ValueTask ReadDir(FuseRequest request, bool plus, ref FuseReader reader)
    {
        FuseReadIn read = reader.Take<FuseReadIn>();
        OpenFile directory = handles.Require(read.FileHandle, ref reader);
        // A listing may always be shorter than the kernel's buffer.
        int size = (int)Math.Min(read.Size, FuseConstants.MaxTransferBytes);
        return reader.Ok ? ReadDirAsync(request, directory, read.Offset, size, plus) : default;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadDirAsync(FuseRequest request, OpenFile directory, ulong cookie, int size, bool plus)
    {
        Errno error = await files.ReadDirectoryAsync(directory, cookie, size, request);
        if (error != Errno.Ok)
        {
            requests.ReplyError(request, error);
            return;
        }
        int head = Unsafe.SizeOf<FuseOutHeader>();
        byte[] buffer = buffers.Rent(size);
        int length = 0;
        while (files.TryPeekEntry(directory, out DirectoryEntry entry) &&
            TryPutEntry(buffer.AsSpan(head + length, size - length), directory, entry, plus, out int used))
        {
            length += used;
            directory.NextEntry();
        }
        requests.ReplyData(request, Errno.Ok, buffer, length);
        buffers.Return(buffer);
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
            // An entry without a node gives the kernel only the name. That is used for "." and "..", for a dirty file,
            // for an open file that has grown, and while no more dentries can be tracked.
            bool known = entry.HasValidAttributes && !NameRequests.IsDots(entry.Name) && dentries.HasRoomForListing
                && !pages.WouldExtend(entry.Attributes);
            FuseEntryOut node = known ? encoder.EntryOf(entry.Attributes) : default;
            if (known)
            {
                paths.NoteDentry(directory.Handle, entry.Name.ToArray(), entry.Attributes.Handle,
                    directory.Page!.Stamp.Lease);
            }
            MemoryMarshal.Write(room, in node);
        }
        FuseDirent dirent = new()
        {
            Inode = encoder.Numbers.Of(entry.Attributes.Handle),
            Offset = entry.NextCookie,
            NameLength = (uint)entry.Name.Length,
            Type = (entry.Attributes.Mode >> 12) & 0xF,
        };
        MemoryMarshal.Write(room[start..], in dirent);
        entry.Name.CopyTo(room[(start + Unsafe.SizeOf<FuseDirent>())..]);
        room[end..used].Clear();
        return true;
    }
}
