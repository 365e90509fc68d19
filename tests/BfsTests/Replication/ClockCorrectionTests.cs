using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Model;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>The clocks of all replicas were hours wrong, and are corrected.</summary>
public sealed class ClockCorrectionTests
{
    private const long Second = 1_000_000_000, Hour = 3600 * Second;

    private readonly TimeKeeper _seen = new();

    [Theory]
    [InlineData(2 * Hour)]
    [InlineData(-2 * Hour)]
    public void Dates_return_to_the_clock_and_timeouts_run_on(long wrongBy)
    {
        using var a = new AdministeredCluster(service: _ => _seen);
        SetClocks(a, wrongBy);
        a.Work(2);
        ExecutionContext before = _seen.Last;
        SetClocks(a, 0);
        a.Work(1);
        ExecutionContext corrected = _seen.Last;
        a.Pass(5_000_000);
        a.Work(1);

        Assert.InRange(_seen.Last.ClockNanos - a.Cluster.Now.WallNanos, -10 * Second, 0);
        Assert.InRange(corrected.ElapsedNanos - before.ElapsedNanos, 1, BatchTime.MaxStepNanos);
        Assert.InRange(_seen.Last.ElapsedNanos - corrected.ElapsedNanos, 5 * Second, 6 * Second);
        Assert.True(before.TimeNanos < corrected.TimeNanos && corrected.TimeNanos < _seen.Last.TimeNanos);
    }

    [Fact]
    public void The_service_learns_by_how_much_a_proposal_is_behind_the_clock_that_stands_still()
    {
        using var a = new AdministeredCluster(service: _ => _seen);
        a.Work(1);
        Assert.InRange(_seen.Last.StepBackNanos, 0, 10);
        SetClocks(a, -8 * Second);
        a.Work(1);
        Assert.InRange(_seen.Last.StepBackNanos, 7 * Second, (8 * Second) + 10);
    }

    /// <summary>Agreed time then lags by almost the allowed skew, which is too much for the fastest clock.</summary>
    [Fact]
    public void Three_replicas_whose_clocks_differ_keep_their_view_after_the_clocks_were_set_forward()
    {
        using var a = new AdministeredCluster();
        a.Work(2);
        a.Cluster.Ended.Add(3);
        SetClocks(a, 2 * Hour);
        a.Cluster.AheadNanos[1] += 3 * Second;
        a.Work(5);
        Assert.NotEqual(0, a.Replicas[1].Counters.Dropped(DropReason.BadTime));
        Assert.All(a.Replicas, r => Assert.Equal(0, r.View.Value));
    }

    [Fact]
    public void A_replica_recovers_again_after_the_clocks_were_set_back()
    {
        using var a = new AdministeredCluster();
        foreach (long ahead in (long[])[2 * Hour, 0])
        {
            SetClocks(a, ahead);
            a.Restart(3, recover: true);
            a.Pass(3_000_000);
            Assert.Equal(RecoveryPhase.Recovered, a.Replicas[3].Recovery.Phase);
        }
    }

    [Fact]
    public void A_cluster_whose_time_is_stuck_in_the_future_can_be_upgraded()
    {
        using var a = new AdministeredCluster(speaks: 7, service: _ => _seen);
        SetClocks(a, 2 * Hour);
        a.Work(1);
        SetClocks(a, 0);
        Array.Fill(a.Cluster.Speaks, ProtocolVersion.Latest);
        a.RestartCleanly(0, 1, 2, 3);
        a.Work(1);
        long stuck = _seen.Last.ElapsedNanos;
        a.SwitchVersion();
        a.Work(1);
        Assert.InRange(_seen.Last.ClockNanos - a.Cluster.Now.WallNanos, -Second, 0);
        Assert.InRange(_seen.Last.ElapsedNanos - stuck, 1, Second);
    }

    [Fact]
    public void A_primary_that_proposes_back_and_forth_makes_no_time_elapse()
    {
        using var cluster = new InMemoryCluster();
        long skew = cluster.Config.MaxClockSkewMillis * 1_000_000L;
        var time = new BatchTime(Hour, Hour, Hour);
        for (int i = 0; i < 100; i++)
        {
            time = time.Next(Hour - (i % 2 * 2 * skew), 8, cluster.Config);
        }
        Assert.Equal(Hour + 100, time.Elapsed);
    }

    private static void SetClocks(AdministeredCluster a, long aheadNanos)
    {
        Array.Fill(a.Cluster.AheadNanos, aheadNanos);
        a.Cluster.Run();
    }

    /// <summary>A stateless service that records the context of its last execution.</summary>
    private sealed class TimeKeeper : IService
    {
        public ExecutionContext Last { get; private set; }

        public void Open(StateRegion state) { }

        public void StateReplaced() { }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            Last = context;
            return 0;
        }
    }
}
