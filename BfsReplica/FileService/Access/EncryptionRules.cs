using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>
/// Keeps plaintext out of encrypted directories, and ciphertext in a form that mounts can decrypt
/// (docs/internals/file-protocol.md, "Encrypted directories"). A restore copies what these rules once admitted.
/// </summary>
internal static class EncryptionRules
{
    /// <summary>The status for a name that a directory does not have.</summary>
    public static Errno WhenMissing(in Inode directory, scoped ReadOnlySpan<byte> name) =>
        directory.IsEncrypted && StoredName.KeyOf(name) == 0 && !StoredName.IsOfRestore(name) ? Errno.ENOKEY
            : Errno.ENOENT;

    /// <summary>A name under an earlier key might have a twin under the present one.</summary>
    public static bool Admits(in Inode directory, scoped ReadOnlySpan<byte> name, scoped in Caller caller) =>
        !directory.IsEncrypted || caller.IsOfReplicas || StoredName.KeyOf(name) == directory.Encryption.Key;

    /// <summary>Whether a directory may have a name for a file with this mark.</summary>
    public static bool MayContain(in Inode directory, in EncryptionMark file) =>
        file.IsRoot ? !directory.IsEncrypted : file.SharesKeysWith(directory.Encryption);

    /// <summary>Finds the mark of a new file.</summary>
    /// <param name="rest">What follows the operation's other arguments: in an encrypted directory, the salt.</param>
    public static Errno MarkNew(in Inode directory, uint mode, WireReader rest, scoped in Caller caller,
        out EncryptionMark mark)
    {
        mark = default;
        if (!EncryptionMark.AppliesTo(mode))
        {
            return Errno.Ok;
        }
        if (caller.IsOfReplicas)
        {
            mark = caller.RestoredMark;
            return MayContain(directory, mark) ? Errno.Ok : Errno.EXDEV;
        }
        if (!directory.IsEncrypted)
        {
            return Errno.Ok;
        }
        ulong salt = rest.U64();
        mark = directory.Encryption.ForChild(salt);
        return rest.Ok && salt >> EncryptionMark.SaltBits == 0 ? Errno.Ok : Errno.ENOKEY;
    }

    /// <summary>For Write and WriteParts, which cannot change a part of an encrypted block.</summary>
    public static Errno CheckWrite(in Inode file, ulong offset, int length, byte flags, scoped in Caller caller)
    {
        bool hasBlocks = (flags & EncryptedBlocks.WriteFlag) != 0;
        if (!file.IsEncrypted)
        {
            return hasBlocks ? Errno.EINVAL : Errno.Ok;
        }
        return (hasBlocks && IsAligned(offset) && IsAligned((ulong)length)) || caller.IsOfReplicas ? Errno.Ok
            : Errno.ENOKEY;
    }

    /// <summary>Whether a hole or the end of a file may begin at an offset, without a new block there.</summary>
    public static bool MayCutAt(in Inode file, ulong offset, scoped in Caller caller) =>
        !file.IsEncrypted || !file.IsRegular || IsAligned(offset) || caller.IsOfReplicas;

    /// <summary>A mount of an earlier release truncates a file before it finds that it may not write there.</summary>
    public static bool MayResize(in Inode file, ulong size, SetAttrMask mask, scoped in Caller caller) =>
        MayCutAt(file, size, caller)
        && (!file.IsEncrypted || (mask & SetAttrMask.StoredSize) != 0 || caller.IsOfReplicas);

    /// <summary>Each file has keys of its own.</summary>
    public static bool MayCopy(in Inode source, in Inode target, scoped in Caller caller) =>
        caller.IsOfReplicas || !(source.IsEncrypted || target.IsEncrypted);

    public static bool IsAligned(ulong offset) => offset % EncryptedBlocks.StoredBytes == 0;
}
