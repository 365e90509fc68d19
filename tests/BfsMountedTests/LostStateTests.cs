using System.Text.Json;
using BfsCore;
using BfsCore.Supervisor;

namespace BfsTests.Mounted;

/// <summary>More than f replicas have lost their state, and an operator brings the files back.</summary>
[Collection("Operating")]
public sealed class LostStateTests : ClusterTest
{
    private const string Check = "seq 1000 | cmp - numbers; seq 400000 | cmp - large; echo more > more; sync more";

    private string Drive => Cluster.PathOf("drive");

    [Fact]
    public void Blank_replicas_wait_for_the_operator_and_then_fetch_the_files_of_the_only_survivor() =>
        LoseAndVote(lost: TestedCluster.N - 1, wasRecovering: true, powerFailed: false);

    [Fact]
    [Trait("Category", "Long")]
    public void Blank_replicas_wait_for_the_operator_after_a_power_failure_too() =>
        LoseAndVote(lost: TestedCluster.F + 1, wasRecovering: false, powerFailed: true);

    /// <param name="wasRecovering">The survivor's recovery was interrupted, and cannot end without the others.</param>
    /// <param name="powerFailed">Then "bfs cluster start" has replicas vote by itself, unless one is blank.</param>
    private void LoseAndVote(int lost, bool wasRecovering, bool powerFailed)
    {
        WriteNumbers();
        if (powerFailed)
        {
            Cluster.KillAll();
            ForgetBoot(TestedCluster.All);
        }
        else
        {
            Bfs("cluster", "stop");
        }
        for (int id = 0; id < lost; id++)
        {
            Directory.Delete(Cluster.Files.Replica(new ReplicaId(id)), recursive: true);
        }
        if (wasRecovering)
        {
            File.WriteAllText(Cluster.Files.RecoveryMark(new ReplicaId(TestedCluster.Last)), "");
        }
        string blank = $"replicas {string.Join(", ", Enumerable.Range(0, lost))} are blank";
        Assert.Contains(blank, Cluster.Bfs("cluster", "start").Succeeded().Error);
        AwaitStatusText(2, blank, "--check");

        Bfs("cluster", "stop");
        Bfs("cluster", "start", "--vote");
        Assert.False(File.Exists(Cluster.Files.RecoveryMark(new ReplicaId(TestedCluster.Last))));
        Bfs("mount", Drive);
        Cluster.Work(Drive, Check);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Replicas_that_have_only_their_logs_fetch_the_files_of_the_only_survivor()
    {
        WriteNumbers();
        // A log that begins with the first batch would rebuild the image.
        Bfs("mount", Drive, "-o", "sync");
        Cluster.Work(Drive, "for i in $(seq 300); do mkdir d$i; done");
        Cluster.AwaitCaughtUp();
        Bfs("unmount", Drive);
        Bfs("cluster", "stop");
        Cluster.Work(Cluster.Home, $"rm replica-[0-{TestedCluster.Last - 1}]/state.*");

        Bfs("cluster", "start", "--vote");
        Bfs("mount", Drive);
        Cluster.Work(Drive, $"{Check}; test -d d300");
    }

    [Fact]
    public void A_replica_with_an_empty_directory_starts_only_by_its_own_command()
    {
        Borrow();
        Bfs("replica", "stop", "1");
        Cluster.Work(Cluster.Home, "find replica-1 -mindepth 1 -delete");

        Assert.Contains("is not mounted", Cluster.Bfs("cluster", "start").Error);
        Assert.Empty(Directory.GetFileSystemEntries(Cluster.Files.Replica(new ReplicaId(1))));
        Assert.Contains("starts blank", Bfs("replica", "start", "1"));
    }

    /// <summary>As earlier releases leave them after a mistake in cluster.json.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void States_that_were_set_aside_are_restored()
    {
        WriteNumbers();
        Assert.Contains("no state was set aside", Cluster.Bfs("replica", "restore", "0").Error);
        Bfs("cluster", "stop");
        const string name = "state-20260517-112233";
        Cluster.Work(Cluster.Home, $"""
            for r in replica-?; do
              mkdir -p $r/evidence/{name}; mv $r/state.* $r/votes.* $r/stable.store $r/evidence/{name}
              touch $r/recovery.pending
            done
            """);
        Bfs("cluster", "start");
        Assert.Contains(name, Bfs("replica", "restore", "0"));
        Assert.Contains("bfs replica stop 0", Cluster.Bfs("replica", "restore", "0", name).Error);
        Bfs("cluster", "stop");
        for (int id = 0; id < TestedCluster.Last; id++)
        {
            Bfs("replica", "restore", $"{id}", name);
        }
        new StateArchive(Cluster.Files, new ReplicaId(TestedCluster.Last)).SetAside();

        // Its log is an old one: it neither votes nor counts towards a restart.
        Bfs("replica", "start", "0");
        JsonElement restored = Cluster.Replicas()[0];
        Assert.Equal("blank: does not vote yet", restored.GetProperty("is").GetString());
        Bfs("cluster", "stop");

        Bfs("cluster", "start", "--vote");
        Bfs("mount", Drive);
        Cluster.Work(Drive, Check);
        ClusterFixture.WaitFor(() => !File.Exists(Cluster.Files.RestoredMark(new ReplicaId(0))));
        ClusterFixture.WaitFor(() => Cluster.Status().GetProperty("clocks").GetProperty("agreedAheadSeconds")
            .ValueKind == JsonValueKind.Number);
    }

    private void WriteNumbers()
    {
        Cluster.Start("--size", "64M").Mount();
        Cluster.Work(Drive, "seq 1000 > numbers; seq 400000 > large; sync numbers large");
        Cluster.AwaitCaughtUp();
        Bfs("unmount", Drive);
    }
}
