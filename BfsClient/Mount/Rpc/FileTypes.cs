using BfsCore.FileProtocol;

namespace BfsClient.Mount.Rpc;

/// <summary>Tests of the file type in a mode.</summary>
internal static class FileTypes
{
    public static bool IsRegular(in FileAttributes file) => (file.Mode & ModeBits.TypeMask) == ModeBits.Regular;

    public static bool IsDirectory(in FileAttributes file) => (file.Mode & ModeBits.TypeMask) == ModeBits.Directory;
}
