using BfsCore.Platform;

namespace BfsCore.Storage;

/// <summary>
/// A file whose blocks are preallocated, so that it can be overwritten on a full disk. btrfs allocates a new block for
/// every write, unless the file got the attribute C of chattr(1) while it was empty.
/// </summary>
internal static class ReservedFile
{
    /// <summary>FS_NOCOW_FL.</summary>
    private const int WrittenInPlace = 0x0080_0000;

    /// <summary>
    /// On btrfs, creates the file with that attribute, or replaces it by a copy that has it. Call it before opening the
    /// file.
    /// </summary>
    /// <returns>False if that failed, as on a full disk. The file is then unchanged.</returns>
    /// <exception cref="IOException">An I/O error occurred.</exception>
    public static bool Prepare(string path)
    {
        // A symbolic link means that the operator wants the file on another disk.
        var named = new FileInfo(path);
        path = (named.LinkTarget is null ? named : named.ResolveLinkTarget(returnFinalTarget: true)!).FullName;
        string directory = Path.GetDirectoryName(path)!;
        if (!LibC.IsOnBtrfs(directory))
        {
            return true;
        }
        using FileStream file = File.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite);
        if ((LibC.FlagsOf(file.SafeFileHandle) & WrittenInPlace) != 0)
        {
            return true;
        }
        try
        {
            DurableFile.Replace(SystemStorage.Instance, path, copy => Copy(file, (SystemFile)copy), secret: true);
            return true;
        }
        catch (IOException)
        {
            // Whichever file has the name now must keep it after a power failure.
            DurableFile.SyncDirectory(directory);
            return false;
        }
    }

    private static void Copy(FileStream file, SystemFile copy)
    {
        File.SetUnixFileMode(copy.Handle, File.GetUnixFileMode(file.SafeFileHandle));
        // Compression, which may be inherited from the directory, excludes NOCOW and must be cleared first.
        LibC.SetFlags(copy.Handle, 0);
        LibC.SetFlags(copy.Handle, WrittenInPlace);
        var piece = new byte[1 << 20];
        for (int read; (read = file.Read(piece)) > 0;)
        {
            copy.Write(file.Position - read, piece.AsSpan(0, read));
        }
    }
}
