using System.Diagnostics;
using BfsClient.Commands.Machine;

namespace BfsTests.Mounted;

/// <summary>
/// A relay that is killed while it invalidates pages cannot exit until its connection is aborted, unless the kernel
/// waits for the pages killably.
/// </summary>
[Collection("Operating")]
public sealed class ZombieRelayTests : ClusterTest
{
    /// <summary>The unlock writes the page back, and on a strict mount that waits for the stopped server.</summary>
    private const string KillWhileUnlocking = """
        import fcntl, glob, mmap, os, signal, sys, threading, time
        path, relay, server = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
        def states():
            for name in glob.glob(f'/proc/{relay}/task/*/stat'):
                try: yield open(name).read().rsplit(') ', 1)[1][0]
                except OSError: pass
        def lasts(wanted):
            return all(time.sleep(0.02) or wanted in states() for _ in range(10))
        def is_killable():
            for name in glob.glob(f'/proc/{relay}/task/*/stack'):
                try: stack = open(name).read()
                except OSError: continue
                if 'fuse_reverse_inval_inode' in stack and 'killable' in stack: return True
        def kill():
            while not lasts('D'): pass
            ends = is_killable()
            if ends: print('killable', flush=True)
            os.kill(relay, signal.SIGKILL)
            while not ends and not lasts('Z'): pass
            os.kill(server, signal.SIGCONT)
            if not ends: print('killed', flush=True)
        file = os.open(path, os.O_RDWR)
        fcntl.flock(file, fcntl.LOCK_EX)
        pages = mmap.mmap(file, 0)
        pages[0] = 0
        os.kill(server, signal.SIGSTOP)
        threading.Thread(target=kill).start()
        try: fcntl.flock(file, fcntl.LOCK_UN)
        except OSError: print('failed', flush=True)
        """;

    [Fact]
    [Trait("Category", "Long")]
    public void Mounting_again_and_unmounting_end_a_zombie_relay_and_its_waiting_calls()
    {
        Assert.SkipUnless(Environment.OSVersion.Version >= new Version(6, 6), "strict mounts map from Linux 6.6 on");
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "without fusectl only root can abort a connection");
        string drive = Cluster.Start("--no-rep", "--size", "64M", "--clients", "1").Mount("drive", "-o", "strict");
        Cluster.Work(drive, "echo before > file; sync file");
        Clear(drive, "mount", drive, "-o", "strict");
        Assert.Equal("efore\n", Cluster.Work(drive, "tail -c 6 file"));
        Assert.Contains("stale", Clear(drive, "unmount", drive));
    }

    private string Clear(string drive, params string[] command)
    {
        int relay = Relay();
        using Process program = Cluster.Launch("timeout", "-s", "KILL", "120", "python3", "-I", "-c",
            KillWhileUnlocking, $"{drive}/file", $"{relay}", $"{Cluster.PidOf(0)}");
        try
        {
            string? outcome = program.StandardOutput.ReadLine();
            if (outcome == "killable")
            {
                ClusterFixture.WaitFor(() => LinuxProcess.HasEnded(relay));
            }
            else
            {
                Assert.Equal("killed", outcome);
                Assert.False(LinuxProcess.HasEnded(relay));
            }
            string output = Bfs(command);
            Assert.Equal("failed", program.StandardOutput.ReadLine());
            ClusterFixture.WaitFor(() => LinuxProcess.HasEnded(relay));
            return output;
        }
        catch
        {
            Cluster.Run("umount", "-i", "-c", "-f", drive);
            throw;
        }
    }
}
