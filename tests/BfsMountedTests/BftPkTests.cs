namespace BfsTests.Mounted;

/// <summary>A drive over replicas that sign everything (BFT-PK, §2.3), through the same commands.</summary>
[Collection("Restarting")]
public sealed class BftPkTests : ClusterTest
{
    [Fact]
    [Trait("Category", "Long")]
    public void Files_outlive_a_killed_primary_a_start_in_another_mode_and_a_restart_of_all()
    {
        string drive = Cluster.Start("--size", "64M", "--bft-pk").Mount();
        Assert.Contains("\"bft-pk\"", File.ReadAllText(Cluster.Files.ClusterFile));
        RecoveryIsRefused();
        Cluster.Work(drive, "mkdir d; seq 30 | while read i; do echo $i > d/file$i; done; head -c 300000 "
            + "/dev/urandom > big; cp big d/copy; cmp big d/copy");
        KillReplica(0);
        Assert.Equal("30\n", Cluster.Work(drive, "echo late > late; cat d/file* | wc -l"));
        Bfs("replica", "start", "0");
        Assert.Equal("late\n", Cluster.Work(drive, "cat late"));
        Bfs("unmount", drive);
        Bfs("cluster", "stop");
        AnotherModeIsRefused();
        Bfs("cluster", "start");
        Bfs("mount", drive);
        Assert.Equal("30 late\n", Cluster.Work(drive, "cmp big d/copy; echo $(cat d/file* | wc -l) $(cat late)"));
    }

    [Fact]
    public void An_unreplicated_server_cannot_have_this_mode() =>
        Assert.Equal(2, Cluster.Bfs("cluster", "init", "--bft-pk", "--no-rep").ExitCode);

    private void RecoveryIsRefused()
    {
        CommandResult refused = Cluster.Bfs("recover", "1");
        Assert.NotEqual(0, refused.ExitCode);
        Assert.Contains("bft-pk has no recovery", refused.Output + refused.Error);
    }

    /// <summary>The logs of one mode are of no use to the other.</summary>
    private void AnotherModeIsRefused()
    {
        string file = Cluster.Files.ClusterFile, before = File.ReadAllText(file);
        File.WriteAllText(file, before.Replace("\"bft-pk\"", "\"bft\"", StringComparison.Ordinal));
        CommandResult start = Cluster.Bfs("cluster", "start");
        Assert.Equal(1, start.ExitCode);
        Assert.Contains("another mode", start.Output + start.Error);
        File.WriteAllText(file, before);
    }
}
