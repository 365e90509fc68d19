using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// Sustained writing slows down to what the replicas can take, and small requests keep passing. Unless a test says
/// otherwise, a replica takes 100 large requests a second. All times are virtual.
/// </summary>
public sealed class BackpressureTests
{
    [Fact]
    public void Replicas_that_keep_up_are_not_paced()
    {
        using var writing = new WritingCluster();
        Assert.InRange(writing.Write(seconds: 2), 97, 100);
        AssertUndisturbed(writing, smallMicros: 100_000);
    }

    [Fact]
    public void Large_requests_run_at_the_speed_of_slow_disks_and_small_ones_wait_little()
    {
        using var writing = new WritingCluster();
        writing.Cluster.Replicas.ForEach(r => writing[r.Id.Value].ProcessorMicros = 4_000);
        writing.Write(seconds: 2);
        writing.Cluster.Replicas.ForEach(r => writing[r.Id.Value].DiskMicros = 12_500);
        Assert.InRange(writing.Write(seconds: 12), 72, 84);
        AssertUndisturbed(writing, smallMicros: 500_000);
    }

    [Fact]
    public void Large_requests_trickle_during_a_long_save_and_nobody_blames_the_primary()
    {
        using var writing = new WritingCluster();
        writing.Write(seconds: 2);
        writing.Cluster.Replicas.ForEach(r => r.UnsavedRoomBytes = () => 0);
        Assert.InRange(writing.Write(seconds: 25), 8, 9);
        AssertUndisturbed(writing, smallMicros: 50_000);

        writing.Cluster.Replicas.ForEach(r => r.UnsavedRoomBytes = () => long.MaxValue);
        Assert.InRange(writing.Write(seconds: 2), 90, 104);
    }

    [Theory]
    [InlineData(0, 14_000, 2_000)]
    [InlineData(3, 14_000, 2_000)]
    [InlineData(3, 10_000, 14_000)]
    public void A_somewhat_slower_replica_sets_the_pace(int slow, long processorMicros, long diskMicros)
    {
        using var writing = new WritingCluster();
        (writing[slow].ProcessorMicros, writing[slow].DiskMicros) = (processorMicros, diskMicros);
        Assert.InRange(writing.Write(seconds: 10), 62, 76);
        Assert.Equal(0, writing[slow].Dropped);
        AssertUndisturbed(writing, smallMicros: 200_000);
    }

    [Fact]
    public void Before_version_8_no_credit_is_sent_and_a_slower_replica_falls_behind()
    {
        using var writing = new WritingCluster(version: 7);
        writing[3].ProcessorMicros = 14_000;
        Func<int, int, byte[], bool> network = writing.Cluster.Filter;
        writing.Cluster.Filter = (to, from, bytes) =>
        {
            Assert.NotEqual((byte)MessageTag.Credit, bytes[0]);
            return network(to, from, bytes);
        };
        writing.Write(seconds: 3);
        Assert.NotEqual(0, writing[3].Dropped);
    }

    [Fact]
    public void A_replica_that_never_gives_credit_costs_less_than_half_and_small_requests_nothing()
    {
        using var writing = new WritingCluster();
        writing.Cluster.Replicas[2].UnsavedRoomBytes = () => 0;
        Assert.InRange(writing.Write(seconds: 12), 55, 65);
        AssertUndisturbed(writing, smallMicros: 50_000);
    }

    /// <summary>The free rate is measured again, so a liar cannot keep the cluster at the rate of a bad time.</summary>
    [Fact]
    public void A_liar_cannot_hide_that_the_cluster_has_become_faster()
    {
        using var writing = new WritingCluster();
        writing.Cluster.Replicas[2].UnsavedRoomBytes = () => 0;
        writing.Cluster.Replicas.ForEach(r => writing[r.Id.Value].ProcessorMicros = 40_000);
        writing.Write(seconds: 2);
        writing.Cluster.Replicas.ForEach(r => writing[r.Id.Value].ProcessorMicros = 10_000);
        writing.Write(seconds: 4);
        Assert.InRange(writing.Write(seconds: 2), 55, 70);
    }

    [Fact]
    public void A_replica_that_is_down_is_waited_for_one_second()
    {
        using var writing = new WritingCluster();
        writing.Write(seconds: 1);
        writing.Cluster.Ended.Add(3);
        Assert.InRange(writing.Write(seconds: 1), 55, 100);
        Assert.InRange(writing.Write(seconds: 2), 97, 104);
    }

    [Fact]
    public void A_large_request_that_only_backups_get_is_relayed_in_time()
    {
        using var writing = new WritingCluster();
        int client = writing.Cluster.Config.Clients[0].Id.Value;
        writing.Cluster.Filter = (to, from, bytes) => to != 0 || from != client || bytes.Length < WritingCluster.Unit;
        Assert.Null(writing.Cluster.Invoke([(byte)'a', .. new byte[WritingCluster.Unit]]));
        writing.Cluster.Pass(2_000_000);
        Assert.Equal(1, writing.Written);
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    private static void AssertUndisturbed(WritingCluster writing, long smallMicros)
    {
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
        Assert.All(writing.Cluster.Replicas, r => Assert.Equal(0, r.Counters.StateTransfers));
        Assert.Equal(0, writing.Cluster.Clients[0].Retransmissions);
        Assert.InRange(writing.LongestSmallMicros, 0, smallMicros);
    }
}
