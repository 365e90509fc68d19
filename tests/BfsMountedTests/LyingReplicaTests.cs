using System.Text.Json;
using BfsClient.Commands.Misbehavior;
using BfsCore;
using BfsCore.Host;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;

namespace BfsTests.Mounted;

/// <summary>A real replica lies, and the operator is told.</summary>
[Collection("Recovering")]
public sealed class LyingReplicaTests() : ClusterTest(takesFaults: true)
{
    [Fact]
    public void The_status_names_a_liar_within_ten_seconds_and_remembers_it_across_restarts()
    {
        TestedCluster.SkipUnlessLiesAreTolerated();
        string drive = Cluster.Start("--size", "128M").Mount();
        Cluster.Work(drive, "echo before > file && sync file");
        Assert.Empty(Ask().Charges);
        Bfs("fault", "lie", "2");

        Cluster.Work(drive, "echo after > file && sync file && grep -q after file");
        // Only the pauses count, since a busy machine stretches the queries.
        for (int millis = 0; Ask().Charges.Count(charge => charge.IsConfirmed) != 2; millis += 200)
        {
            Assert.True(millis < 10_000, "the liar was not named");
            Thread.Sleep(200);
        }
        Assert.Equal([2], Ask().Faulty);

        Assert.Matches(@"replica 2 gave \d+ wrong answers? since .*\(confirmed",
            AwaitStatusText(1, "(confirmed", "--check"));
        JsonElement json = Cluster.Status().GetProperty("misbehavior")[0];
        Assert.Equal(drive, json.GetProperty("witnesses")[0].GetProperty("mountPoint").GetString());

        // Without the mount, its report is left, as an operator on another machine sees it.
        ClusterFixture.WaitFor(() => Enumerable.Range(0, 4).All(replica =>
            new AccusationFile(Cluster.Files.Replica(new ReplicaId(replica)), 4).Load(ClockReport.WallNanos)
                .Count == (replica == 2 ? 1 : 2)));
        Bfs("unmount", drive);
        Bfs("cluster", "stop");
        Bfs("cluster", "start");
        Assert.Equal([(2, Offense.WrongAnswer, false), (2, Offense.ConflictingVote, false)],
            Ask().Charges.Select(charge => (charge.Accused, charge.Offense, charge.IsConfirmed)));
    }

    private MisbehaviorReport Ask() => MisbehaviorReport.AskAsync(Cluster.Files,
        Cluster.Config, TimeSpan.FromSeconds(2)).GetAwaiter().GetResult();
}
