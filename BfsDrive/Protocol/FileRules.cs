namespace BfsDrive.Protocol;

/// <summary>
/// Permission checks and effects on attributes, shared by the file service and by mounts, which predict its results.
/// Modes are as in <see cref="ModeBits"/>.
/// </summary>
internal static class FileRules
{
    /// <summary>Content of up to this size is stored in the inode.</summary>
    public const int InlineBytes = 416;

    /// <summary>The same for an encrypted file, whose mark takes the rest.</summary>
    internal const int EncryptedInlineBytes = InlineBytes - 16;

    public const int BlockBytes = 4096;

    /// <summary>A file with more blocks needs indirect blocks.</summary>
    public const int DirectBlocks = 12;

    public const uint MaxLinks = 65_000;

    internal static int InlineBytesOf(bool isEncrypted) => isEncrypted ? EncryptedInlineBytes : InlineBytes;

    /// <summary>In a sticky directory only the owner of the file or of the directory removes or renames it.</summary>
    /// <param name="uid">The caller.</param>
    public static bool MayRemove(uint uid, uint directoryMode, uint directoryUid, uint fileUid) =>
        (directoryMode & ModeBits.Sticky) == 0 || uid == 0 || uid == fileUid || uid == directoryUid;

    /// <summary>Whether a user may set these attributes, apart from the size.</summary>
    /// <param name="uid">The caller.</param>
    /// <param name="change">The attributes to set, with the new owner and group.</param>
    /// <param name="fileUid">The current owner.</param>
    /// <param name="isInGroup">Whether the user is in the new group.</param>
    /// <param name="mayWrite">Whether the user may write to the file.</param>
    public static Errno MaySet(uint uid, (SetAttrMask Mask, uint Uid, uint Gid) change, uint fileUid, uint fileGid,
        bool isInGroup, bool mayWrite)
    {
        SetAttrMask mask = change.Mask;
        bool owns = uid == 0 || uid == fileUid;
        bool needsOwner = (mask & (SetAttrMask.Mode | SetAttrMask.Uid | SetAttrMask.Gid | SetAttrMask.Atime
            | SetAttrMask.Mtime)) != 0;
        bool givesAway = ((mask & SetAttrMask.Uid) != 0 && change.Uid != fileUid)
            || ((mask & SetAttrMask.Gid) != 0 && change.Gid != fileGid && !isInGroup);
        if ((needsOwner && !owns) || (givesAway && uid != 0))
        {
            return Errno.EPERM;
        }
        bool touches = (mask & (SetAttrMask.AtimeNow | SetAttrMask.MtimeNow)) != 0;
        return touches && !owns && !mayWrite ? Errno.EACCES : Errno.Ok;
    }

    /// <summary>A file's mode after a chmod.</summary>
    /// <param name="uid">The caller.</param>
    /// <param name="isInGroup">Whether the caller is in the file's group.</param>
    public static uint ModeOnceSet(uint mode, uint wanted, uint uid, bool isInGroup)
    {
        uint allowed = uid == 0 || isInGroup ? ModeBits.Permissions : ModeBits.Permissions & ~ModeBits.SetGid;
        return (mode & ModeBits.TypeMask) | (wanted & allowed);
    }

    /// <summary>
    /// A file's mode after a chown: without setuid, and without setgid unless that means mandatory locking.
    /// </summary>
    public static uint ModeOnceGiven(uint mode)
    {
        uint lost = (mode & ModeBits.GroupExecute) != 0 ? ModeBits.SetUid | ModeBits.SetGid : ModeBits.SetUid;
        return (mode & ModeBits.TypeMask) == ModeBits.Directory ? mode : mode & ~lost;
    }

    /// <summary>
    /// A file's mode after a chown since version 4: only root and the file's group preserve mandatory locking.
    /// </summary>
    /// <param name="uid">The caller.</param>
    /// <param name="isInGroup">Whether the caller is in the group that it had.</param>
    public static uint ModeOnceGiven(uint mode, uint uid, bool isInGroup) =>
        uid == 0 || isInGroup || (mode & ModeBits.TypeMask) == ModeBits.Directory ? ModeOnceGiven(mode)
            : mode & ~(ModeBits.SetUid | ModeBits.SetGid);

    /// <summary>A file's mode after a write: as after a chown, unless the writer is root.</summary>
    /// <param name="uid">The caller.</param>
    public static uint ModeOnceWritten(uint mode, uint uid) => uid == 0 ? mode : ModeOnceGiven(mode);

    /// <summary>A file's mode after a write since version 4.</summary>
    /// <param name="uid">The caller.</param>
    /// <param name="isInGroup">Whether the caller is in the file's group.</param>
    public static uint ModeOnceWritten(uint mode, uint uid, bool isInGroup) =>
        uid == 0 ? mode : ModeOnceGiven(mode, uid, isInGroup);

    /// <summary>The mode and group of a new file in a directory.</summary>
    /// <param name="mode">The requested mode.</param>
    /// <param name="uid">The caller.</param>
    /// <param name="gid">The caller's group.</param>
    /// <param name="isInGroup">Whether the caller is in the directory's group too.</param>
    public static (uint Mode, uint Gid) OfNew(uint mode, uint uid, uint gid, uint directoryMode, uint directoryGid,
        bool isInGroup)
    {
        if ((directoryMode & ModeBits.SetGid) == 0)
        {
            return (mode, gid);
        }
        if ((mode & ModeBits.TypeMask) == ModeBits.Directory)
        {
            return (mode | ModeBits.SetGid, directoryGid);
        }
        bool isIdentity = (mode & ModeBits.GroupExecute) != 0 && uid != 0 && !isInGroup;
        return (isIdentity ? mode & ~ModeBits.SetGid : mode, directoryGid);
    }
}
