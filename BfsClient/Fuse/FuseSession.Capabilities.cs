using BfsClient.FileSystem;
using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

// Callers with capabilities(7): the root of a user namespace, a backup program, an overlay that works for any user.
// Requests do not tell of these, nor does /proc of those that an overlay lends. But the kernel has checked each call:
// if the replicas refuse what it has allowed, and it went by the rights that the files do have, the caller is capable.
// Then the call is made again, and says so.
internal sealed partial class FuseSession
{
    /// <summary>
    /// Whether the kernel sends these only for who may (default_permissions). It checks nothing of an ioctl.
    /// </summary>
    private static bool IsCheckedByKernel(FuseOpcode opcode) => opcode is FuseOpcode.Lookup or FuseOpcode.SetAttr
        or FuseOpcode.Symlink or FuseOpcode.Mknod or FuseOpcode.Mkdir or FuseOpcode.Unlink or FuseOpcode.Rmdir
        or FuseOpcode.Rename or FuseOpcode.Rename2 or FuseOpcode.Link or FuseOpcode.Open or FuseOpcode.OpenDir
        or FuseOpcode.Create or FuseOpcode.CreateUnnamed or FuseOpcode.SetXattr or FuseOpcode.GetXattr
        or FuseOpcode.RemoveXattr;

    /// <summary>
    /// The replicas refuse no opening, only what is done through it: that is too late. So they are asked beforehand,
    /// unless the mode that the kernel knows lets the caller in.
    /// </summary>
    private bool IsOpeningDoubtful(FuseRequest request, uint wanted)
    {
        Caller caller = request.Caller;
        return caller.Uid != 0 && _kernel.RightsOf(request.Node.Packed) is { } file && file.Uid != caller.Uid
            && (file.HasAccessList
                || !ModeBits.Grant(file.Mode, file.Uid, caller.Uid, _files.IsInGroup(caller, file.Gid), wanted));
    }

    /// <param name="mode">Null for a directory.</param>
    private async ValueTask<Outcome<OpenFile>> CheckThenOpenAsync(FuseRequest request, uint wanted, OpenMode? mode)
    {
        Errno refusal = await _files.AccessAsync(request.Caller, request.Node, wanted);
        return refusal != Errno.Ok ? refusal
            : mode is null ? await _files.OpenDirectoryAsync(request.Caller, request.Node)
            : await _files.OpenAsync(request.Caller, request.Node, mode.Value);
    }

    /// <summary>Where an overlay means something else for setuid than FUSE says.</summary>
    private SetAttrMask PrivilegesFor(FuseRequest request, SetAttrMask mask, bool isOpen) => mask switch
    {
        SetAttrMask.Size or (SetAttrMask.Uid | SetAttrMask.Gid) when !isOpen && _copiesUp.IsUnderWay(request.Node) =>
            SetAttrMask.KeepPrivileges,
        // A user is about to write through root's overlay. The kernel asks to take setuid, which FUSE leaves out of
        // the request (fuse_setattr); the write itself will be root's, and keep it.
        SetAttrMask.None when request.Caller.Uid == 0 => SetAttrMask.LosePrivileges,
        _ => SetAttrMask.None,
    };

    /// <summary>
    /// What the replicas would take from the file without an error, though only a capable caller gets so far: what an
    /// overlay copies up, and setgid for another group than the caller's.
    /// </summary>
    private bool WouldLosePrivileges(FuseRequest request, in AttributeChange change) => request.MayBeRepeated
        && ((change.Mask & SetAttrMask.KeepPrivileges) != 0
            || ((change.Mask & (SetAttrMask.Mode | SetAttrMask.Gid)) == SetAttrMask.Mode
                && (change.Mode & ModeBits.SetGid) != 0 && _kernel.RightsOf(request.Node.Packed) is { } file
                && !_files.IsInGroup(request.Caller, file.Gid)));

    private async ValueTask RepeatIfCapableAsync(FuseRequest request, Errno refusal)
    {
        request.BecomeCapable();
        if (await DidKernelKnowRightsAsync(request, refusal) && !request.Abandoned)
        {
            FuseReader reader = new(request.Arguments);
            await Dispatch(request, request.Opcode, ref reader);
        }
        else
        {
            ReplyError(request, refusal);
        }
    }

    /// <summary>Of all files that the call is about. Another machine may have changed them a moment ago.</summary>
    private async ValueTask<bool> DidKernelKnowRightsAsync(FuseRequest request, Errno refusal)
    {
        // EPERM is for who does not own a file: no list has a say in that. Nor does the kernel ask for one to let a
        // capable caller set times to now.
        bool listsCount = refusal == Errno.EACCES && !(_options.ExtendedAttributes && Touches(request));
        foreach ((FileHandle node, byte[]? name) in SubjectsOf(request))
        {
            Outcome<FileAttributes> file = name is null
                ? await _files.GetCurrentAttrAsync(request.Caller, node)
                : await _files.LookupAsync(request.Caller, node, name);
            if (file.Error == Errno.ENOENT)
            {
                continue;
            }
            FileRights rights = FileRights.Of(file.Value);
            // Of what loses a name only the owner matters, but a directory that is moved must be writable.
            bool listCounts = listsCount && rights.ListCountsFor(request.Caller.Uid) && (name is null
                || (rights.IsDirectory && node == request.Node && SubjectsOf(request).Any(s => s.Node != node)));
            if (file.Failed || (listCounts && !await DoesKernelKnowListAsync(request, file.Value.Handle))
                || !_kernel.HasHad(file.Value.Handle.Packed, rights, since: request.Arrival))
            {
                return false;
            }
        }
        return true;
    }

    private async ValueTask<bool> DoesKernelKnowListAsync(FuseRequest request, FileHandle file)
    {
        byte[] list = new byte[FileLimits.MaxExtendedBytes];
        Outcome<int> length = await _files.GetExtendedAsync(request.Caller, file, AccessListName, list);
        return length.Error is Errno.Ok or Errno.ENODATA
            && _kernel.ListOf(file.Packed).SequenceEqual(list.AsSpan(0, length.Failed ? 0 : length.Value));
    }

    private static bool Touches(FuseRequest request) => request.Opcode == FuseOpcode.SetAttr
        && (new FuseReader(request.Arguments).Take<FuseSetAttrIn>().Valid & FuseAttrValid.Size) == 0;

    /// <summary>Files, and names in directories.</summary>
    private static (FileHandle Node, byte[]? Name)[] SubjectsOf(FuseRequest request)
    {
        FuseReader reader = new(request.Arguments);
        FileHandle node = request.Node;
        switch (request.Opcode)
        {
            case FuseOpcode.Unlink or FuseOpcode.Rmdir:
                return [(node, null), (node, reader.Name().ToArray())];
            case FuseOpcode.Rename or FuseOpcode.Rename2:
                FileHandle to = FileHandle.Unpack(request.Opcode == FuseOpcode.Rename
                    ? reader.Take<FuseRenameIn>().NewDirectory : reader.Take<FuseRename2In>().NewDirectory);
                return [(node, null), (to, null), (node, reader.Name().ToArray()), (to, reader.Name().ToArray())];
            default:
                return [(node, null)];
        }
    }
}
