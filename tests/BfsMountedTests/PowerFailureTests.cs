using System.Diagnostics;
using BfsCore;
using BfsCore.Platform;

namespace BfsTests.Mounted;

/// <summary>
/// The system rebooted after a replica last wrote its log, so the log's tail may be missing (pitfalls 33 and 34).
/// </summary>
[Collection("Mounted")]
public sealed class PowerFailureTests : ClusterTest
{
    private const string DoesNotVote = "may have forgotten votes: does not vote yet";

    private void FailPower(params int[] replicas)
    {
        foreach (ReplicaId id in replicas.Select(i => new ReplicaId(i)))
        {
            foreach (string held in new[] { Cluster.Files.MonitorLock(id), Cluster.Files.PidFile(id) })
            {
                if (ProcessLock.HolderOf(held) is { } pid)
                {
                    ClusterFixture.Kill(pid);
                }
            }
        }
        ForgetBoot(replicas);
    }

    private void AwaitAllVoting() => ClusterFixture.WaitFor(() =>
        Cluster.Replicas().All(replica => replica.GetProperty("is").GetString() != DoesNotVote));

    /// <summary>
    /// The system brings each replica's files to the disk when it likes: here as they were half a second apart, while a
    /// program worked.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Replicas_go_on_together_though_each_log_reached_the_disk_at_another_moment()
    {
        string drive = Cluster.Start("--size", "256M").Mount();
        Cluster.Work(drive, "seq 1000 > numbers; sync numbers");
        using (Process work =
            Cluster.Launch("bash", "-c", $"cd '{drive}'; while echo $((i++)) > counter; do sync counter; done"))
        {
            for (int i = 0; i < TestedCluster.N; i++)
            {
                Thread.Sleep(500);
                Cluster.Work(Cluster.Home,
                    $"mkdir ../disk-{i}; cp replica-{i}/votes.* replica-{i}/state.* ../disk-{i}");
            }
            work.Kill(entireProcessTree: true);
        }
        Cluster.Bfs("unmount", "--lazy", drive);
        FailPower(TestedCluster.All);
        Cluster.Work(Cluster.Home,
            "for r in replica-?; do rm $r/votes.* $r/state.*; mv ../disk-${r#*-}/* $r; done");
        FailPower(TestedCluster.All);
        Bfs("cluster", "start");
        Bfs("mount", drive);
        Cluster.Work(drive, "seq 1000 | cmp - numbers; echo more > more; sync more");
        Cluster.PassCheckpoint(drive);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void The_drive_needs_no_operator_however_many_replicas_lost_their_power()
    {
        string drive = Cluster.Start("--size", "64M").Mount();
        for (int count = 1; count <= TestedCluster.N; count++)
        {
            Cluster.Work(drive, $"seq {count}000 > numbers; sync numbers");
            FailPower(TestedCluster.All[..count]);
            Bfs("cluster", "start");
            Cluster.AwaitCaughtUp();
            Cluster.Work(drive, $"dd if=numbers iflag=direct status=none | cmp - <(seq {count}000)");
        }

        // More than f lose their power, and one of them returns.
        Cluster.Work(drive, "seq 1000 > numbers; sync numbers");
        AwaitAllVoting();
        FailPower(TestedCluster.TooMany);
        Cluster.StartReplicas(TestedCluster.TooMany[0]);
        Cluster.Work(drive, "seq 1000 | cmp - numbers; echo more > more; sync more");
        Cluster.StartReplicas(TestedCluster.Spare);
        AwaitAllVoting();
    }
}
