using System.Diagnostics;
using BfsClient.Commands.Machine;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>A relay that is killed while it invalidates pages cannot exit until its connection is aborted.</summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
public sealed class ZombieRelayTests : IDisposable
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
        def kill():
            while not lasts('D'): pass
            os.kill(relay, signal.SIGKILL)
            while not lasts('Z'): pass
            os.kill(server, signal.SIGCONT)
            print('killed', flush=True)
        file = os.open(path, os.O_RDWR)
        fcntl.flock(file, fcntl.LOCK_EX)
        pages = mmap.mmap(file, 0)
        pages[0] = 0
        os.kill(server, signal.SIGSTOP)
        threading.Thread(target=kill).start()
        try: fcntl.flock(file, fcntl.LOCK_UN)
        except OSError: print('failed', flush=True)
        """;

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Mounting_again_and_unmounting_end_it_and_the_calls_that_wait_for_it()
    {
        Assert.SkipUnless(Environment.OSVersion.Version >= new Version(6, 6), "strict mounts map from Linux 6.6 on");
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "without fusectl only root can abort a connection");
        string drive = _cluster.Start("--no-rep", "--size", "64M", "--clients", "1").Mount("drive", "-o", "strict");
        _cluster.Work(drive, "echo before > file; sync file");
        Clear(drive, "mount", drive, "-o", "strict");
        Assert.Equal("efore\n", _cluster.Work(drive, "tail -c 6 file"));
        Assert.Contains("stale", Clear(drive, "unmount", drive), StringComparison.Ordinal);
    }

    private string Clear(string drive, params string[] command)
    {
        int relay = ProcessLock.HolderOf(_cluster.Files.ClientLock(new ClientId(Limits.FirstClientId)))!.Value;
        using Process program = _cluster.Launch("timeout", "-s", "KILL", "120", "python3", "-I", "-c",
            KillWhileUnlocking, $"{drive}/file", $"{relay}", $"{_cluster.PidOf(0)}");
        try
        {
            Assert.Equal("killed", program.StandardOutput.ReadLine());
            Assert.False(LinuxProcess.HasEnded(relay));
            string output = _cluster.Bfs(command).Succeeded().Output;
            Assert.Equal("failed", program.StandardOutput.ReadLine());
            ClusterFixture.WaitFor(() => LinuxProcess.HasEnded(relay));
            return output;
        }
        catch
        {
            _cluster.Run("umount", "-i", "-c", "-f", drive);
            throw;
        }
    }
}
