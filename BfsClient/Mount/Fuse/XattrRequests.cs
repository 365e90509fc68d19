using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Extended attributes (xattr(7)).</summary>
internal sealed class XattrRequests(FileOperations files, RequestTable requests, KernelRights rights,
    CopyUpDetector copyUps, ReadBuffers buffers)
{
    public ValueTask SetXattr(FuseRequest request, ref FuseReader reader)
    {
        FuseSetXattrIn set = reader.Take<FuseSetXattrIn>();
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> value = reader.Bytes(set.Size);
        copyUps.NoteMetadataSet(request.Node);
        NoteChange(request.Node, name);
        reader.Require(set.Flags <= (uint)ExtendedChange.Replace, Errno.EINVAL);
        // Older kernels pass empty capabilities on from any user without a check, and the sender would then count as
        // capable.
        reader.Require(!(value.IsEmpty && name.SequenceEqual(XattrNames.Capabilities)), Errno.EINVAL);
        reader.Require(value.Length <= FileLimits.MaxExtendedBytes, Errno.ENOSPC);
        return !reader.Ok ? default
            : requests.ReplyStatusAsync(request, files.SetXattrAsync(request.Caller, request.Node, name,
                (ExtendedChange)set.Flags, value));
    }

    public ValueTask RemoveXattr(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        NoteChange(request.Node, name);
        return !reader.Ok ? default
            : requests.ReplyStatusAsync(request, files.SetXattrAsync(request.Caller, request.Node, name,
                ExtendedChange.Remove, default));
    }

    private void NoteChange(FileHandle file, ReadOnlySpan<byte> name)
    {
        if (name.SequenceEqual(XattrNames.AccessAcl))
        {
            rights.InvalidateAcl(file.Packed);
        }
    }

    public ValueTask GetXattr(FuseRequest request, bool lists, ref FuseReader reader)
    {
        FuseGetXattr get = reader.Take<FuseGetXattr>();
        ReadOnlySpan<byte> name = lists ? default : reader.Name();
        if (!reader.Ok)
        {
            return default;
        }
        if (name.SequenceEqual(XattrNames.Capabilities))
        {
            copyUps.NoteCapabilitiesRead(request.Node);
        }
        byte[] buffer = buffers.Rent(FileLimits.MaxExtendedBytes);
        Memory<byte> room = buffer.AsMemory(Unsafe.SizeOf<FuseOutHeader>(), FileLimits.MaxExtendedBytes);
        ValueTask<Outcome<int>> pending = name switch
        {
            _ when lists => files.ListXattrAsync(request.Caller, request.Node, room),
            _ when name.SequenceEqual(XattrNames.AccessAcl) => GetAclAsync(request, room),
            _ when name.SequenceEqual(XattrNames.SelinuxLabel) => GetLabelAsync(request, room),
            _ => files.GetXattrAsync(request.Caller, request.Node, name, room),
        };
        return ReplyXattrAsync(request, (int)Math.Min(get.Size, FileLimits.MaxExtendedBytes), buffer, pending);
    }

    /// <summary>The kernel caches the ACL, and checks permissions by it.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> GetAclAsync(FuseRequest request, Memory<byte> room)
    {
        Outcome<int> length = await files.GetXattrAsync(request.Caller, request.Node, XattrNames.AccessAcl, room);
        if (length.Error is Errno.Ok or Errno.ENODATA)
        {
            rights.NoteAclSent(request.Node.Packed, room.Span[..(length.Failed ? 0 : length.Value)]);
        }
        return length;
    }

    /// <summary>
    /// The drive stores SELinux labels that programs set, but labels no file itself. A missing label gives EOPNOTSUPP,
    /// after which "ls -l" stops asking.
    /// </summary>
    private async ValueTask<Outcome<int>> GetLabelAsync(FuseRequest request, Memory<byte> room)
    {
        Outcome<int> length = await files.GetXattrAsync(request.Caller, request.Node, XattrNames.SelinuxLabel, room);
        return length.Error == Errno.ENODATA ? Errno.EOPNOTSUPP : length;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyXattrAsync(FuseRequest request, int room, byte[] buffer,
        ValueTask<Outcome<int>> pending)
    {
        Outcome<int> outcome = await pending;
        if (outcome.Failed || room == 0)
        {
            requests.ReplyStruct(request, new FuseGetXattr { Size = (uint)outcome.Value }, outcome.Error);
        }
        else
        {
            requests.ReplyData(request, room < outcome.Value ? Errno.ERANGE : Errno.Ok, buffer, outcome.Value);
        }
        buffers.Return(buffer);
    }
}
