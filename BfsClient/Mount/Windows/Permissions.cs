using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// What the replicas will allow. They check each operation, but Windows needs the answer earlier: writes are sent in
/// the background, and a file is deleted when it is closed, which cannot fail.
/// </summary>
internal sealed class Permissions(FileOperations files, Caller caller)
{
    /// <summary>Whether it is immutable or append-only. Then it cannot be deleted, nor can any name in it.</summary>
    public static bool IsProtected(in FileAttributes file) => (file.Flags & AttributeFlags.Protection) != 0;

    public async ValueTask<bool> MayReadAsync(FileAttributes file) => await MayAsync(file, AccessMask.Read);

    /// <summary>Windows' read-only attribute binds root too.</summary>
    public async ValueTask<bool> MayWriteAsync(FileAttributes file) =>
        !file.Handle.IsOfSnapshot() && !FileDetails.IsReadOnly(file) && !IsProtected(file)
        && await MayAsync(file, AccessMask.Write);

    /// <summary>
    /// Why a file's name cannot be removed from its directory. Does not check whether a directory is empty.
    /// </summary>
    public async ValueTask<NtStatus> RefusalToDeleteAsync(FileAttributes directory, FileAttributes file)
    {
        if (file.Handle.IsOfSnapshot())
        {
            return NtStatus.MediaWriteProtected;
        }
        if (IsProtected(directory) || IsProtected(file)
            || !FileRules.MayRemove(caller.Uid, directory.Mode, directory.Uid, file.Uid)
            || !await MayAsync(directory, AccessMask.Write | AccessMask.Execute))
        {
            return NtStatus.AccessDenied;
        }
        return FileDetails.IsReadOnly(file) ? NtStatus.CannotDelete : NtStatus.Success;
    }

    private async ValueTask<bool> MayAsync(FileAttributes file, uint wanted) =>
        (file.Flags & AttributeFlags.HasAccessList) != 0 && file.Uid != caller.Uid
            ? await files.AccessAsync(caller, file.Handle, wanted) == Errno.Ok
            : ModeBits.Grant(file.Mode, file.Uid, caller.Uid, file.Gid == caller.Gid, wanted);
}
