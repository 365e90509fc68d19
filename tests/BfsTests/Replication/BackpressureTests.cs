using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// Sustained writing slows down to what the replicas can take, and small requests keep passing. Unless a test says
/// otherwise, a replica takes 100 paced requests a second. All times are virtual.
/// </summary>
public sealed class BackpressureTests
{
    private const FaultModel Byzantine = FaultModel.Byzantine, Crashes = FaultModel.Crashes;

    [Theory]
    [InlineData(Byzantine)]
    [InlineData(Crashes)]
    public void Replicas_that_keep_up_are_not_paced(FaultModel model)
    {
        using var writing = new WritingCluster(model);
        Assert.InRange(writing.Write(seconds: 2), 97, 100);
        AssertUndisturbed(writing, smallMicros: 100_000);
    }

    [Theory]
    [InlineData(Byzantine, 12_500, 500_000)]
    [InlineData(Crashes, 12_500, 500_000)]
    [InlineData(Byzantine, 200_000, 4_000_000)]
    public void Writers_run_at_the_speed_of_the_disks(FaultModel model, long diskMicros, long smallMicros)
    {
        using var writing = new WritingCluster(model);
        writing.Machines.ForEach(m => m.ProcessorMicros = 4_000);
        writing.Write(seconds: 1);
        writing.Machines.ForEach(m => m.DiskMicros = diskMicros);
        // What the disks had accepted while they were fast drains first.
        writing.Write(seconds: 2 + (int)(80 * diskMicros / 1_000_000));
        AssertUndisturbed(writing, long.MaxValue);
        Assert.InRange(writing.Write(seconds: 5), 800_000 / diskMicros, 1_050_000 / diskMicros);
        AssertUndisturbed(writing, smallMicros);
    }

    [Theory]
    [InlineData(Byzantine)]
    [InlineData(Crashes)]
    public void During_a_long_save_writers_trickle_and_small_requests_pass(FaultModel model)
    {
        using var writing = new WritingCluster(model);
        writing.Machines.ForEach(m => m.BeginSave(30_000_000, unsavedUnits: 100));
        writing.Write(seconds: 2);
        Assert.InRange(writing.Write(seconds: 28), 2, 3);
        AssertUndisturbed(writing, smallMicros: 100_000);
        Assert.Equal(0, writing.Cluster.Clients[0].Retransmissions);
        Assert.InRange(writing.Write(seconds: 2), 90, 104);
    }

