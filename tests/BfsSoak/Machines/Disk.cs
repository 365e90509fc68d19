using BfsClient.Commands.Terminal;

namespace BfsSoak.Machines;

/// <summary>An ext4 file system on a loop device, which can fill up and lose what was not synced.</summary>
internal sealed class Disk(Run run, string image, string mountPoint)
{
    private const long MinBytes = 1500L << 20;

    /// <summary>For a replica's log and journal.</summary>
    private const long SpareBytes = 450L << 20;

    private string Ballast => Path.Combine(mountPoint, "ballast");

    /// <summary>Whether this machine lets us make one and cut its power.</summary>
    public static bool IsPossible(Run run)
    {
        var disk = new Disk(run, run.PathOf("probe.image"), Directory.CreateDirectory(run.PathOf("probe")).FullName);
        try
        {
            disk.Create();
            disk.LosePower();
            disk.Remove();
            return true;
        }
        catch (Exception e) when (e is SoakFailure or PosixException or System.ComponentModel.Win32Exception)
        {
            return false;
        }
    }

    public void Create()
    {
        // "bfs cluster init" explains a size that is none.
        long driveBytes = ByteSize.Parse(run.Options.FirstSize) ?? 0;
        // A twentieth is for ext4's own journal and tables.
        long bytes = Math.Max(MinBytes, driveBytes + (driveBytes / 20) + SpareBytes);
        Command.Must("truncate", "-s", $"{bytes}", image);
        Command.Must("mkfs.ext4", "-q", "-m", "0", "-N", "8192", "-E", "lazy_journal_init=1", image);
        Attach();
    }

    public void LosePower() => Posix.ShutDown(mountPoint);

    /// <summary>Remounts it after <see cref="LosePower"/>.</summary>
    public void Restart()
    {
        Detach();
        Attach();
    }

    public void Remove()
    {
        Detach();
        File.Delete(image);
    }

    /// <summary>Takes all free blocks, in ever smaller pieces.</summary>
    public void Fill() => Command.Must("bash", "-c", """
        touch "$0"
        for piece in 256M 16M 1M 64K 4K; do
          while fallocate -o "$(stat -c %s "$0")" -l $piece "$0"; do :; done
        done
        """, Ballast);

    public void Free()
    {
        File.Delete(Ballast);
        // Or a power failure would bring it back.
        Command.Must("sync", "-f", mountPoint);
    }

    private void Attach() => Command.Must("mount", "-o", "loop,noinit_itable", image, mountPoint);

    private void Detach()
    {
        run.Await($"umount {mountPoint}", () => Command.Run("umount", mountPoint) is { Failed: true } failed
            ? failed.Output : null);
        // A mount namespace that is being torn down keeps the file system, which the next mount would reuse.
        run.Await($"the release of {image}", () => Command.Must("losetup", "-j", image) is [_, ..] used ? used : null);
    }
}
