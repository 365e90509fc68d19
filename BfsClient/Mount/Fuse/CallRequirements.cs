using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>One check that Linux makes of a file before a call (fs/namei.c, fs/attr.c, fs/xattr.c).</summary>
/// <param name="Access">The permission bits that pass the check; 0 if none do.</param>
/// <param name="PassesOwner">The file's owner passes the check.</param>
/// <param name="Override">Each of these capabilities passes the check.</param>
internal readonly record struct Requirement(FileAttributes File, uint Access, bool PassesOwner, Capabilities Override)
{
    /// <summary>The dentry through which the kernel reached the file, if the request has no node for it.</summary>
    public (FileHandle Directory, byte[] Name)? Entry { get; init; }

    public static Requirement ToOwn(in FileAttributes file) => new(file, 0, PassesOwner: true, Capabilities.Fowner);

    public static Requirement ToHave(in FileAttributes file, Capabilities capability) =>
        new(file, 0, PassesOwner: false, capability);

    /// <summary>As generic_permission.</summary>
    public static Requirement ToAccess(in FileAttributes file, uint access)
    {
        bool isDirectory = FileTypes.IsDirectory(file);
        bool onlyReads = isDirectory ? (access & AccessMask.Write) == 0 : access == AccessMask.Read;
        if (onlyReads)
        {
            return new(file, access, PassesOwner: false, Capabilities.DacOverride | Capabilities.DacReadSearch);
        }
        bool mayOverride = isDirectory || (access & AccessMask.Execute) == 0 || (file.Mode & ModeBits.AnyExecute) != 0;
        return new(file, access, PassesOwner: false, mayOverride ? Capabilities.DacOverride : Capabilities.None);
    }
}

/// <summary>Lists the permission checks of one call, from the current attributes of its files.</summary>
internal sealed class CallRequirements(FileOperations files, FuseRequest request)
{
    private const uint ToChangeNames = AccessMask.Write | AccessMask.Execute;

    private readonly List<Requirement> _all = [];

    /// <summary>
    /// The replicas may have refused the call because of another user's file under one of its names. That file is not
    /// there now, but may come back.
    /// </summary>
    public bool MayHaveLostItsCause { get; private set; }

    /// <returns>Null if a file cannot be examined.</returns>
    public async ValueTask<List<Requirement>?> ListAsync()
    {
        Outcome<FileAttributes> node = await files.GetCurrentAttrAsync(request.Caller, request.Node);
        if (node.Failed)
        {
            return null;
        }
        switch (request.Opcode)
        {
            case FuseOpcode.Unlink or FuseOpcode.Rmdir:
                return await AddRemovalAsync(node.Value, new FuseReader(request.Arguments).Name().ToArray(), false)
                    ? _all : null;
            case FuseOpcode.Rename or FuseOpcode.Rename2:
                return await AddRenameAsync(node.Value) ? _all : null;
            case FuseOpcode.SetAttr:
                AddSetAttr(node.Value, new FuseReader(request.Arguments).Take<FuseSetAttrIn>());
                return _all;
            case FuseOpcode.GetXattr or FuseOpcode.SetXattr or FuseOpcode.RemoveXattr:
                AddXattr(node.Value);
                return _all;
            default:
                return [Requirement.ToAccess(node.Value, AccessOfCall())];
        }
    }

    private uint AccessOfCall() => request.Opcode switch
    {
        FuseOpcode.Lookup => AccessMask.Execute,
        FuseOpcode.OpenDir => AccessMask.Read,
        FuseOpcode.Open => OpenFlagBits.AccessOf(new FuseReader(request.Arguments).Take<FuseOpenIn>().Flags),
        _ => ToChangeNames,
    };

    /// <param name="changesParent">A directory that moves to another must be writable, for its "..".</param>
    private async ValueTask<bool> AddRemovalAsync(FileAttributes directory, byte[] name, bool changesParent)
    {
        _all.Add(Requirement.ToAccess(directory, ToChangeNames));
        bool isSticky = (directory.Mode & ModeBits.Sticky) != 0 && directory.Uid != request.Caller.Uid;
        if (!isSticky && !changesParent)
        {
            return true;
        }
        Outcome<FileAttributes> found = await files.LookupAsync(request.Caller, directory.Handle, name);
        if (!found.Failed)
        {
            found = await files.GetCurrentAttrAsync(request.Caller, found.Value.Handle);
        }
        if (found.Failed)
        {
            MayHaveLostItsCause = true;
            return found.Error == Errno.ENOENT;
        }
        MayHaveLostItsCause |= isSticky && found.Value.Uid == request.Caller.Uid;
        if (isSticky)
        {
            _all.Add(Requirement.ToOwn(found.Value) with { Entry = (directory.Handle, name) });
        }
        if (changesParent && FileTypes.IsDirectory(found.Value))
        {
            _all.Add(Requirement.ToAccess(found.Value, AccessMask.Write) with { Entry = (directory.Handle, name) });
        }
        return true;
    }

