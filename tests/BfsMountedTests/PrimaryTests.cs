using System.Text.Json;

namespace BfsTests.Mounted;

/// <summary>A primary that stops or is killed is replaced (§2.3.5), and takes its part again when it is back.</summary>
[Collection("Restarting")]
public sealed class PrimaryTests : ClusterTest
{
    [Fact]
    public void A_stopped_or_killed_primary_is_replaced_and_status_says_how()
    {
        // Otherwise the mount has a delegation to return, for which the primary is replaced before anybody looks.
        string drive = Cluster.Start("--size", "64M").Mount("drive", "-o", "sync");
        Cluster.Work(drive, "seq 50 | while read i; do echo $i > file$i; done");
        // A stall may have changed the view already.
        long view = Cluster.Status().GetProperty("view").GetInt64();
        int primary = (int)(view % TestedCluster.N), next = (primary + 1) % TestedCluster.N;
        Assert.Equal(view == 0, Cluster.Replicas()[next].GetProperty("lastViewChange").ValueKind == JsonValueKind.Null);
        Bfs("replica", "stop", $"{primary}");
        AwaitStatusText(0, $"not the primary, replica {primary}: the others replace it by themselves");
        Assert.Equal("50\n", Cluster.Work(drive, "echo late > late && cat file* | wc -l"));

        JsonElement report = Cluster.Status();
        Assert.Equal(report.GetProperty("view").GetInt64() % TestedCluster.N,
            report.GetProperty("primary").GetInt64());
        Assert.NotEqual(primary, report.GetProperty("primary").GetInt32());
        Assert.True(report.GetProperty("primaryReachable").GetBoolean());
        JsonElement change = report.GetProperty("replicas")[next].GetProperty("lastViewChange");
        Assert.Equal((view, report.GetProperty("view").GetInt64()),
            (change.GetProperty("from").GetInt64(), change.GetProperty("to").GetInt64()));
        AwaitStatusText(0, $"left view {view} for");

        Cluster.StartReplicas(primary);
        Assert.Equal("late\n", Cluster.Work(drive, "cat late"));
        AwaitStatusText(0, "");
        Bfs("unmount", drive);
        KillThePrimary(Cluster.Mount());
    }

    private void KillThePrimary(string drive)
    {
        Cluster.AwaitCaughtUp();
        Cluster.Work(drive, "seq 100 | while read i; do echo $i > file$i; done");
        int primary = Cluster.Status().GetProperty("primary").GetInt32();
        KillReplica(primary);
        Cluster.Work(drive, "echo later > late");
        Assert.Equal("100 later\n", Cluster.Work(drive, "echo $(cat file* | wc -l) $(cat late)"));
        Cluster.StartReplicas(primary);
        Assert.Equal("100 later\n", Cluster.Work(drive, "echo $(cat file* | wc -l) $(cat late)"));
    }
}
