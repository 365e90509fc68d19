using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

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

    public static bool IsDots(scoped ReadOnlySpan<byte> name) =>
        name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);
}
