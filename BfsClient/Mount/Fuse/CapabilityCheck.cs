using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Decides whether the caller has capabilities for a call that the kernel has allowed and the replicas have refused.
/// FUSE requests do not carry capabilities, so it needs one of two proofs: the kernel has certainly checked the files'
/// current permissions, or the caller's own capabilities pass each check. Only the first covers the capabilities that
/// overlayfs lends.
/// </summary>
/// <param name="kernelReadsAcls">The mount has extended attributes.</param>
internal sealed class CapabilityCheck(FileOperations files, KernelRights rights, KernelDentries names,
    bool kernelReadsAcls, Func<Caller, ProcessCapabilities> capabilitiesOf)
{
    /// <param name="request">Its caller counts as capable already, so that all its files can be examined.</param>
    public async ValueTask<bool> AllowsAsync(FuseRequest request)
    {
        CallRequirements requirements = new(files, request);
        Caller caller = request.Caller;
        // If the call needs no capability now, the kernel's consent does not prove that the caller has one.
        return await requirements.ListAsync() is { } all
            && !(requirements.MayHaveLostItsCause && await NeedsNoneAsync(caller, all))
            && (await HasKernelCheckedAsync(caller, all) || await PassesAsync(caller, all));
    }

    private async ValueTask<bool> HasKernelCheckedAsync(Caller caller, List<Requirement> all)
    {
        foreach (Requirement required in all)
        {
            FileAttributes file = required.File;
            bool needsMode = required.Access != 0;
            if (!(needsMode ? rights.HasMode(file) : rights.HasOwner(file))
                || (required.Entry is { } entry && !names.IsUnambiguous(entry.Directory, entry.Name, file.Handle))
                || (needsMode && FileRights.Of(file).AclAppliesTo(caller.Uid)
                    && !await KernelHasAclAsync(caller, file)))
            {
                return false;
            }
        }
        return true;
    }

    private async ValueTask<bool> KernelHasAclAsync(Caller caller, FileAttributes file)
    {
        if (!FileRights.Of(file).HasAcl)
        {
            return rights.HasAcl(file.Handle.Packed, []);
        }
        byte[] list = new byte[FileLimits.MaxExtendedBytes];
        Outcome<int> length = await files.GetXattrAsync(caller, file.Handle, XattrNames.AccessAcl, list);
        return kernelReadsAcls && !length.Failed && rights.HasAcl(file.Handle.Packed, list.AsSpan(0, length.Value));
    }

    private async ValueTask<bool> PassesAsync(Caller caller, List<Requirement> all)
    {
        ProcessCapabilities has = capabilitiesOf(caller);
        foreach (Requirement required in all)
        {
            if (!has.HasAny(required.Override, required.File) && !ModeGrants(caller, required)
                && !await ReplicasGrantAsync(caller, required))
            {
                return false;
            }
        }
        return true;
    }

    private async ValueTask<bool> NeedsNoneAsync(Caller caller, List<Requirement> all)
    {
        foreach (Requirement required in all)
        {
            if (!await ReplicasGrantAsync(caller, required))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>Linux ignores an ACL whose mask is empty, and goes by the mode. The replicas do not.</summary>
    private bool ModeGrants(Caller caller, Requirement required) => required is { Access: not 0, File: var file }
        && !FileRights.Of(file).AclAppliesTo(caller.Uid)
        && ModeBits.Grant(file.Mode, file.Uid, caller.Uid, files.IsInGroup(caller, file.Gid), required.Access);

    private async ValueTask<bool> ReplicasGrantAsync(Caller caller, Requirement required) =>
        (required.PassesOwner && required.File.Uid == caller.Uid) || (required.Access != 0
            && await files.AccessAsync(caller with { IsCapable = false }, required.File.Handle, required.Access)
                == Errno.Ok);
}
