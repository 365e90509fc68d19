using System.Globalization;
using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Doctor;

/// <summary>Checks what BFS needs of any machine.</summary>
[SupportedOSPlatform("linux")]
internal static class MachineChecks
{
    private const string Helper = "fusermount3";

    /// <summary>
    /// The buffer size that sockets request, and root gets; with much less, bursts are dropped and retransmitted.
    /// </summary>
    private const long SocketBufferBytes = 8 << 20;

    /// <summary>A replica maps its state, and tracks changes, in pages of this size.</summary>
    private const int ReplicaPageBytes = 4096;

    private static readonly Version s_oldestKernel = new(6, 1);
    private static readonly string[] s_bufferLimits = ["net.core.rmem_max", "net.core.wmem_max"];

    public static Finding Program()
    {
        Version? version = typeof(MachineChecks).Assembly.GetName().Version;
        return Finding.Well("program", $"bfs {version?.ToString(3)}, {RuntimeInformation.FrameworkDescription}, "
            + $"{RuntimeInformation.OSDescription}, {RuntimeInformation.OSArchitecture}");
    }

    /// <param name="config">Null if this machine has no cluster yet.</param>
    public static Finding Kernel(ClusterDirectory directory, ClusterConfig? config) =>
        Kernel(Environment.OSVersion.Version, Environment.SystemPageSize,
            config?.Replicas.Any(replica => File.Exists(directory.ReplicaKey(replica.Id))));

    /// <param name="hasReplicas">Whether replicas are to run here; null if that is not known.</param>
    internal static Finding Kernel(Version version, int pageBytes, bool? hasReplicas)
    {
        const string check = "kernel";
        string found = $"Linux {version.ToString(2)}, memory pages of {pageBytes >> 10} KB";
        if (pageBytes != ReplicaPageBytes && hasReplicas != false)
        {
            return new Finding(check, hasReplicas is null ? Condition.Attention : Condition.Broken,
                found + ": replicas cannot run", "boot a kernel with pages of 4 KB; on a Raspberry Pi 5, add "
                + "kernel=kernel8.img to /boot/firmware/config.txt");
        }
        return version < s_oldestKernel
            ? Finding.Attention(check, found, $"install Linux {s_oldestKernel} or later: older ones are not tested")
            : Finding.Well(check, found);
    }

    public static Finding FuseDevice()
    {
        const string check = "FUSE";
        if (!File.Exists(FuseMount.Device))
        {
            return Finding.Broken(check, $"there is no {FuseMount.Device}",
                "load the kernel module: sudo modprobe fuse; or pass the device to the container");
        }
        int descriptor = Native.Open(FuseMount.Device, Native.OpenReadWrite | Native.OpenCloseOnExec);
        int error = Marshal.GetLastPInvokeError();
        if (descriptor < 0)
        {
            return Finding.Broken(check, $"{FuseMount.Device} cannot be opened: {Native.ErrorText(error)}",
                $"sudo chmod 666 {FuseMount.Device}, its usual mode; or mount as root");
        }
        _ = Native.Close(descriptor);
        return Finding.Well(check, $"{FuseMount.Device} can be used");
    }

    /// <summary>Root does not need fusermount3.</summary>
    public static Finding FuseHelper()
    {
        string? path = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':')
            .Select(directory => Path.Combine(directory, Helper)).FirstOrDefault(File.Exists);
        const string advice = "only root can mount drives; for others: sudo apt-get install";
        if (path is null)
        {
            return Finding.Attention(Helper, "is missing", $"{advice} fuse3");
        }
        return (File.GetUnixFileMode(path) & UnixFileMode.SetUser) != 0
            ? Finding.Well(Helper, path)
            : Finding.Attention(Helper, $"{path} is not set-user-ID root", $"{advice} --reinstall fuse3");
    }

    /// <param name="alone">All replicas are on this machine: they share its clock.</param>
    public static Finding Clock(bool alone, int maxSkewMillis)
    {
        const string check = "clock";
        if (alone)
        {
            return Finding.Well(check, "the only one of this cluster");
        }
        return Native.ClockIsSynchronized()
            ? Finding.Well(check, "is synchronized")
            : Finding.Attention(check, "the kernel does not know it to be synchronized",
            $"clocks must agree to within {maxSkewMillis} ms: sudo apt-get install chrony");
    }

    public static Finding SocketBuffers(bool alone)
    {
        const string check = "socket buffers";
        long bytes = s_bufferLimits.Min(name => long.Parse(
            File.ReadAllText("/proc/sys/" + name.Replace('.', '/')), CultureInfo.InvariantCulture));
        string found = $"up to {bytes >> 10} KiB";
        return alone || bytes >= SocketBufferBytes || Native.EffectiveUser() == 0 ? Finding.Well(check, found)
            : Finding.Attention(check, found, "for more speed between machines: sudo sysctl -w "
                + string.Join(' ', s_bufferLimits.Select(name => $"{name}={SocketBufferBytes}"))
                + "; and the same in /etc/sysctl.d");
    }
}
