using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Extended attributes, and the flags of chattr(1). Most files have none, but the kernel asks before each write, and so
/// do ls and cp. Flags in the cached attributes answer those queries without a request or a flush.
/// </summary>
internal sealed class XattrOperations(OrderedRpc rpc, ClientCache cache, Mutator mutator, LockLeases leases,
    WriteBuffer writes, OpenInodeTable open, AttributeOperations attributes)
{
    /// <summary>Whether the cache says that the file has no extended attribute at all.</summary>
    public bool IsKnownToHaveNone(in Credentials cred, FileHandle file) =>
        cache.Lacks(cred, file, AttributeFlags.HasExtended);

    /// <inheritdoc cref="FileOperations.GetXattrAsync"/>
    public ValueTask<Outcome<int>> GetAsync(in Credentials cred, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value, CallToken? call)
    {
        AttributeFlags flag = FlagOf(name);
        if (cache.Lacks(cred, file, flag))
        {
            return new(Errno.ENODATA);
        }
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetExtended, cred, file);
        writer.Name(name);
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
        OpaqueMutation mutation = new(FileOp.SetExtended, cred, file, arguments);
        return FlushThenSetAsync(mutation, TrivialAcl.Parse(name, change, value), call);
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
        return await attributes.MutateAsync(mutation, call);
    }

    /// <summary>The flag that a file has if it has this attribute.</summary>
    private static AttributeFlags FlagOf(ReadOnlySpan<byte> name) => name switch
    {
        _ when name.SequenceEqual(XattrNames.AccessAcl) => AttributeFlags.HasAccessList,
        _ when name.SequenceEqual(XattrNames.DefaultAcl) => AttributeFlags.HasDefaultList,
        _ when name.SequenceEqual(XattrNames.Capabilities) => AttributeFlags.HasCapabilities,
        _ => AttributeFlags.HasExtended,
    };

    /// <summary>Gets the attributes first, so that their flags answer the next questions about the file.</summary>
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

    /// <summary>
    /// Flushes earlier writes first, since they would clear new capabilities, or a new ACL might forbid them.
    /// </summary>
    private async ValueTask<Errno> FlushThenSetAsync(OpaqueMutation mutation, TrivialAcl? acl, CallToken? call)
    {
        if (open.Find(mutation.File) is { } inode)
        {
            await writes.FlushAsync(inode);
        }
        if (acl is not { } trivial || !TryGetHeldAndOwned(mutation, out FileAttributes file)
            || (file.Flags & trivial.Flag) != 0)
        {
            return await mutator.MutateAsync(mutation, call);
        }
        // There is no ACL to remove, and no other mount can add one. What remains is a chmod, which is predicted.
        if (trivial.ApplyTo(file.Mode) is not { } mode)
        {
            return Errno.Ok;
        }
        AttributeChange chmod = default(AttributeChange) with { Mask = SetAttrMask.Mode, Mode = mode };
        return await mutator.MutateAsync(new SetAttrMutation(mutation.Credentials, mutation.File, chmod), call);
    }

    /// <summary>A file under this mount's delegation whose ACL the caller may set.</summary>
    private bool TryGetHeldAndOwned(Mutation mutation, out FileAttributes file)
    {
        uint user = mutation.Credentials.Uid;
        return cache.Inodes.TryGetLeased(mutation.File, out file) && !mutation.File.IsOfSnapshot()
            && leases.Holds(mutation.File) && cache.Access.ModeApplies(user) && (user == 0 || user == file.Uid)
            && (FileTypes.IsRegular(file) || FileTypes.IsDirectory(file))
            && (file.Flags & AttributeFlags.Protection) == 0;
    }
}
