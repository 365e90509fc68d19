namespace BfsClient.Mount.Fuse;

/// <summary>
/// Detects that a drive was unmounted here although the kernel retains it: a container or a sandboxed service has a
/// copy of the earlier mount table, and the kernel disconnects the relay only when that is gone too.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class UnmountWatch
{
    /// <summary>The time that the kernel gets to disconnect by itself.</summary>
    private static readonly TimeSpan s_gracePeriod = TimeSpan.FromSeconds(1);

    /// <param name="mountPoint">Where the drive is mounted now.</param>
    /// <param name="unmounted">Called on another thread, a second after the drive has gone from the table.</param>
    public static void Start(string mountPoint, Action unmounted)
    {
        if (MountTable.Find(mountPoint) is not { } entry)
        {
            return;
        }
        Thread thread = new(() =>
        {
            WaitUntilGone(entry.Device);
            Thread.Sleep(s_gracePeriod);
            unmounted();
        })
        {
            IsBackground = true,
            Name = $"unmount watch {entry.Device}",
        };
        thread.Start();
    }

    private static void WaitUntilGone(string device)
    {
        using FileStream changes = File.OpenRead(MountTable.Path);
        while (MountTable.Has(device))
        {
            Native.WaitForUrgentData(changes.SafeFileHandle.Number());
        }
    }
}
