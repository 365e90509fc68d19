using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

internal static class FileTypes
{
    public static bool IsRegular(in FileAttributes file) => (file.Mode & ModeBits.TypeMask) == ModeBits.Regular;

    public static bool IsDirectory(in FileAttributes file) => (file.Mode & ModeBits.TypeMask) == ModeBits.Directory;
}
