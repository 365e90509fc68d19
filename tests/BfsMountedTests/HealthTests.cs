using System.Text.Json;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Net.Calls;
using BfsSoak.Machines;
using static BfsClient.Commands.Status.HealthLevel;

namespace BfsTests.Mounted;

/// <summary>
/// The conditions of docs/operate/health.md come and go on one real cluster. Full disks: FullDiskTests.
/// </summary>
[Collection("Operating")]
public sealed class HealthTests() : ClusterTest(takesFaults: true)
{
    [Fact]
    public async Task Each_condition_comes_and_goes()
    {
        Cluster.Start("--size", "16M");
        AwaitHealthy();
        FillDrive();
        await CutAllLinksAsync();
        LoseQuorum();
        RestoreOldCopy();
    }

    private void FillDrive()
    {
        string drive = Cluster.Mount();
        Cluster.Work(drive, "fallocate -l $(($(df --output=avail -B1 . | tail -1) - 800000)) large; sync large");
        Await("space", Warning, "nearly full");
        Cluster.Work(drive, "dd if=/dev/zero of=rest bs=16K conv=fsync 2> /dev/null || true");
        Await("space", Critical, "the drive is full");
        Cluster.Work(drive, "rm large rest; mkdir d; cd d; seq 1900 | xargs touch; sync .");
        Await("inodes", Warning, "of 2048 inodes free");
        Cluster.Work(drive, "cd d; seq 1901 2100 | xargs touch 2> /dev/null || true");
        Await("inodes", Critical, "no file can be created");
        Cluster.Work(drive, "rm -r d");
        Bfs("unmount", drive);
        AwaitHealthy();
    }

    /// <summary>No client is there to notice.</summary>
    private async Task CutAllLinksAsync()
    {
        await CutAsync(ulong.MaxValue);
        Await("execution", Critical,
            $"replica 0 does not hear replicas {string.Join(", ", TestedCluster.All[1..])}");
        Assert.Matches(@"\A(\d) of \1 replicas can be reached, but .*; nothing has executed .* \[execution\].*\n\z",
            AwaitStatusText(2, $"{TestedCluster.N} of {TestedCluster.N} replicas", "--check"));
        Assert.Contains(JsonElement.Parse(Cluster.Bfs("doctor", "--json").Output).GetProperty("checks")
            .EnumerateArray(), finding => finding.GetProperty("check").GetString() == "execution"
                && finding.GetProperty("condition").GetString() == "broken");
        await CutAsync(0);
        AwaitHealthy();

        Task CutAsync(ulong mask) => Task.WhenAll(Cluster.Config.Replicas.Select(replica =>
            Questions.Cut.AskAsync(Cluster.Config, replica, TimeSpan.FromSeconds(30),
                new LinkCut(mask & ~(1UL << replica.Id.Value), mask & ~(1UL << replica.Id.Value)))));
    }

    /// <summary>One of the replicas returns with a wrong clock, and poses as a later build.</summary>
    private void LoseQuorum()
    {
        Cluster.Stop(2);
        Await("replicas", Warning, "replica 2 does not answer");
        int[] more = [.. TestedCluster.All.Except([2]).TakeLast(TestedCluster.F)];
        Cluster.Stop(more[1..]);
        Await("tolerance", Warning, $"no fault is left to tolerate without replica{(more.Length > 1 ? "s" : "")} 2");
        Cluster.Work(Cluster.Home, "cp -a --sparse=always replica-2 ../old");
        Cluster.Stop(more[0]);
        Await("quorum", Critical, $"{TestedCluster.Quorum - 1} of {TestedCluster.N} replicas can be reached");
        Cluster.StartReplicas(more);

        string clock = Cluster.PathOf("clock");
        FakeClock.Set(clock, TimeSpan.FromSeconds(-7));
        foreach (string[] variable in FakeClock.Variables(FakeClock.Build(Cluster.PathOf("clock.so")), clock)
            .Append("BFS_TEST_VERSION=99").Select(text => text.Split('=', 2)))
        {
            Cluster.Variables[variable[0]] = variable[1];
        }
        Cluster.StartReplicas(2);
        Cluster.Variables.Clear();
        Await("versions", Warning, "protocol version 99 on replica 2");
        Await("clocks", Warning, "the clock of replica 2 is");
        FakeClock.Set(clock, TimeSpan.Zero);
        Await("clocks", Ok, "");
        Await("tolerance", Ok, $"tolerates {TestedCluster.F} failure");
    }

    /// <summary>Then does what the remedy says.</summary>
    private void RestoreOldCopy()
    {
        // The copy must be two starts old: its next start continues with the key counter of the first.
        Cluster.Stop(2);
        Cluster.StartReplicas(2);
        AwaitHealthy();
        Cluster.Stop(2);
        Cluster.Work(Cluster.Home, "rm -r replica-2; mv ../old replica-2");
        Cluster.StartReplicas(2);
        Assert.Contains("move replica-2/ out", Await("replicas", Warning, "replica 2 was restored").Remedy);

        // To an observer that expects frequent recoveries, those that were never restarted are overdue.
        ClusterConfig hasty = Cluster.Config with { WatchdogSeconds = 1, RecoveryAlarmSeconds = 1 };
        ClusterFixture.WaitFor(() => StatusSample.TakeWithoutProbe(Cluster.Files, hasty, null, default).Checks
            .Any(check => check.Cause.Contains("replica 0 has run for", StringComparison.Ordinal)));

        Cluster.Stop(2);
        Cluster.Work(Cluster.Home, "mv replica-2 ../old");
        Cluster.StartReplicas(2);
        AwaitHealthy();
    }

    private HealthCheck Await(string name, HealthLevel level, string cause) =>
        Cluster.AwaitCheck(name, level, cause);

    private void AwaitHealthy() => Cluster.AwaitStatus(status => status.Health == 0);
}
