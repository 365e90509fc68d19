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
    /// Before it is opened: on btrfs, makes it with that attribute, or replaces it by a copy that has it. One that
    /// cannot be copied, as on a full disk, stays as it is until the next time.
    /// </summary>
    /// <exception cref="IOException">The disk fails.</exception>
    public static void Prepare(string path)
    {
        // Who has moved it to another disk and left a link wants it there.
        var named = new FileInfo(path);
        path = (named.LinkTarget is null ? named : named.ResolveLinkTarget(returnFinalTarget: true)!).FullName;
        string directory = Path.GetDirectoryName(path)!, copy = path + ".new";
        if (!LibC.IsOnBtrfs(directory))
        {
            return;
        }
        using FileStream file = File.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite);
        if ((LibC.FlagsOf(file.SafeFileHandle) & WrittenInPlace) != 0)
        {
            return;
        }
        try
        {
            Copy(file, copy);
            File.Move(copy, path, overwrite: true);
        }
        catch (IOException)
        {
            File.Delete(copy);
            return;
        }
        DurableFile.SyncDirectory(directory);
    }

    private static void Copy(FileStream file, string path)
    {
        File.Delete(path);
        using var copy = new FileStream(path, new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.Write,
            UnixCreateMode = File.GetUnixFileMode(file.SafeFileHandle),
        });
        // Compression, which it may have of its directory, has to go first: the two exclude each other.
        LibC.SetFlags(copy.SafeFileHandle, 0);
        LibC.SetFlags(copy.SafeFileHandle, WrittenInPlace);
        file.CopyTo(copy);
        DurableFile.Flush(copy);
    }
}
