namespace BfsCore.Hosting.Storage;

/// <summary>
/// A file whose blocks are kept so that it can be written again and again on a full disk. btrfs needs a new block each
/// time, unless the file got the attribute C of chattr(1) while it was empty.
/// </summary>
internal static class ReservedFile
{
    /// <summary>FS_NOCOW_FL.</summary>
    private const int WrittenInPlace = 0x0080_0000;

    /// <summary>
    /// Before it is opened: on btrfs, makes it with that attribute, or replaces it by a copy that has it.
    /// </summary>
    /// <returns>False if that failed, as on a full disk: the file stays as it is until the next time.</returns>
    /// <exception cref="IOException">The disk fails.</exception>
    public static bool Prepare(string path)
    {
        // Who has moved it to another disk and left a link wants it there.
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
            // Whichever of the two has the name keeps it when the power fails.
            DurableFile.SyncDirectory(directory);
            return false;
        }
    }

    private static void Copy(FileStream file, SystemFile copy)
    {
        File.SetUnixFileMode(copy.Handle, File.GetUnixFileMode(file.SafeFileHandle));
        // Compression, which it may have of its directory, has to go first: the two exclude each other.
        LibC.SetFlags(copy.Handle, 0);
        LibC.SetFlags(copy.Handle, WrittenInPlace);
        var piece = new byte[1 << 20];
        for (int read; (read = file.Read(piece)) > 0;)
        {
            copy.Write(file.Position - read, piece.AsSpan(0, read));
        }
    }
}
