using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Fuse;

// Callers with capabilities(7): the root of a user namespace, a backup program, an overlay that works for any user. A
// call that the kernel has allowed and the replicas refuse is retried with capable credentials, if CapabilityCheck
// confirms them.
internal sealed partial class FuseSession
{
    private readonly CapabilityCheck _capabilities;

    /// <summary>Reads the capabilities of a thread that waits for a reply.</summary>
    public Func<Caller, ProcessCapabilities> CapabilitiesOf { get; init; } = _ => ProcessCapabilities.None;

    /// <summary>The permission bits that an open with these flags needs.</summary>
    public static uint AccessToOpen(uint flags) => (flags & OpenToExecute) != 0 ? AccessMask.Execute
        : AccessMask.Of(ModeOf(flags)) | ((flags & OpenTruncate) != 0 ? AccessMask.Write : 0);

    /// <summary>
    /// Whether the kernel checks permissions before it sends this request (default_permissions); never for an ioctl.
    /// </summary>
    private static bool IsCheckedByKernel(FuseOpcode opcode) => opcode is FuseOpcode.Lookup or FuseOpcode.SetAttr
        or FuseOpcode.Symlink or FuseOpcode.Mknod or FuseOpcode.Mkdir or FuseOpcode.Unlink or FuseOpcode.Rmdir
        or FuseOpcode.Rename or FuseOpcode.Rename2 or FuseOpcode.Link or FuseOpcode.Open or FuseOpcode.OpenDir
        or FuseOpcode.Create or FuseOpcode.TmpFile or FuseOpcode.SetXattr or FuseOpcode.GetXattr
        or FuseOpcode.RemoveXattr;

    /// <summary>
    /// The replicas check only the operations on an open file, which is too late. So access is checked at the open,
    /// unless the mode that the kernel has cached grants it.
    /// </summary>
    private bool NeedsAccessCheck(FuseRequest request, uint wanted)
    {
        Caller caller = request.Caller;
        return caller.Uid != 0 && _kernel.Rights.LastOf(request.Node.Packed) is { } file && file.Uid != caller.Uid
            && (file.HasAcl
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

    /// <summary>
    /// Corrects the handling of setuid where an overlay means something other than the FUSE request says.
    /// </summary>
    private SetAttrMask PrivilegesFor(FuseRequest request, SetAttrMask mask, bool isOpen) => mask switch
    {
        SetAttrMask.Size or (SetAttrMask.Uid | SetAttrMask.Gid) when !isOpen && _copyUps.IsCopyUp(request.Node) =>
            SetAttrMask.KeepPrivileges,
        // A user is about to write through root's overlay. The kernel wants setuid cleared, which FUSE omits from the
        // request (fuse_setattr); the write itself will be root's, and keep the bit.
        SetAttrMask.None when request.Caller.Uid == 0 => SetAttrMask.LosePrivileges,
        _ => SetAttrMask.None,
    };

    /// <summary>
    /// Whether the replicas would silently clear bits that a capable caller keeps: those of an overlay's copy-up, and
    /// setgid for a group that the caller is not in.
    /// </summary>
    private bool WouldLosePrivileges(FuseRequest request, in AttributeChange change) => request.MayBeRetried
        && ((change.Mask & SetAttrMask.KeepPrivileges) != 0
            || ((change.Mask & (SetAttrMask.Mode | SetAttrMask.Gid)) == SetAttrMask.Mode
                && (change.Mode & ModeBits.SetGid) != 0 && _kernel.Rights.LastOf(request.Node.Packed) is { } file
                && !_files.IsInGroup(request.Caller, file.Gid)));

    private async ValueTask RetryIfCapableAsync(FuseRequest request, Errno refusal)
    {
        request.BecomeCapable();
        if (await _capabilities.AllowsAsync(request) && !request.Abandoned)
        {
            FuseReader reader = new(request.Arguments);
            await Dispatch(request, request.Opcode, ref reader);
        }
        else
        {
            ReplyError(request, refusal);
        }
    }
}
