using System.Diagnostics;
using BfsCore;

namespace BfsTests.Mounted;

/// <summary>
/// The power fails at all replicas while programs write: what fsync returned for is there afterwards
/// (docs/internals/durability.md, "What is on the disks").
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Recovering")]
public sealed class PowerLossTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();
    private readonly List<IDisposable> _disks = [];
    private List<int> _processes = [];

    /// <summary>BFS_TEST_POWER_FAILURES makes it more.</summary>
    private static int Failures =>
        int.TryParse(Environment.GetEnvironmentVariable("BFS_TEST_POWER_FAILURES"), out int failures) ? failures : 3;

    public void Dispose()
    {
        _processes.ForEach(ClusterFixture.Kill);
        _disks.ForEach(disks => disks.Dispose());
        _cluster.Dispose();
    }

    [LoopDisksFact]
    public void What_was_synced_outlasts_any_number_of_power_failures()
    {
        LoopDisks disks = StartOnDisks();
        string drive = _cluster.Mount();
        string synced = _cluster.PathOf("synced");
        for (int round = 0; round < Failures; round++)
        {
            // Two programs that sync what they write, and one that does not.
            Process[] writers = [.. Enumerable.Range(0, 3).Select(i => _cluster.Launch("bash", "-c", $$"""
                cd '{{drive}}'
                while n=$((n + 1)) f=f-{{round}}-{{i}}-$n && echo $f $RANDOM > $f && cp $f copy-{{i}}; do
                  [ {{i}} = 2 ] || { sync $f && md5sum $f >> '{{synced}}'; }
                done
                """))];
            Thread.Sleep(1500 + (500 * (round % 5)));
            // Their locks are on the disks.
            _processes = _cluster.Processes();
            disks.LosePower();
            foreach (Process writer in writers)
            {
                writer.Kill(entireProcessTree: true);
                writer.Dispose();
            }
            _processes.ForEach(ClusterFixture.Kill);
            _cluster.Bfs("unmount", "--lazy", drive);
            disks.Restart();
            DamageLog(DiskOf(round % TestedCluster.N), round);
            StartAfterFailure(drive);
            // The last line may be half a one.
            _cluster.Work(drive, $$"""
                test -s '{{synced}}'
                grep -E '^[0-9a-f]{32}  f-[0-9-]+$' '{{synced}}' | md5sum --quiet -c -
                """);
            // Only one may be faulty at a time.
            _cluster.Bfs("status", "--wait", "120").Succeeded();
        }
    }

    [LoopDisksFact]
    public void What_was_written_before_unmounting_outlasts_a_power_failure()
    {
        LoopDisks disks = StartOnDisks();
        string drive = _cluster.Mount();
        _processes = _cluster.Processes();
        // A log is synced now and then by itself: not within seconds after this.
        _cluster.Work(drive, "echo first > file; sleep 1.2; echo last > file");
        _cluster.Bfs("unmount", drive).Succeeded();
        disks.LosePower();
        _processes.ForEach(ClusterFixture.Kill);
        disks.Restart();
        StartAfterFailure(drive);
        Assert.Equal("last\n", _cluster.Work(drive, "cat file"));
    }

    private string DiskOf(int replica) => _cluster.Files.Replica(new ReplicaId(replica));

    private LoopDisks StartOnDisks()
    {
        _cluster.Init("--size", "256M");
        _cluster.SetWatchdog(0);
        var disks = new LoopDisks(_cluster.PathOf("images"), [.. TestedCluster.All.Select(DiskOf)], 600);
        _disks.Add(disks);
        _cluster.Bfs("cluster", "start").Succeeded();
        return disks;
    }

    private void StartAfterFailure(string drive)
    {
        PowerFailureTests.ForgetBoot(_cluster, TestedCluster.All);
        _cluster.Bfs("cluster", "start").Succeeded();
        _processes = _cluster.Processes();
        _cluster.Bfs("mount", drive).Succeeded();
    }

    /// <summary>By turns a replica's log stays as it is, is cut off among its records, or has a bit flipped.</summary>
    private static void DamageLog(string replica, int round)
    {
        var random = new Random(round);
        foreach (string path in round % 3 == 0 ? [] : Directory.GetFiles(replica, "votes.?"))
        {
            byte[] log = File.ReadAllBytes(path);
            int at = 4096 + random.Next(Math.Max(0, log.AsSpan(4096).LastIndexOfAnyExcept((byte)0)));
            log[at] ^= 1;
            File.WriteAllBytes(path, round % 3 == 1 ? log.AsSpan(0, at) : log);
        }
    }
}
