using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Extended attributes (xattr(7)).
internal sealed partial class FuseSession
{
    public static ReadOnlySpan<byte> AclName => "system.posix_acl_access"u8;

    private static ReadOnlySpan<byte> CapabilitiesName => "security.capability"u8;

    private ValueTask SetXattr(FuseRequest request, ref FuseReader reader)
    {
        FuseSetXattrIn set = reader.Take<FuseSetXattrIn>();
        ReadOnlySpan<byte> name = reader.Name();
        ReadOnlySpan<byte> value = reader.Bytes(set.Size);
        _copyUps.NoteMetadataSet(request.Node);
        NoteChange(request.Node, name);
        return !reader.Ok ? default
            : set.Flags > (uint)ExtendedChange.Replace ? Refuse(request, Errno.EINVAL)
            // Older kernels pass this on from any user, unchecked: its sender would be taken for capable.
            : value.IsEmpty && name.SequenceEqual(CapabilitiesName) ? Refuse(request, Errno.EINVAL)
            : value.Length > FileLimits.MaxExtendedBytes ? Refuse(request, Errno.ENOSPC)
            : ReplyStatusAsync(request, _files.SetXattrAsync(request.Caller, request.Node, name,
                (ExtendedChange)set.Flags, value));
    }

    private ValueTask RemoveXattr(FuseRequest request, ref FuseReader reader)
    {
        ReadOnlySpan<byte> name = reader.Name();
        NoteChange(request.Node, name);
        return !reader.Ok ? default
            : ReplyStatusAsync(request, _files.SetXattrAsync(request.Caller, request.Node, name,
                ExtendedChange.Remove, default));
    }

    private void NoteChange(FileHandle file, ReadOnlySpan<byte> name)
    {
        if (name.SequenceEqual(AclName))
        {
            _kernel.Rights.InvalidateAcl(file.Packed);
        }
    }

    private ValueTask GetXattr(FuseRequest request, bool lists, ref FuseReader reader)
    {
        FuseGetXattr get = reader.Take<FuseGetXattr>();
        ReadOnlySpan<byte> name = lists ? default : reader.Name();
        if (!reader.Ok)
        {
            return default;
        }
        if (name.SequenceEqual(CapabilitiesName))
        {
            _copyUps.NoteCapabilitiesRead(request.Node);
        }
        byte[] buffer = _readBuffers.Rent(FileLimits.MaxExtendedBytes);
        Memory<byte> room = buffer.AsMemory(Unsafe.SizeOf<FuseOutHeader>(), FileLimits.MaxExtendedBytes);
        return ReplyXattrAsync(request, (int)Math.Min(get.Size, FileLimits.MaxExtendedBytes), buffer,
            lists ? _files.ListXattrAsync(request.Caller, request.Node, room)
            : name.SequenceEqual(AclName) ? GetAclAsync(request, room)
            : _files.GetXattrAsync(request.Caller, request.Node, name, room));
    }

    /// <summary>The kernel caches the ACL, and checks permissions by it.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> GetAclAsync(FuseRequest request, Memory<byte> room)
    {
        Outcome<int> length = await _files.GetXattrAsync(request.Caller, request.Node, AclName, room);
        if (length.Error is Errno.Ok or Errno.ENODATA)
        {
            _kernel.Rights.NoteAclSent(request.Node.Packed, room.Span[..(length.Failed ? 0 : length.Value)]);
        }
        return length;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplyXattrAsync(FuseRequest request, int room, byte[] buffer,
        ValueTask<Outcome<int>> pending)
    {
        Outcome<int> outcome = await pending;
        if (outcome.Failed)
        {
            ReplyError(request, outcome.Error);
        }
        else if (room == 0)
        {
            ReplyStruct(request, new FuseGetXattr { Size = (uint)outcome.Value });
        }
        else if (room < outcome.Value)
        {
            ReplyError(request, Errno.ERANGE);
        }
        else
        {
            ReplyMessage(request, buffer.AsSpan(0, Unsafe.SizeOf<FuseOutHeader>() + outcome.Value), Errno.Ok);
        }
        _readBuffers.Return(buffer);
    }
}
