using BfsClient.Commands.Machine;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Relays;

/// <summary>
/// A relay that is killed during a <see cref="PageInvalidation"/> cannot exit: that thread waits uninterruptibly for a
/// request that nobody answers now, and keeps the device and the client's lock. Only an abort of the connection helps.
/// </summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal static class ZombieRelays
{
    private static readonly TimeSpan s_interval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(10);

    /// <summary>Aborts the zombie relays of a mount point, which leaves an ordinary stale mount.</summary>
    /// <exception cref="CommandException">One does not exit, and its drive is still mounted.</exception>
    public static void End(ClusterDirectory directory, ClusterConfig config, string mountPoint)
    {
        foreach (RunningRelay relay in RunningRelay.All(directory, config))
        {
            if (relay.MountPoint != mountPoint || relay.Device.Length == 0 || !LinuxProcess.IsZombie(relay.Pid))
            {
                continue;
            }
            // While the relay has the device open, no other drive gets its number.
            FuseControl.Abort(relay.Device);
            bool hasExited = Busy.Until($"ending the killed relay of {mountPoint}",
                () => relay.HasExited, s_timeout, s_interval);
            if (!hasExited && MountTable.Find(mountPoint)?.Device == relay.Device)
            {
                throw new CommandException($"the relay of {mountPoint} (process {relay.Pid}) was killed and cannot "
                    + $"exit; as root, run: umount -f {mountPoint}");
            }
        }
    }
}
