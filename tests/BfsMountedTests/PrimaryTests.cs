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
        Assert.Equal(JsonValueKind.Null, Cluster.Replicas()[1]
            .GetProperty("lastViewChange").ValueKind);
        Bfs("replica", "stop", "0");
        string status = string.Join(' ', Bfs("status").Split());
        Assert.Contains("not the primary, replica 0: the others replace it by themselves", status);
        Assert.Equal("50\n", Cluster.Work(drive, "echo late > late && cat file* | wc -l"));

        JsonElement report = Cluster.Status();
        Assert.Equal(report.GetProperty("view").GetInt64() % TestedCluster.N,
            report.GetProperty("primary").GetInt64());
        Assert.NotEqual(0, report.GetProperty("primary").GetInt64());
        Assert.True(report.GetProperty("primaryReachable").GetBoolean());
        JsonElement change = report.GetProperty("replicas")[1].GetProperty("lastViewChange");
        Assert.Equal((0, report.GetProperty("view").GetInt64()),
            (change.GetProperty("from").GetInt64(), change.GetProperty("to").GetInt64()));
        Assert.Contains("left view 0 for", string.Join(' ', Bfs("status").Split()));

        Bfs("replica", "start", "0");
        Assert.Equal("late\n", Cluster.Work(drive, "cat late"));
        Bfs("status");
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