    /// <summary>The signed request waits for 16 s, longer than any excuse lasts, but only for its turn.</summary>
    [Fact]
    public void Many_writers_that_trickle_end_no_view()
    {
        using var writing = new WritingCluster(slots: 32) { InFlight = 32 };
        writing.Machines.ForEach(m => m.BeginSave(40_000_000, unsavedUnits: 100));
        writing.Write(seconds: 2);
        RawClient other = new RawClient(writing.Cluster, 2).Start();
        other.Send(other.Request(0, 1, new byte[WritingCluster.Unit], signature: true));
        Assert.InRange(writing.Write(seconds: 20), 1, 3);
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    /// <summary>Checkpoints wait for the save, the log fills, and nothing is ordered.</summary>
    [Fact]
    public void Before_version_8_no_credit_is_sent_and_a_long_save_stops_everybody()
    {
        using var writing = new WritingCluster(version: 7);
        writing.Tamper = (_, _, bytes) =>
        {
            Assert.False(bytes.Is(MessageTag.Credit));
            return true;
        };
        writing.Machines.ForEach(m => m.BeginSave(16_000_000, unsavedUnits: 400));
        writing.Write(seconds: 16);
        Assert.InRange(writing.LongestSmallMicros, 12_000_000, 16_000_000);
    }

    [Theory]
    [InlineData(Byzantine, 0, 14_000, 2_000)]
    [InlineData(Byzantine, 3, 14_000, 2_000)]
    [InlineData(Byzantine, 3, 10_000, 14_000)]
    [InlineData(Crashes, 2, 14_000, 2_000)]
    [InlineData(Crashes, 2, 10_000, 14_000)]
    public void A_somewhat_slower_replica_sets_the_pace(FaultModel model, int slow, long processorMicros,
        long diskMicros)
    {
        using var writing = new WritingCluster(model);
        WritingMachine machine = writing.Machines[slow];
        (machine.ProcessorMicros, machine.DiskMicros) = (processorMicros, diskMicros);
        Assert.InRange(writing.Write(seconds: 6), 62, 77);
        AssertUndisturbed(writing, smallMicros: 200_000);
        Assert.InRange(machine.Received, 0, writing.Written + writing.InFlight);
    }

    /// <summary>The slow backup would be more batches behind than the log holds.</summary>
    [Fact]
    public void A_slower_replica_also_keeps_up_with_many_small_requests()
    {
        using var writing = new WritingCluster { Small = (RequestKind.Ordered, 0) };
        writing.Machines.ForEach(m => m.ProcessorMicros = 20_000);
        writing.Machines[3].ProcessorMicros = 28_000;
        Assert.InRange(writing.Write(seconds: 4), 28, 38);
        AssertUndisturbed(writing, smallMicros: 10_000);
    }

    [Theory]
    [InlineData(Byzantine)]
    [InlineData(Crashes)]
    public void Writers_wait_for_a_replica_that_stalls_for_a_second(FaultModel model)
    {
        using var writing = new WritingCluster(model);
        writing.Write(seconds: 2);
        writing.Machines[2].Stall(1_000_000);
        writing.Write(seconds: 3);
        Assert.InRange(writing.Write(seconds: 1), 90, 104);
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, 0), (r.View.Value, r.Counters.StateTransfers)));
        Assert.InRange(writing.Cluster.Replicas[0].LastExecuted - writing.Cluster.Replicas[2].LastExecuted, 0, 32);
    }

    /// <summary>The others cannot do without it, so it is waited for however slow it is.</summary>
    [Theory]
    [InlineData(Byzantine)]
    [InlineData(Crashes)]
    public void With_a_replica_down_a_much_slower_disk_sets_the_pace(FaultModel model)
    {
        using var writing = new WritingCluster(model);
        writing.Write(seconds: 1);
        writing.Cluster.Ended.Add(1);
        writing.Machines[2].DiskMicros = 40_000;
        writing.Write(seconds: 4);
        Assert.InRange(writing.Write(seconds: 6), 22, 26);
        // The sync in flight, the request's own and that of the mark, each of two steps and a request.
        AssertUndisturbed(writing, smallMicros: 3 * 9 * writing.Machines[2].DiskMicros);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_liar_costs_writers_at_most_half_and_small_requests_nothing(bool onlyToPrimary)
    {
        using var writing = new WritingCluster();
        writing.Write(seconds: 2);
        Lie(writing, liar: 2, to => to == 0 || !onlyToPrimary);
        // It spends what has been saved up.
        writing.Write(seconds: 3);
        Assert.InRange(writing.Write(seconds: 10), 50, 70);
        AssertUndisturbed(writing, smallMicros: 50_000);
    }

    [Fact]
    public void A_replica_that_goes_down_is_waited_for_until_its_credit_expires()
    {
        using var writing = new WritingCluster();
        writing.Write(seconds: 3);
        writing.Cluster.Ended.Add(3);
        Assert.InRange(writing.Write(seconds: 3), 25, 50);
        Assert.InRange(writing.Write(seconds: 2), 97, 104);
        AssertUndisturbed(writing, smallMicros: 100_000);
    }

    [Theory]
    [InlineData(Byzantine)]
    [InlineData(Crashes)]
    public void A_primary_that_fails_during_a_pause_is_replaced(FaultModel model)
    {
        using var writing = new WritingCluster(model) { Small = (RequestKind.Ordered, long.MaxValue / 2) };
        writing.Machines.ForEach(m => m.BeginSave(6_000_000, unsavedUnits: 100));
        writing.Write(seconds: 3);
        writing.Cluster.Ended.Add(0);
        writing.Write(seconds: 3);
        Assert.InRange(writing.Write(seconds: 2), 90, 104);
        Assert.All(writing.Cluster.Replicas.Skip(1), r => Assert.Equal(1, r.View.Value));
    }

    /// <summary>Pitfall 10: pauses excuse the primary only for a bounded time.</summary>
    [Fact]
    public void A_primary_that_starves_one_paced_request_is_replaced()
    {
        using var writing = new WritingCluster { Small = (RequestKind.Ordered, long.MaxValue / 2) };
        int starved = writing.Cluster.Config.Clients[1].Id.Value;
        writing.Machines.ForEach(m => m.ProcessorMicros = 40_000);
        writing.Tamper = (to, from, bytes) =>
            to != 0 || !(bytes.Is(MessageTag.Relay) || (from == starved && bytes.Is(MessageTag.Request)));
        Assert.Null(writing.Cluster.Invoke([(byte)'a', .. new byte[WritingCluster.Unit]], client: 1));
        writing.Write(seconds: 10);
        Assert.Single(writing.Cluster.Results[1].Completed);
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal(1, r.View.Value));
    }

    [Fact]
    public void A_paced_request_that_only_backups_get_is_relayed_in_time()
    {
        using var writing = new WritingCluster();
        int client = writing.Cluster.Config.Clients[0].Id.Value;
        writing.Cluster.Filter = (to, from, bytes) => to != 0 || from != client || bytes.Length < WritingCluster.Unit;
        Assert.Null(writing.Cluster.Invoke([(byte)'a', .. new byte[WritingCluster.Unit]]));
        writing.Cluster.Pass(3_000_000);
        Assert.Equal(1, writing.Written);
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    [Fact]
    public void A_lost_request_is_retransmitted_while_later_ones_complete()
    {
        using var writing = new WritingCluster();
        writing.Write(seconds: 2);
        long lost = writing.Cluster.Results[0].NextTag;
        int copies = 0;
        writing.Tamper = (_, _, bytes) => bytes.Length < WritingCluster.Unit || ++copies > writing.Machines.Count;
        writing.Write(seconds: 1);
        Assert.Contains(lost, writing.Cluster.Results[0].Completed.Keys);
        Assert.Equal(1, writing.Cluster.Clients[0].Retransmissions);
    }

    /// <summary>The liar says that it is overdrawn.</summary>
    private static void Lie(WritingCluster writing, int liar, Func<int, bool> liesTo)
    {
        MessageFormat format = writing.Cluster.Config.Format;
        writing.Tamper = (to, from, bytes) =>
        {
            if (from == liar && liesTo(to) && Credit.TryParse(bytes, format, out Credit credit))
            {
                Credit.Write(bytes, format, credit.Seq, credit.Serial, int.MinValue, credit.Replica);
                writing.Cluster.Replicas[liar].Keys.Authenticate(bytes.AsSpan(0, Credit.HeaderBytes),
                    bytes.AsSpan(Credit.HeaderBytes));
            }
            return true;
        };
    }

    private static void AssertUndisturbed(WritingCluster writing, long smallMicros)
    {
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal(0, r.Counters.StateTransfers));
        Assert.All(writing.Machines, m => Assert.Equal(0, m.Dropped));
        Assert.InRange(writing.LongestSmallMicros, 0, smallMicros);
    }
}