    private async ValueTask<bool> AddRenameAsync(FileAttributes from)
    {
        (FileHandle target, bool exchanges, byte[] name, byte[] newName) = ReadRename();
        Outcome<FileAttributes> to =
            target == from.Handle ? from : await files.GetCurrentAttrAsync(request.Caller, target);
        return !to.Failed && await AddRemovalAsync(from, name, changesParent: target != from.Handle)
            && await AddRemovalAsync(to.Value, newName, changesParent: exchanges && target != from.Handle);
    }

    private (FileHandle Target, bool Exchanges, byte[] Name, byte[] NewName) ReadRename()
    {
        FuseReader reader = new(request.Arguments);
        FuseRename2In rename = NameRequests.TakeRename(request.Opcode, ref reader);
        return (request.SecondNode, (rename.Flags & (uint)RenameFlags.Exchange) != 0,
            reader.Name().ToArray(), reader.Name().ToArray());
    }

    private void AddSetAttr(in FileAttributes file, in FuseSetAttrIn set)
    {
        const FuseAttrValid bothNow = FuseAttrValid.AtimeNow | FuseAttrValid.MtimeNow;
        Caller caller = request.Caller;
        FuseAttrValid valid = set.Valid;
        bool Has(FuseAttrValid fields) => (valid & fields) != 0;
        uint group = Has(FuseAttrValid.Gid) ? set.Gid : file.Gid;
        if (Has(FuseAttrValid.Size))
        {
            _all.Add(Requirement.ToAccess(file, AccessMask.Write));
        }
        else if ((valid & bothNow) == bothNow)
        {
            _all.Add(new(file, AccessMask.Write, PassesOwner: true, Capabilities.Fowner | Capabilities.DacOverride));
        }
        else if (Has(FuseAttrValid.Atime | FuseAttrValid.Mtime))
        {
            _all.Add(Requirement.ToOwn(file));
        }
        if (Has(FuseAttrValid.Uid | FuseAttrValid.Gid))
        {
            bool ownerMay = (!Has(FuseAttrValid.Uid) || set.Uid == file.Uid)
                && (group == file.Gid || files.IsInGroup(caller, group));
            _all.Add(new(file, 0, ownerMay, Capabilities.Chown));
        }
        if (Has(FuseAttrValid.Mode) || _all.Count == 0)
        {
            _all.Add(Requirement.ToOwn(file));
        }
        if (Has(FuseAttrValid.Mode) && (set.Mode & ModeBits.SetGid) != 0 && !files.IsInGroup(caller, group))
        {
            _all.Add(Requirement.ToHave(file, Capabilities.Fsetid));
        }
    }

    private void AddXattr(in FileAttributes file)
    {
        FuseReader reader = new(request.Arguments);
        bool reads = request.Opcode == FuseOpcode.GetXattr;
        if (reads)
        {
            reader.Take<FuseGetXattr>();
        }
        else if (request.Opcode == FuseOpcode.SetXattr)
        {
            reader.Take<FuseSetXattrIn>();
        }
        ReadOnlySpan<byte> name = reader.Name();
        bool isUsers = name.StartsWith("user."u8);
        _all.Add(name switch
        {
            _ when isUsers => Requirement.ToAccess(file, reads ? AccessMask.Read : AccessMask.Write),
            _ when name.StartsWith("system.posix_acl_"u8) => Requirement.ToOwn(file),
            _ when name.SequenceEqual("security.capability"u8) => Requirement.ToHave(file, Capabilities.Setfcap),
            _ => Requirement.ToHave(file, Capabilities.SysAdmin),
        });
        if (isUsers && !reads && FileTypes.IsDirectory(file) && (file.Mode & ModeBits.Sticky) != 0)
        {
            _all.Add(Requirement.ToOwn(file));
        }
    }
}
