using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>Validates the names of directory entries.</summary>
internal static class Names
{
    public static Errno Check(scoped ReadOnlySpan<byte> name)
    {
        if (name.Length > FileLimits.MaxNameBytes)
        {
            return Errno.ENAMETOOLONG;
        }
        return name.Length == 0 || name.IndexOfAny((byte)'/', (byte)0) >= 0 ? Errno.EINVAL : Errno.Ok;
    }

    /// <summary>Encrypted names may be longer than others.</summary>
    public static Errno Check(in Inode directory, scoped ReadOnlySpan<byte> name) =>
        directory.IsEncrypted && StoredName.KeyOf(name) != 0 ? Errno.Ok : Check(name);

    public static bool IsDots(scoped ReadOnlySpan<byte> name) =>
        name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);
}
