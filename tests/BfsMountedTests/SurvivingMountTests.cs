using System.Diagnostics;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>The power fails at all replicas, but not where the drive is mounted: programs only wait.</summary>
[Collection("Operating")]
public sealed class SurvivingMountTests : ClusterTest
{
    /// <summary>The replicas sync by themselves now and then, so a failure may find nothing to undo.</summary>
    private const int MaxFailures = 8;

    /// <summary>
    /// Holds a lock, and moves a growing text from file to file without a sync, so that each step destroys the only
    /// other copy. When told, it syncs and prints the number of steps.
    /// </summary>
    private const string Writer = """
        import fcntl, os, sys, time
        os.mkdir(sys.argv[1]); os.chdir(sys.argv[1])
        lock = os.open("lock", os.O_CREAT | os.O_RDWR)
        fcntl.flock(lock, fcntl.LOCK_EX)
        open("0", "x").close()
        step = 0
        while not os.path.exists(sys.argv[2]):
            with open(f"{step}") as old, open(f"{step + 1}", "x") as new:
                new.write(f"{old.read()}{step + 1}\n")
            os.remove(f"{step}")
            step += 1
            if step == 30: print("writing", flush=True)
            time.sleep(0.02)
        os.write(lock, b"held")
        os.fsync(lock)
        print(step, flush=True)
        time.sleep(900)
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
    public void A_power_failure_of_the_replicas_loses_no_change_and_no_lock()
    {
        Cluster.Init("--size", "256M");
        _disks = new LoopDisks(Cluster.PathOf("images"),
            [.. TestedCluster.All.Select(i => Cluster.Files.Replica(new ReplicaId(i)))], 600);
        StartServers();
        string drive = Cluster.Mount(), steps = "";
        _relays = [.. Cluster.Processes().Except(_servers)];
        int round = 0;
        while (!RelayLog.Contains("a power failure of the replicas undid", StringComparison.Ordinal))
        {
            round++;
            Assert.True(round <= MaxFailures, "no power failure undid a change");
            steps = WriteThroughFailure(Path.Combine(drive, $"round{round}"), Cluster.PathOf($"back{round}"));
        }

        string second = Cluster.Mount("second");
        _relays.Add(Relay(mount: 1));
        Cluster.Work(Path.Combine(second, $"round{round}"), $"""
            [ "$(ls | xargs) $(cat lock)" = "{steps} lock held" ]
            seq {steps} | cmp - {steps}
            if flock -n lock true; then exit 1; fi
            """);
        Assert.DoesNotContain("conflict", RelayLog);
        Assert.DoesNotContain("lost", RelayLog);
    }

    /// <returns>The number of steps. The writer still holds its lock.</returns>
    private string WriteThroughFailure(string directory, string back)
    {
        _writer?.Kill();
        _writer?.Dispose();
        _writer = Cluster.Launch("python3", "-c", Writer, directory, back);
        Assert.Equal("writing", NextLine(_writer));
        _disks!.LosePower();
        _servers.ForEach(ClusterFixture.Kill);
        _disks.Restart();
        ForgetBoot(TestedCluster.All);
        StartServers();
        File.WriteAllText(back, "");
        string steps = NextLine(_writer);
        Cluster.Work(directory, $"seq {steps} | cmp - {steps}");
        return steps;
    }

    private static string NextLine(Process writer)
    {
        Task<string?> line = writer.StandardOutput.ReadLineAsync();
        bool hasCome = line.Wait(TimeSpan.FromMinutes(5));
        Assert.True(hasCome, "the mount does not go on");
        return line.Result ?? throw new InvalidOperationException(writer.StandardError.ReadToEnd());
    }

    private void StartServers()
    {
        Bfs("cluster", "start");
        _servers = [.. Cluster.Processes().Except(_relays)];
    }
}
