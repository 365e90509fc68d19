using System.Diagnostics;

namespace BfsTests.Mounted;

/// <summary>
/// Replicas that cannot reach each other (§2.3.5, §5.2): a quorum goes on, and after healing all find together without
/// an operator.
/// </summary>
[Collection("Operating")]
public sealed class PartitionTests() : ClusterTest(takesFaults: true)
{
    [Fact]
    [Trait("Category", "Long")]
    public void Two_halves_wait_for_each_other_and_a_primary_cut_off_from_two_replicas_is_replaced()
    {
        string drive = Cluster.Start("--size", "128M").Mount();
        CutInHalves(drive);
        Cluster.Work(drive, $"rm -r round1 more* {Cluster.PathOf("round1")} {Cluster.PathOf("tree")}");
        CutOffThePrimary(drive);
    }

    private void CutOffThePrimary(string drive)
    {
        int primary = Cluster.Status().GetProperty("primary").GetInt32();
        int[] others = [.. TestedCluster.All.Except([primary]).TakeLast(TestedCluster.F + 1)];
        long viewChanges = Cluster.Replicas()[others[0]].GetProperty("viewChanges").GetInt64();
        using Process work = Work(drive, rounds: 2);
        ClusterFixture.WaitFor(() => File.Exists(Cluster.PathOf("round1")) || work.HasExited);
        Cut(primary, others);
        AssertDone(work);
        Assert.NotEqual(primary, Cluster.Status().GetProperty("primary").GetInt32());
        Assert.True(Cluster.Replicas()[others[0]].GetProperty("viewChanges").GetInt64() > viewChanges);

        Bfs("fault", "heal");
        AssertConverged(drive);
    }

    /// <summary>Nobody has a quorum: nothing is executed, and nothing is lost.</summary>
    private void CutInHalves(string drive)
    {
        Cluster.Work(drive, "echo before > file");
        // A replica with a pending request when the links are cut may still leave the view.
        ClusterFixture.WaitFor(() =>
        {
            string before = Executed();
            Thread.Sleep(1000);
            return Executed() == before;
        });
        long view = Cluster.Status().GetProperty("view").GetInt64();
        // An odd number of replicas has no halves, and is cut into three parts.
        int part = TestedCluster.Quorum - 1;
        // At once: with one of them alone the others would change the view.
        int[] PartOf(int id) => [.. TestedCluster.All.Where(other => other / part == id / part)];
        Parallel.ForEach(TestedCluster.All.Except(PartOf(TestedCluster.Last)),
            id => Cut(id, [.. TestedCluster.All.Except(PartOf(id))]));
        using Process work = Work(drive, rounds: 1);
        // No part can change the view, and so nobody leaves it.
        ClusterFixture.WaitFor(() => Cluster.Replicas().Skip(2)
            .All(r => r.GetProperty("is").GetString()!.Contains("does not hear 0, 1", StringComparison.Ordinal)));
        Assert.All(Cluster.Replicas(), r => Assert.Equal((view, false),
            (r.GetProperty("view").GetInt64(), r.GetProperty("viewChanging").GetBoolean())));
        Assert.False(work.HasExited);
        Bfs("fault", "heal");
        AssertDone(work);
        AssertConverged(drive);
    }

    /// <summary>An asymmetric fault: the primary hears everybody, and nobody hears the primary.</summary>
    [Fact]
    public void A_primary_that_nobody_hears_is_replaced()
    {
        string drive = Cluster.Start("--size", "128M").Mount();
        Cut(0, TestedCluster.All[1..], "--outgoing");
        Cluster.Work(drive, "for i in $(seq 20); do seq ${i}00 > $i; sync $i; cmp $i <(seq ${i}00); done");
        Assert.NotEqual(0, Cluster.Status().GetProperty("primary").GetInt32());
        Bfs("fault", "heal", "0");
        AssertConverged(drive);
    }

    [Fact]
    public void An_ordinary_cluster_refuses_faults()
    {
        Borrow();
        CommandResult refused = Cluster.Bfs("fault", "cut", "0", "1");
        Assert.Equal(1, refused.ExitCode);
        Assert.Contains("replica 0 takes no faults", refused.Error);
        Assert.Equal(2, Cluster.Bfs("fault", "cut", "1", "1").ExitCode);
        Assert.Equal(2, Cluster.Bfs("fault", "cut", "1").ExitCode);
        Assert.Equal(2, Cluster.Bfs("fault", "cut", "1", $"{TestedCluster.N}").ExitCode);
        Cluster.Bfs("replica", "stop", "2").Succeeded();
        Assert.Contains("replica 2 cannot be reached", Cluster.Bfs("fault", "heal", "2").Error);
    }

    private void Cut(int replica, int[] from, params string[] options) =>
        Bfs(["fault", "cut", $"{replica}", .. from.Select(id => $"{id}"), .. options]);

    /// <summary>Rounds of checked work; a file in the test's directory says when one is done.</summary>
    private Process Work(string drive, int rounds)
    {
        Cluster.Script("scripts/workload.sh", "make-tree", Cluster.PathOf("tree"), "20").Succeeded();
        return Cluster.Launch("bash", "-c", $"""
            set -e
            for round in $(seq {rounds}); do
              {Repository.Root}/scripts/workload.sh round {drive}/round$round {Cluster.PathOf("tree")} > {Cluster.PathOf("log")} 2>&1
              touch {Cluster.PathOf("round")}$round
            done
            """);
    }

    private void AssertDone(Process work)
    {
        if (!work.WaitForExit(240_000))
        {
            work.Kill(entireProcessTree: true);
            Assert.Fail("the work did not end\n" + Cluster.Bfs("status").Output);
        }
        Assert.True(work.ExitCode == 0, File.ReadAllText(Cluster.PathOf("log")));
    }

    /// <summary>All take part again, and further work brings all to one checkpoint.</summary>
    private void AssertConverged(string drive)
    {
        Cluster.AwaitCaughtUp();
        Cluster.Work(drive, "seq 300 | while read i; do echo $i > more$i; done; cat more* | wc -l");
        ClusterFixture.WaitFor(() => Cluster.Replicas()
            .Select(r => (r.GetProperty("lastCommitted").GetInt64(), r.GetProperty("stableDigest")
            .GetString(), r.GetProperty("view").GetInt64()))
            .Distinct().Count() == 1);
    }

    private string Executed() =>
        string.Join(' ', Cluster.Replicas().Select(r => r.GetProperty("lastExecuted").GetInt64()));
}
