using System.Diagnostics;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>
/// The power fails at all replicas, but not where the drive is mounted (docs/guide/using.md, "Errors").
/// </summary>
[Collection("Operating")]
public sealed class SurvivingMountTests : ClusterTest
{
    /// <summary>The replicas sync by themselves now and then, so a failure may find nothing to undo.</summary>
    private const int MaxFailures = 8;

    /// <summary>
    /// Overwrites a byte without changing what the kernel knows of size and times, so that only an invalidation drops
    /// its page. Prints what fsync says, and what is read afterwards.
    /// </summary>
    private const string Writer = """
        import errno, os, sys, time
        def fsync(fd):
            try: os.fsync(fd); return "ok"
            except OSError as e: return errno.errorcode[e.errno]
        fd, untouched = (os.open(sys.argv[1] + name, os.O_CREAT | os.O_RDWR) for name in ("", "-untouched"))
        os.write(fd, b"old"); os.fsync(fd); time.sleep(0.3); os.pread(fd, 3, 0)
        os.pwrite(fd, b"new", 0); os.close(os.dup(fd)); time.sleep(0.1)
        print("written", flush=True)
        while not os.path.exists(sys.argv[2]): time.sleep(0.05)
        print(fsync(untouched), fsync(fd), os.pread(fd, 3, 0).decode(), end=" ")
        os.pwrite(fd, b"end", 3)
        print(fsync(fd))
        """;

    private LoopDisks? _disks;
    private Process? _writer;
    private List<int> _servers = [];
    private List<int> _relays = [];

    private protected override void CleanUp()
    {
        _writer?.Kill();
        _relays.ForEach(ClusterFixture.Kill);
        _servers.ForEach(ClusterFixture.Kill);
        _writer?.Dispose();
        _disks?.Dispose();
    }

    [LoopDisksFact]
    [Trait("Category", "Long")]
    public void Fsync_fails_if_a_write_was_undone_and_the_mount_goes_on()
    {
        Cluster.Init("--size", "256M");
        _disks = new LoopDisks(Cluster.PathOf("images"),
            [.. TestedCluster.All.Select(i => Cluster.Files.Replica(new ReplicaId(i)))], 600);
        StartServers();
        string drive = Cluster.Mount();
        _relays = [.. Cluster.Processes().Except(_servers)];
        for (int round = 0; round < MaxFailures; round++)
        {
            string file = $"file{round}", back = Cluster.PathOf($"back{round}");
            _writer = Cluster.Launch("python3", "-c", Writer, Path.Combine(drive, file), back);
            Assert.Equal("written", _writer.StandardOutput.ReadLine());
            _disks.LosePower();
            _servers.ForEach(ClusterFixture.Kill);
            _disks.Restart();
            ForgetBoot(TestedCluster.All);
            StartServers();
            File.WriteAllText(back, "");
            bool hasEnded = _writer.WaitForExit(TimeSpan.FromMinutes(2));
            Assert.True(hasEnded, "the mount does not go on");
            string said = _writer.StandardOutput.ReadToEnd() + _writer.StandardError.ReadToEnd();
            if (Cluster.Work(drive, $"cat {file}") == "oldend")
            {
                Assert.Equal("ok EIO old ok\n", said);
                Assert.Contains($"/{file}: changes since the last sync may be lost",
                    Cluster.Work(Cluster.Home, "cat client/relay*.log"));
                return;
            }
            Assert.Matches("^ok (ok|EIO) new ok\n$", said);
        }
        Assert.Fail("no power failure undid the write");
    }

    private void StartServers()
    {
        Bfs("cluster", "start");
        _servers = [.. Cluster.Processes().Except(_relays)];
    }
}
