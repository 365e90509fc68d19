using System.Text.Json;
using BfsCore;
using BfsCore.Hosting.Storage;

namespace BfsTests.Mounted;

/// <summary>A drive over three replicas that only crash. <see cref="TestedCluster"/> runs the other tests so.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class CrashOnlyTests : IDisposable
{
    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Files_outlive_a_killed_primary_its_replacement_and_a_power_failure_of_all()
    {
        string drive = _cluster.Start("--size", "64M", "--tolerate", "crashes").Mount();
        _cluster.Work(drive, "seq 100000 > numbers; sync numbers");
        ClusterFixture.Kill(_cluster.PidOf(0)!.Value);
        _cluster.Work(drive, "echo late > late; sync late");
        _cluster.Bfs("snapshot", "create", "kept").Succeeded();
        string status = string.Join(' ', _cluster.Bfs("status").Succeeded().Output.Split());
        Assert.Contains("2 of 3 replicas can be reached: the drive works and tolerates no further failure", status,
            StringComparison.Ordinal);
        Assert.Contains("one lying replica can corrupt the drive", status, StringComparison.Ordinal);

        _cluster.Bfs("replica", "replace", "0", "--host", "localhost").Succeeded();
        _cluster.StartReplicas(0);
        _cluster.Bfs("status", "--wait", "120").Succeeded();
        _cluster.Work(drive, "rm numbers; sync .");
        _cluster.Bfs("unmount", drive).Succeeded();
        _cluster.Processes().ForEach(ClusterFixture.Kill);
        PowerFailureTests.ForgetBoot(_cluster, [0, 1, 2]);

        // The successor is needed now.
        _cluster.StartReplicas(0, 2);
        _cluster.Bfs("mount", drive).Succeeded();
        Assert.Equal("late\n", _cluster.Work(drive, "seq 100000 | cmp - .snapshots/kept/numbers; cat *"));
    }

    [Fact]
    public void A_replica_whose_log_is_damaged_forms_no_majority_with_one_that_missed_a_sync()
    {
        string drive = _cluster.Start("--size", "64M", "--tolerate", "crashes").Mount("drive", "-o", "sync");
        _cluster.Work(drive, "echo early > early; sync early");
        _cluster.Stop(2);
        _cluster.Work(drive, "echo late > late; sync late");
        _cluster.Stop(0, 1);
        string home = _cluster.Files.Replica(new ReplicaId(1));
        foreach (string path in Directory.GetFiles(home, "votes.?"))
        {
            byte[] log = File.ReadAllBytes(path);
            log[VoteLogPosition.FirstOffset + VoteLogPosition.RecordHeaderBytes] ^= 1;
            File.WriteAllBytes(path, log);
        }

        _cluster.StartReplicas(1, 2);
        Assert.Equal("waits\n", _cluster.Work("/", $"timeout 3 mkdir {drive}/probe || echo waits"));
        Assert.Contains("this replica is blank", File.ReadAllText(Path.Combine(home, "replica.log")),
            StringComparison.Ordinal);
        _cluster.StartReplicas(0);
        _cluster.Bfs("status", "--wait", "120").Succeeded();
        Assert.Equal("late\n", _cluster.Work(_cluster.Mount("second"), "cat late"));
    }

    [Fact]
    public void One_directory_gives_back_the_files_without_a_cluster_file()
    {
        string drive = _cluster.Start("--size", "64M", "--tolerate", "crashes").Mount();
        // Only the cluster file says who owns the root directory of a drive that was never saved.
        _cluster.PassCheckpoint(drive);
        _cluster.Work(drive, "seq 100000 > numbers; sync numbers");
        _cluster.Bfs("status", "--wait", "120").Succeeded();
        JsonElement status = _cluster.Status();
        Assert.Equal((3, 1, "crashes"), (status.GetProperty("n").GetInt32(), status.GetProperty("f").GetInt32(),
            status.GetProperty("tolerates").GetString()));
        _cluster.UnmountAll();
        _cluster.Bfs("cluster", "stop").Succeeded();
        Directory.Move(_cluster.Files.Replica(new ReplicaId(1)), _cluster.PathOf("survivor"));
        Directory.Delete(_cluster.Home, recursive: true);

        _cluster.Work(_cluster.PathOf(""), $"""
            rm survivor/state.cluster.json
            dotnet '{ClusterFixture.Program}' rescue survivor --output drive.tar
            tar -xOf drive.tar --wildcards '*numbers' | cmp - <(seq 100000)
            """);
    }
}
