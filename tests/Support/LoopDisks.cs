using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;

namespace BfsTests;

/// <summary>
/// A file system of its own for each replica, which can lose its power: nothing that was not brought to the disk until
/// then is there afterwards. Needs root and loop devices.
/// </summary>
internal sealed partial class LoopDisks : IDisposable
{
    /// <summary>EXT4_IOC_SHUTDOWN, and its flag for not even flushing the journal (linux/ext4.h).</summary>
    private const nuint Shutdown = 0x8004587D;
    private const int NoLogFlush = 2;
    private const int CloseOnExec = 0x80000;

    private readonly string _images;
    private readonly string[] _directories;
    private bool _hasLostPower;

    /// <param name="images">A new directory for the images.</param>
    /// <param name="directories">Where each is mounted.</param>
    /// <param name="fileSystem">Else what BFS_TEST_FILE_SYSTEM names, or ext4.</param>
    public LoopDisks(string images, string[] directories, int megabytes, string? fileSystem = null)
    {
        fileSystem ??= Environment.GetEnvironmentVariable("BFS_TEST_FILE_SYSTEM") ?? "ext4";
        (_images, _directories) = (images, directories);
        Directory.CreateDirectory(images);
        for (int i = 0; i < directories.Length; i++)
        {
            Directory.CreateDirectory(directories[i]);
            Run("truncate", "-s", $"{megabytes}M", Image(i));
            Run("mkfs." + fileSystem, "-q", Image(i));
        }
        Attach();
    }

    /// <summary>Why there can be none here; null if there can.</summary>
    public static string? Unavailable { get; } = FindObstacle("ext4", megabytes: 8, disks => disks.LosePower());

    /// <summary>The same of disks with btrfs, which cannot lose their power on every kernel.</summary>
    public static string? BtrfsUnavailable { get; } = FindObstacle("btrfs", megabytes: 128, _ => { });

    /// <summary>A file named "ballast" takes every block that is free on a disk.</summary>
    public static void Fill(string directory) => Run("bash", "-c", """
        cd "$0" && touch ballast && sync -f . || exit
        free=$(df --output=avail -B1 . | tail -1)
        ((free < 9999999)) || fallocate -o $(stat -c %s ballast) -l $((free * 9 / 10)) ballast
        for size in 1M 1K; do dd if=/dev/zero bs=$size >> ballast; sync -f .; done
        """, directory);

    /// <summary>Freezes the disks' content; further accesses fail.</summary>
    public void LosePower()
    {
        _hasLostPower = true;
        foreach (string directory in _directories)
        {
            using SafeHandle handle = OpenDirectory(directory);
            int flags = NoLogFlush;
            if (Control(handle, Shutdown, ref flags) != 0)
            {
                throw new Win32Exception();
            }
        }
    }

    /// <summary>Restores power. The disks must not be in use.</summary>
    public void Restart()
    {
        Detach();
        Attach();
    }

    public void Dispose()
    {
        Detach();
        Directory.Delete(_images, recursive: true);
    }

    private string Image(int index) => Path.Combine(_images, $"disk-{index}");

    private void Attach()
    {
        for (int i = 0; i < _directories.Length; i++)
        {
            // Another test's mount namespace may still hold the old device, and "mount -o loop" would reuse it with
            // the file system that was shut down. A mounted device is detached when it is no longer in use.
            Run("bash", "-c", _hasLostPower ? """
                device=$(losetup --find --show "$0") || exit
                trap 'losetup --detach $device' EXIT
                mount $device "$1"
                """ : "mount -o loop \"$0\" \"$1\"", Image(i), _directories[i]);
        }
    }

    private void Detach()
    {
        foreach (string directory in _directories)
        {
            // A process that another test starts has copies of all descriptors until it calls exec.
            Run("bash", "-c", """for _ in {1..50}; do umount "$0" 2>/dev/null && exit; sleep .1; done; umount "$0";""",
                directory);
        }
    }

    private static string? FindObstacle(string fileSystem, int megabytes, Action<LoopDisks> use)
    {
        if (Environment.UserName != "root")
        {
            return "only root can mount disks";
        }
        DirectoryInfo directory = Directory.CreateTempSubdirectory("bfs-loop-");
        try
        {
            using LoopDisks disks = new(Path.Combine(directory.FullName, "images"),
                [Path.Combine(directory.FullName, "disk")], megabytes, fileSystem);
            use(disks);
            return null;
        }
        catch (Exception e) when (e is Win32Exception or InvalidOperationException or IOException)
        {
            return $"disks with {fileSystem} cannot be played here: {e.Message}";
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    private static void Run(string program, params string[] arguments)
    {
        ProcessTextOutput result = Process.RunAndCaptureText(program, arguments);
        if (result.ExitStatus.ExitCode != 0)
        {
            throw new InvalidOperationException($"{program} {string.Join(' ', arguments)}: {result.StandardError}");
        }
    }

    private static Microsoft.Win32.SafeHandles.SafeFileHandle OpenDirectory(string path) =>
        new(Open(path, CloseOnExec), ownsHandle: true);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Control(SafeHandle file, nuint request, ref int argument);
}

/// <summary>A test that needs <see cref="LoopDisks"/>; where there can be none it is skipped and says why.</summary>
internal sealed class LoopDisksFactAttribute : FactAttribute
{
    public LoopDisksFactAttribute() => Skip = LoopDisks.Unavailable;
}

/// <summary>The same for several cases.</summary>
internal sealed class LoopDisksTheoryAttribute : TheoryAttribute
{
    public LoopDisksTheoryAttribute() => Skip = LoopDisks.Unavailable;
}

/// <summary>A test that needs one with btrfs.</summary>
internal sealed class BtrfsFactAttribute : FactAttribute
{
    public BtrfsFactAttribute() => Skip = LoopDisks.BtrfsUnavailable;
}
