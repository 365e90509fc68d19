using BfsCore;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Supervisor;

namespace BfsTests.Hosting.Recovery;

/// <summary>One replica at a time recovers (§4.3.3, pitfall 40).</summary>
public sealed class WatchdogScheduleTests
{
    private static readonly DateTime s_start = new(2026, 5, 17, 11, 22, 33, 444, DateTimeKind.Utc);

    private static ClusterConfig Config(int n, int seconds, ClusterMode mode = ClusterMode.Bft) => new()
    {
        Mode = mode,
        Replicas = [.. Enumerable.Range(0, n)
            .Select(i => new ReplicaInfo(new ReplicaId(i), "localhost", 7000 + i, default))],
        Clients = [],
        WatchdogSeconds = seconds,
    };

    [Theory]
    [InlineData(4, 60)]
    [InlineData(4, 3600)]
    [InlineData(7, 10)]
    [InlineData(13, 86_400)]
    public void Each_replica_has_its_turn_once_in_the_period_and_never_close_to_another(int n, int seconds)
    {
        ClusterConfig config = Config(n, seconds);
        var times = new List<(DateTime Time, int Id)>();
        for (int id = 0; id < n; id++)
        {
            DateTime time = s_start;
            for (int turn = 0; turn < 5; turn++)
            {
                DateTime next = WatchdogSchedule.Next(config, new ReplicaId(id), time)!.Value;
                Assert.True(next > time);
                Assert.True(next - time <= TimeSpan.FromSeconds(seconds));
                Assert.True(turn == 0 || next - time == TimeSpan.FromSeconds(seconds));
                // A slightly earlier or later query gets the same answer, so monitors agree without communication.
                Assert.Equal(next, WatchdogSchedule.Next(config, new ReplicaId(id), next.AddTicks(-1)));
                times.Add((time = next, id));
            }
        }
        times.Sort();
        for (int i = 1; i < times.Count; i++)
        {
            Assert.True(times[i].Time - times[i - 1].Time >= TimeSpan.FromSeconds((double)seconds / n)
                - TimeSpan.FromTicks(n));
            // Views count upwards: the replica that a primary hands over to has just recovered, or is far from its
            // turn.
            Assert.Equal((times[i].Id + 1) % n, times[i - 1].Id);
        }
    }

    /// <summary>
    /// A replica that never answers, or always says that it recovers, postpones one turn of each other if f > 1.
    /// </summary>
    [Fact]
    public void Recoveries_are_not_postponed_for_ever()
    {
        ClusterConfig config = Config(4, 3600);
        var id = new ReplicaId(1);
        DateTime recovered = WatchdogSchedule.Next(config, id, s_start)!.Value;
        DateTime next = WatchdogSchedule.Next(config, id, recovered)!.Value;
        Assert.False(WatchdogSchedule.Insists(config, recovered, next));
        Assert.True(WatchdogSchedule.Insists(config, recovered, WatchdogSchedule.Next(config, id, next)!.Value));
    }

    [Fact]
    public void A_period_of_zero_or_an_unreplicated_server_has_no_recoveries()
    {
        Assert.Null(WatchdogSchedule.Next(Config(4, 0), new ReplicaId(1), s_start));
        Assert.Null(WatchdogSchedule.Next(Config(1, 60, ClusterMode.NoRep), new ReplicaId(0), s_start));
        Assert.Null(WatchdogSchedule.Next(Config(4, 60, ClusterMode.BftPk), new ReplicaId(0), s_start));
    }

    private static MonitorAnswer?[] Answers() =>
        [.. Enumerable.Range(0, 4)
        .Select(i => (MonitorAnswer?)new MonitorAnswer { Id = i, Activity = ReplicaActivity.Active })];

    [Fact]
    public void A_recovery_needs_all_other_replicas_to_take_part()
    {
        var self = new ReplicaId(1);
        MonitorAnswer?[] answers = Answers();
        Assert.Null(OtherReplicas.FirstObstacle(answers, self));
        // The replica's own status does not count: it may be down.
        answers[1] = null;
        Assert.Null(OtherReplicas.FirstObstacle(answers, self));
        answers[3] = answers[3]!.Value with { Recovery = new RecoveryReport { Phase = RecoveryPhase.Recovered } };
        Assert.Null(OtherReplicas.FirstObstacle(answers, self));

        answers[3] = null;
        Assert.Equal("replica 3 cannot be reached", OtherReplicas.FirstObstacle(answers, self));
        answers = Answers();
        answers[2] = answers[2]!.Value with { Recovery = new RecoveryReport { Phase = RecoveryPhase.Request } };
        Assert.Equal("replica 2 is recovering", OtherReplicas.FirstObstacle(answers, self));
        Assert.Null(OtherReplicas.FirstObstacle(answers, new ReplicaId(2)));
        answers[2] = Answers()[2]!.Value with { Activity = ReplicaActivity.Diverged };
        Assert.Equal("replica 2 repairs its state", OtherReplicas.FirstObstacle(answers, self));
        answers[0] = answers[0]!.Value with { Activity = ReplicaActivity.Fetching };
        Assert.Equal("replica 0 is fetching state", OtherReplicas.FirstObstacle(answers, self));
    }
}
