using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Extended attributes, and the flags of chattr(1).</summary>
internal sealed class XattrOperations(OrderedRpc rpc, Mutator mutator, WriteBuffer writes, OpenInodeTable open,
    AttributeOperations attributes)
{
    /// <inheritdoc cref="FileOperations.GetXattrAsync"/>
    public ValueTask<Outcome<int>> GetAsync(in Credentials cred, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value, CallToken? call)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetExtended, cred, file);
        writer.Name(name);
        AttributeFlags flag = name switch
        {
            _ when name.SequenceEqual("system.posix_acl_access"u8) => AttributeFlags.HasAccessList,
            _ when name.SequenceEqual("system.posix_acl_default"u8) => AttributeFlags.HasDefaultList,
            _ => AttributeFlags.HasExtended,
        };
        return ReadIfFlaggedAsync(cred, buffer.Written(writer), value, flag, Errno.ENODATA, call);
    }

    /// <inheritdoc cref="FileOperations.ListXattrAsync"/>
    public ValueTask<Outcome<int>> ListAsync(in Credentials cred, FileHandle file, Memory<byte> names, CallToken? call)
    {
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.ListExtended, cred, file);
        return ReadIfFlaggedAsync(cred, buffer.Written(writer), names, AttributeFlags.HasExtended, Errno.Ok, call);
    }

    public ValueTask<Errno> SetAsync(in Credentials cred, FileHandle file, ReadOnlySpan<byte> name,
        ExtendedChange change, ReadOnlySpan<byte> value, CallToken? call)
    {
        byte[] arguments = new byte[sizeof(ushort) + name.Length + 1 + value.Length];
        WireWriter writer = new(arguments);
        writer.Name(name);
        writer.U8((byte)change);
        writer.Bytes(value);
        return FlushThenSetAsync(new OpaqueMutation(FileOp.SetExtended, cred, file, arguments), call);
    }

    /// <inheritdoc cref="FileOperations.ProtectAsync"/>
    public async ValueTask<Outcome<FileAttributes>> ProtectAsync(Credentials cred, FileHandle file,
        AttributeFlags protection, CallToken? call)
    {
        if (open.Find(file) is { } inode)
        {
            await writes.FlushAsync(inode);
        }
        OpaqueMutation mutation = new(FileOp.Protect, cred, file, BitConverter.GetBytes((uint)protection));
        Outcome<FileAttributes> changed = await attributes.MutateAsync(mutation, call);
        return changed.Error == Errno.ENOSYS ? Errno.EOPNOTSUPP : changed;
    }

    /// <summary>Most files have no extended attributes, which a flag in their cached attributes says.</summary>
    /// <param name="ifNone">The status if the file lacks the flag.</param>
    private async ValueTask<Outcome<int>> ReadIfFlaggedAsync(Credentials cred, OpBuffer request,
        Memory<byte> destination, AttributeFlags flag, Errno ifNone, CallToken? call)
    {
        Outcome<FileAttributes> file = await attributes.GetAsync(cred, request.File, call);
        if (file.Failed || (file.Value.Flags & flag) == 0)
        {
            rpc.Return(request);
            return new Outcome<int>(file.Failed ? file.Error : ifNone, 0);
        }
        InvokeResult result = await rpc.ReadAsync(request, destination, call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    /// <summary>Earlier writes go first: they would clear new capabilities, or a new ACL might forbid them.</summary>
    private async ValueTask<Errno> FlushThenSetAsync(OpaqueMutation mutation, CallToken? call)
    {
        if (open.Find(mutation.File) is { } inode)
        {
            await writes.FlushAsync(inode);
        }
        return await mutator.MutateAsync(mutation, call);
    }
}
