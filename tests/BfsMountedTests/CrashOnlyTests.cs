using System.Text.Json;
using BfsCore;
using BfsCore.Storage.Log;

namespace BfsTests.Mounted;

/// <summary>A drive over three replicas that only crash. <see cref="TestedCluster"/> runs the other tests so.</summary>
[Collection("Restarting")]
public sealed class CrashOnlyTests : ClusterTest
{
    [Fact]
    public void Files_outlive_a_killed_primary_its_replacement_and_a_power_failure_of_all()
    {
        string drive = Cluster.Start("--size", "64M", "--tolerate", "crashes").Mount();
        Cluster.Work(drive, "seq 100000 > numbers; sync numbers");
        KillReplica(0);
        Cluster.Work(drive, "echo late > late; sync late");
        Bfs("snapshot", "create", "kept");
        string status =
            AwaitStatusText(0, "2 of 3 replicas can be reached: the drive works and tolerates no further failure");
        Assert.Contains("one lying replica can corrupt the drive", string.Join(' ', status.Split()));

        Bfs("replica", "replace", "0", "--host", "localhost");
        Cluster.StartReplicas(0);
        Cluster.AwaitCaughtUp();
        Cluster.Work(drive, "rm numbers; sync .");
        Bfs("unmount", drive);
        Cluster.KillAll();
        ForgetBoot([0, 1, 2]);

        // The successor is needed now.
        Cluster.StartReplicas(0, 2);
        Bfs("mount", drive);
        Assert.Equal("late\n", Cluster.Work(drive, "seq 100000 | cmp - .snapshots/kept/numbers; cat *"));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_replica_whose_log_is_damaged_forms_no_majority_with_one_that_missed_a_sync()
    {
        string drive = Cluster.Start("--size", "64M", "--tolerate", "crashes").Mount("drive", "-o", "sync");
        Cluster.Work(drive, "echo early > early; sync early");
        Cluster.Stop(2);
        Cluster.Work(drive, "echo late > late; sync late");
        Cluster.Stop(0, 1);
        string home = Cluster.Files.Replica(new ReplicaId(1));
        foreach (string path in Directory.GetFiles(home, "votes.?"))
        {
            byte[] log = File.ReadAllBytes(path);
            log[VoteLogPosition.FirstOffset + VoteLogPosition.RecordHeaderBytes] ^= 1;
            File.WriteAllBytes(path, log);
        }

        Cluster.StartReplicas(1, 2);
        Assert.Equal("waits\n", Cluster.Work("/", $"timeout 3 mkdir {drive}/probe || echo waits"));
        Assert.Contains("this replica is blank", File.ReadAllText(Path.Combine(home, "replica.log")));
        Cluster.StartReplicas(0);
        Cluster.AwaitCaughtUp();
        Assert.Equal("late\n", Cluster.Work(Cluster.Mount("second"), "cat late"));
    }

    [Fact]
    public void One_directory_gives_back_the_files_without_a_cluster_file()
    {
        string drive = Cluster.Start("--size", "64M", "--tolerate", "crashes").Mount();
        // Only the cluster file says who owns the root directory of a drive that was never saved.
        Cluster.PassCheckpoint(drive);
        Cluster.Work(drive, "seq 100000 > numbers; sync numbers");
        Cluster.AwaitCaughtUp();
        JsonElement status = Cluster.Status();
        Assert.Equal((3, 1, "crashes"), (status.GetProperty("n").GetInt32(), status.GetProperty("f").GetInt32(),
            status.GetProperty("tolerates").GetString()));
        Bfs("unmount", drive);
        Bfs("cluster", "stop");
        Directory.Move(Cluster.Files.Replica(new ReplicaId(1)), Cluster.PathOf("survivor"));
        Directory.Delete(Cluster.Home, recursive: true);

        Cluster.Work(Cluster.PathOf(""), $"""
            rm survivor/state.cluster.json
            '{ClusterFixture.Program}' rescue survivor --output drive.tar
            tar -xOf drive.tar --wildcards '*numbers' | cmp - <(seq 100000)
            """);
    }
}
