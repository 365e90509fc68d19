using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Extended attributes, and protection. Most files have none, and their other attributes say so.
public sealed partial class RemoteFileSystem
{
    public ValueTask<Outcome<int>> GetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        Memory<byte> value)
    {
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetExtended, AskerOf(caller), file);
        writer.Name(name);
        AttributeFlags sign = name.SequenceEqual("system.posix_acl_access"u8) ? AttributeFlags.HasAccessList
            : name.SequenceEqual("system.posix_acl_default"u8) ? AttributeFlags.HasDefaultList
            : AttributeFlags.HasExtended;
        return AskExtendedAsync(caller, buffer.Written(writer), value, sign, Errno.ENODATA);
    }

    public ValueTask<Outcome<int>> ListXattrAsync(in Caller caller, FileHandle file, Memory<byte> names)
    {
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.ListExtended, AskerOf(caller), file);
        return AskExtendedAsync(caller, buffer.Written(writer), names, AttributeFlags.HasExtended, Errno.Ok);
    }

    /// <param name="sign">By which a file's other attributes say that there is something to ask for.</param>
    /// <param name="ifNone">What the answer is if there is not.</param>
    private async ValueTask<Outcome<int>> AskExtendedAsync(Caller caller, OpBuffer question, Memory<byte> destination,
        AttributeFlags sign, Errno ifNone)
    {
        Outcome<FileAttributes> attributes = await GetAttrAsync(caller, question.File);
        if (attributes.Failed || (attributes.Value.Flags & sign) == 0)
        {
            _drive.Return(question);
            return new Outcome<int>(attributes.Failed ? attributes.Error : ifNone, 0);
        }
        InvokeResult result = await _drive.AskAsync(question, destination, caller.Call);
        return new Outcome<int>(result.Status, result.BodyBytes);
    }

    public ValueTask<Errno> SetXattrAsync(in Caller caller, FileHandle file, ReadOnlySpan<byte> name,
        ExtendedChange change, ReadOnlySpan<byte> value)
    {
        byte[] arguments = new byte[sizeof(ushort) + name.Length + 1 + value.Length];
        WireWriter writer = new(arguments);
        writer.Name(name);
        writer.U8((byte)change);
        writer.Bytes(value);
        return SetXattrAsync(new OpaqueMutation(FileOp.SetExtended, AskerOf(caller), file, arguments), caller.Call);
    }

    /// <summary>What was written before comes before: it would take capabilities, or an ACL might forbid it.</summary>
    private async ValueTask<Errno> SetXattrAsync(OpaqueMutation change, CallToken? call)
    {
        if (_nodes.TryGetValue(change.File.Packed, out OpenInode? node))
        {
            await _writes.FlushAsync(node);
        }
        return await _drive.ChangeAsync(change, call);
    }

    public async ValueTask<Outcome<FileAttributes>> ProtectAsync(Caller caller, FileHandle file,
        AttributeFlags protection)
    {
        if (_nodes.TryGetValue(file.Packed, out OpenInode? node))
        {
            await _writes.FlushAsync(node);
        }
        OpaqueMutation change = new(FileOp.Protect, AskerOf(caller), file, BitConverter.GetBytes((uint)protection));
        Outcome<FileAttributes> changed = await ChangedAttributesAsync(change, caller.Call);
        return changed.Error == Errno.ENOSYS ? Errno.EOPNOTSUPP : changed;
    }

    ValueTask<Outcome<FileAttributes>> IFileOperations.ProtectAsync(in Caller caller, FileHandle file,
        AttributeFlags protection) => ProtectAsync(caller, file, protection);
}
