using System.Globalization;

namespace BfsClient.Fuse;

/// <summary>
/// Notices that a drive was unmounted here though the kernel goes on with it: a container, or a service in a sandbox,
/// has a copy of the mount table from before, and the kernel tells the relay only when that is gone too.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class UnmountWatch
{
    /// <summary>So long the kernel has to say it itself.</summary>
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
            Name = string.Create(CultureInfo.InvariantCulture, $"unmount watch {entry.Device}"),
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
