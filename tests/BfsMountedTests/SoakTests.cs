using System.Text.RegularExpressions;

namespace BfsTests.Mounted;

/// <summary>A short run of the soak test (docs/internals/soak.md), and what it relies on.</summary>
[Collection("Operating")]
public sealed class SoakTests : ClusterTest
{
    /// <summary>
    /// As root, the seed's first episode revokes a client, kills the primary, starts a recovery, and cuts the power of
    /// all replicas. The script makes a cluster of its own.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Programs_lose_nothing_while_faults_overlap()
    {
        string report = Cluster.PathOf("report");
        Cluster.Script("scripts/soak.sh", ["--seed", "7", "--kills", "1", "--size", "512M", "--report", report,
            "--faults", "power,revoke,recover,cut,relay,config,kill", .. TestedCluster.Options]).Succeeded();
        Assert.Matches(new Regex("^1 primaries killed in [0-9]+ s; [1-9][0-9]* rounds of work; [0-9]+ MiB "
            + "written; [1-9][0-9]+ writes synced; [1-9][0-9]+ files read$", RegexOptions.Multiline),
            File.ReadAllText(report));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Programs_that_share_files_and_locks_on_three_mounts_see_what_the_manual_promises()
    {
        string report = Cluster.PathOf("report");
        Cluster.Script("scripts/soak.sh", ["--concurrency", "--seed", "7", "--rounds", "busy", "--episodes", "2",
            "--size", "256M", "--report", report, .. TestedCluster.Options]).Succeeded();
        Assert.Matches(new Regex("^random programs: [1-9][0-9]* locks, 0 of them lost; [1-9][0-9]* writes; "
            + "[1-9][0-9]* renames; [1-9][0-9]* reads$", RegexOptions.Multiline), File.ReadAllText(report));
    }

    [Theory]
    [InlineData("--kills")]
    [InlineData("--kills", "none")]
    [InlineData("--minutes", "0")]
    [InlineData("--faults", "kill,frob")]
    [InlineData("--bfs", "/nowhere/bfs.dll")]
    [InlineData("--rounds", "busy")]
    [InlineData("--concurrency", "--faults", "kill")]
    [InlineData("--concurrency", "--rounds", "busy,no-busy")]
    [InlineData("--frob")]
    public void Wrong_arguments_are_refused(params string[] arguments) =>
        Assert.Equal(2, Cluster.Script("scripts/soak.sh", arguments).ExitCode);

    /// <summary>What the soak relies on: a round of work fails when something is not as it should be.</summary>
    [Fact]
    public void A_round_of_work_notices_a_wrong_file()
    {
        string tree = Cluster.PathOf("tree");
        Cluster.Script("scripts/workload.sh", "make-tree", tree, "20").Succeeded();
        Cluster.Script("scripts/workload.sh", "round", Cluster.PathOf("good"), tree).Succeeded();
        Cluster.Script("scripts/workload.sh", "check", Cluster.PathOf("good"), tree).Succeeded();
        File.WriteAllText(Cluster.PathOf("good/database"), "");
        Assert.NotEqual(0, Cluster.Script("scripts/workload.sh", "check", Cluster.PathOf("good"), tree).ExitCode);
        Assert.NotEqual(0, Cluster.Script("scripts/workload.sh", "round", Cluster.PathOf("bad"),
            Path.Combine(tree, "missing")).ExitCode);
        // A file that changes under the copy of it: the first comparison must find it.
        string wrapped = Cluster.PathOf("bin");
        Directory.CreateDirectory(wrapped);
        File.WriteAllText(Path.Combine(wrapped, "diff"),
            "#!/bin/sh\nprintf x >> \"$(find \"$3\" -type f | head -1)\"; exec /usr/bin/diff \"$@\"\n");
        Cluster.Work("/", $"""
            chmod +x {wrapped}/diff
            export PATH={wrapped}:$PATH
            ! {Repository.Root}/scripts/workload.sh round {Cluster.PathOf("changed")} {tree}
            """);
    }
}
