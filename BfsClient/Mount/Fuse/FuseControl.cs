namespace BfsClient.Mount.Fuse;

/// <summary>The FUSE control file system (Documentation/filesystems/fuse/fuse.rst).</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class FuseControl
{
    private const string UsualPlace = "/sys/fs/fuse/connections";

    /// <summary>
    /// Fails all calls on a drive, also after a lazy unmount. Does nothing if this user may not, or the drive is gone.
    /// </summary>
    /// <param name="device">As in <see cref="MountEntry.Device"/>; the minor number names the connection.</param>
    public static void Abort(string device)
    {
        string file = Path.Combine(device.Split(':')[^1], "abort");
        if (TryWrite(Path.Combine(UsualPlace, file)) || Native.EffectiveUser() != 0)
        {
            return;
        }
        // Containers seldom have it mounted.
        DirectoryInfo place = Directory.CreateTempSubdirectory("bfs-fusectl-");
        if (Native.Mount("none", place.FullName, "fusectl", 0, "") == 0)
        {
            TryWrite(Path.Combine(place.FullName, file));
            _ = Native.Unmount(place.FullName, Native.UnmountDetach);
        }
        place.Delete();
    }

    private static unsafe bool TryWrite(string path)
    {
        const int writeOnly = 1;
        int descriptor = Native.Open(path, writeOnly | Native.OpenCloseOnExec);
        if (descriptor < 0)
        {
            return false;
        }
        byte one = (byte)'1';
        bool isWritten = Native.Write(descriptor, &one, 1) == 1;
        _ = Native.Close(descriptor);
        return isWritten;
    }
}
