using BfsCore;
using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>A transfer that goes to the disk in steps (docs/internals/state.md, "State transfer").</summary>
public sealed class LargeTransferTests
{
    private const int Late = 3;
    private const int Pages = 3000;
    private const int StepPages = 100;

    [Fact]
    public void A_transfer_waits_for_a_slow_disk_and_then_ends()
    {
        using InMemoryCluster cluster = Behind(batches: 20, out Disk disk);
        disk.IsSlow = true;
        Reconnect(cluster);
        cluster.Pass(10_000_000, 50_000);
        Assert.Equal(1, disk.Saves);
        Assert.InRange(cluster.Replicas[Late].TransferPages, 2 * StepPages, Pages / 3);
        Assert.InRange(cluster.Replicas[Late].TransferPages + cluster.Replicas[Late].TransferPagesLeft,
            Pages * 8 / 10, Pages * 12 / 10);
        disk.IsSlow = false;
        cluster.Pass(2_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
        Assert.InRange(disk.LargestStep, StepPages, 4 * StepPages);
        Assert.InRange(cluster.Replicas.Sum(r => r.Counters.PagesSent), Pages, Pages + 10);
    }

    [Fact]
    public void A_transfer_keeps_to_its_bandwidth()
    {
        using InMemoryCluster cluster = Behind(batches: 20, out _, megabytesPerSecond: 4);
        Reconnect(cluster);
        cluster.Pass(2_000_000);
        Assert.InRange(cluster.Replicas[Late].TransferPages * PagedState.PageBytes, 7_000_000, 8_600_000);
        cluster.Pass(2_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
    }

    /// <summary>The others discard dozens of targets during the first round.</summary>
    [Fact]
    public void A_transfer_ends_beside_a_client_that_writes_at_half_its_speed()
    {
        using InMemoryCluster cluster = Behind(batches: 20, out _, megabytesPerSecond: 8);
        Reconnect(cluster);
        cluster.Settle = false;
        var targets = new HashSet<SeqNum>();
        int written = 0;
        while (!cluster.Replicas[Late].StateIsWhole)
        {
            Assert.True(written < 2 * Pages, "the transfer does not end");
            targets.Add(cluster.Replicas[Late].TransferTarget);
            Assert.NotNull(cluster.Invoke(FillingService.Range(written % Pages, 2, (byte)(100 + (written / Pages)))));
            written += 2;
            cluster.Pass(2_000, 2_000);
        }
        Assert.InRange(targets.Count, 12, int.MaxValue);
        Assert.InRange(cluster.Replicas.Sum(r => r.Counters.PagesSent), Pages, (Pages + written) * 11 / 10);
        cluster.Pass(2_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
    }

    [Fact]
    public void A_far_replica_fetches_each_page_once()
    {
        const long RoundTripMicros = 200_000;
        using InMemoryCluster cluster = Behind(batches: 20, out _);
        cluster.RoundTripsMicros[Late] = RoundTripMicros;
        var onTheWay = new Queue<(long DueMicros, int From, byte[] Bytes)>();
        var arrived = new HashSet<byte[]>();
        cluster.Filter = (to, from, message) =>
        {
            if (to != Late || arrived.Remove(message))
            {
                return true;
            }
            onTheWay.Enqueue((cluster.NowMicros + RoundTripMicros, from, message));
            return false;
        };
        while (cluster.Replicas[Late].Counters.PagesFetched == 0 && cluster.NowMicros < 10_000_000)
        {
            while (onTheWay.TryPeek(out (long DueMicros, int From, byte[] Bytes) next)
                && next.DueMicros <= cluster.NowMicros)
            {
                arrived.Add(onTheWay.Dequeue().Bytes);
                cluster.Inject(Late, next.From, next.Bytes);
            }
            cluster.Pass(10_000);
        }
        StateCheckingTests.AssertWhole(cluster, Late);
        Assert.InRange(cluster.Replicas.Sum(r => r.Counters.PagesSent), Pages, Pages + 10);
    }

    /// <summary>The correct replicas have discarded the target, and the liar keeps repeating one right page.</summary>
    [Fact]
    public void A_liar_cannot_hold_a_transfer_to_a_discarded_checkpoint()
    {
        using InMemoryCluster cluster = Behind(batches: 20, out _, megabytesPerSecond: 8);
        Reconnect(cluster);
        cluster.Pass(300_000);
        SeqNum discarded = cluster.Replicas[Late].TransferTarget;
        byte[] answer = new byte[Data.HeaderBytes + PagedState.PageBytes];
        answer.AsSpan(Data.HeaderBytes).Fill(1);
        cluster.Filter = (_, _, message) =>
        {
            if (!Fetch.TryParse(message, cluster.Config.N, out Fetch fetch) || fetch.Checkpoint != discarded
                || fetch.Mask == 0)
            {
                return true;
            }
            Data.WriteHeader(answer, discarded, fetch.Index, FetchSources.Lowest(fetch.Mask, 1));
            return false;
        };
        Repeat(cluster, FillingService.Range(0, 1, 1), 4);
        for (int i = 0; i < 1000 && !cluster.Replicas[Late].StateIsWhole; i++)
        {
            cluster.Inject(Late, 2, answer);
            cluster.Pass(10_000);
        }
        StateCheckingTests.AssertWhole(cluster, Late);
    }

    /// <summary>The new data lies before the removed data, so an ascending walk alone would hold both.</summary>
    [Fact]
    public void Removed_data_is_freed_before_the_new_data_arrives()
    {
        using InMemoryCluster cluster = NewCluster(0);
        Repeat(cluster, FillingService.Range(Pages / 2, Pages / 2, 1), 4);
        Disk disk = CutOff(cluster);
        Assert.NotNull(cluster.Invoke(FillingService.Range(Pages / 2, Pages / 2, 0)));
        Assert.NotNull(cluster.Invoke(FillingService.Range(0, Pages / 2, 2)));
        Repeat(cluster, FillingService.Range(0, 1, 2), 18);
        Reconnect(cluster);
        cluster.Pass(2_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
        Assert.InRange(disk.MostUsedPages, Pages / 4, (Pages / 2) + (4 * StepPages));
    }

    /// <summary>Only two others announce the target. One may lie, and the other lose it in a power failure.</summary>
    [Theory]
    [InlineData(12, false)]
    [InlineData(20, true)]
    public void A_state_is_given_up_only_if_a_quorum_has_gone_beyond_it(int batches, bool isGivenUp)
    {
        using InMemoryCluster cluster = Behind(batches, out Disk disk);
        cluster.Filter = (to, from, _) => (to, from) != (Late, 2);
        cluster.Pass(5_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
        Assert.InRange(cluster.Replicas[Late].Counters.PagesFetched, Pages, Pages + 10);
        Assert.Equal(isGivenUp, disk.Saves > 0);
    }

    /// <summary>The replica's log begins at the target, which it has helped to make stable.</summary>
    [Theory]
    [InlineData(16, false)]
    [InlineData(24, true)]
    public void A_state_below_the_low_water_mark_is_given_up_by_the_same_rule(int batches, bool isGivenUp)
    {
        using InMemoryCluster cluster = NewCluster(0);
        Repeat(cluster, FillingService.Range(0, 1, 1), 4);
        byte[] content = cluster.Pages[Late].Read(0, (int)cluster.Pages[Late].SizeBytes).ToArray();
        Assert.NotNull(cluster.Invoke(FillingService.Range(0, Pages, 2)));
        Repeat(cluster, FillingService.Range(0, 1, 2), batches - 5);
        cluster.Replicas[Late].RestartLog();
        cluster.Restart(Late, Images.Loaded(content, checkpoint: 4));
        Disk disk = CutOff(cluster);
        Replica late = cluster.Replicas[Late];
        Assert.Equal((4, batches), (late.StableCheckpoint.Value, late.LowWaterMark.Value));

        cluster.Filter = (to, from, _) => (to, from) != (Late, 2);
        cluster.Pass(5_000_000);
        StateCheckingTests.AssertWhole(cluster, Late);
        Assert.InRange(late.Counters.PagesFetched, Pages, Pages + 10);
        Assert.Equal(isGivenUp, disk.Saves > 0);
    }

    /// <summary>A VIEW-CHANGE also names a fetched, unsaved checkpoint, as in combined seed 6602.</summary>
    [Fact]
    public void A_state_is_not_given_up_for_a_checkpoint_that_only_view_changes_name()
    {
        using InMemoryCluster cluster = Behind(12, out Disk disk);
        cluster.Filter = (to, _, m) => to != Late || m.Tag() != MessageTag.Checkpoint;
        cluster.Replicas[0].LeaveView();
        cluster.Replicas[1].LeaveView();
        cluster.Replicas[2].LeaveView();
        cluster.Pass(5_000_000);
        Assert.InRange(cluster.Replicas[Late].Counters.PagesFetched, Pages, Pages + 10);
        Assert.Equal(0, disk.Saves);
    }

    [Fact]
    public void A_partial_state_is_neither_announced_nor_supplied_nor_returned_to()
    {
        using InMemoryCluster cluster = NewCluster(0);
        Repeat(cluster, FillingService.Range(0, 1, 1), 4);
        Disk disk = CutOff(cluster);
        Assert.NotNull(cluster.Invoke(FillingService.Range(0, Pages, 2)));
        Repeat(cluster, FillingService.Range(0, 1, 2), 19);
        disk.IsSlow = true;
        Reconnect(cluster);
        cluster.Pass(500_000);
        Assert.True(cluster.Pages[Late].IsPartial);
        List<byte[]> said = cluster.Record((_, from, m) => from == Late && m.Is(MessageTag.Checkpoint),
            (to, _, m) => to != Late || !(m.Is(MessageTag.Data) || m.Is(MessageTag.MetaData)));
        disk.IsSlow = false;
        cluster.Replicas[Late].LeaveView();
        cluster.Pass(10_000_000, 50_000);
        Assert.False(cluster.Replicas[Late].StateIsWhole);
        Assert.Empty(said);
    }

    /// <summary>
    /// One page in each gigabyte. The walk costs a message for each level that is its own, and no more.
    /// </summary>
    [Fact]
    public void The_tree_of_a_terabyte_is_fetched_at_the_cost_of_its_pages_in_use()
    {
        const long Gigabytes = 1024;
        using InMemoryCluster cluster = new InMemoryCluster(
            c => c with { CheckpointPeriod = 4, LogSize = 8, ServiceStateBytes = Gigabytes << 30 },
            service: _ => new ScatteringService()).Start();
        Disk disk = CutOff(cluster);
        Assert.NotNull(cluster.Invoke([1]));
        Repeat(cluster, [0], 19);
        List<byte[]> metaData =
            cluster.Record((to, _, m) => to == Late && m.Is(MessageTag.MetaData), (_, _, _) => true);
        cluster.Pass(3_000_000);
        Assert.True(cluster.Replicas[Late].StateIsWhole);
        Assert.Equal(cluster.Replicas[0].StableDigest, cluster.Replicas[Late].StableDigest);
        Assert.InRange(cluster.Replicas[Late].Counters.PagesFetched, Gigabytes, Gigabytes + 10);
        Assert.InRange(metaData.Count, 3 * Gigabytes, 3 * Gigabytes * 12 / 10);
        Assert.InRange(disk.Saves, 5, Gigabytes / StepPages);
    }

    private static InMemoryCluster NewCluster(int megabytesPerSecond) => new InMemoryCluster(c => c with
    {
        CheckpointPeriod = 4,
        LogSize = 8,
        ServiceStateBytes = 16 << 20,
        ScrubPagesPerSecond = 0,
        TransferMegabytesPerSecond = megabytesPerSecond,
    }, service: _ => new FillingService()).Start();

    /// <summary>Replica 3 has missed so many batches, the first of which wrote all pages.</summary>
    private static InMemoryCluster Behind(int batches, out Disk disk, int megabytesPerSecond = 0)
    {
        InMemoryCluster cluster = NewCluster(megabytesPerSecond);
        disk = CutOff(cluster);
        Assert.NotNull(cluster.Invoke(FillingService.Range(0, Pages, 1)));
        Repeat(cluster, FillingService.Range(0, 1, 1), batches - 1);
        return cluster;
    }

    private static Disk CutOff(InMemoryCluster cluster)
    {
        cluster.Filter = (to, from, _) => to != Late && from != Late;
        var disk = new Disk(cluster.Pages[Late]);
        cluster.Replicas[Late].PartialSaves = disk;
        return disk;
    }

    /// <summary>Returns when the transfer has begun.</summary>
    private static void Reconnect(InMemoryCluster cluster)
    {
        cluster.Filter = (_, _, _) => true;
        for (int i = 0; cluster.Replicas[Late].Counters.StateTransfers == 0; i++)
        {
            Assert.True(i < 1000, "no transfer begins");
            cluster.Pass(10_000);
        }
    }

    private static void Repeat(InMemoryCluster cluster, byte[] operation, int times)
    {
        for (int i = 0; i < times; i++)
        {
            Assert.NotNull(cluster.Invoke(operation));
        }
    }

    private sealed class Disk(PagedState pages) : IPartialSaves
    {
        public long MaxStepPages => StepPages;

        /// <summary>The first save does not end.</summary>
        public bool IsSlow { get; set; }

        public bool CanSave => !IsSlow || Saves == 0;

        public int Failures => 0;

        public bool ContinuesInMemory => false;

        public int Saves { get; private set; }

        /// <summary>The most pages that became used from one save to the next.</summary>
        public long LargestStep { get; private set; }

        public long MostUsedPages { get; private set; }

        public void Save()
        {
            long used = 0;
            for (long page = pages.NextUsedPage(0); page >= 0; page = pages.NextUsedPage(page + 1))
            {
                used++;
            }
            LargestStep = Math.Max(LargestStep, used - MostUsedPages);
            MostUsedPages = Math.Max(MostUsedPages, used);
            Saves++;
        }
    }

    /// <summary>The operation 1 writes to each gigabyte.</summary>
    private sealed class ScatteringService : IService
    {
        private StateRegion _state = null!;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            for (long offset = 0; offset < _state.SizeBytes && operation[0] == 1; offset += 1 << 30)
            {
                _state.Modify<long>(offset) = offset + 1;
            }
            return 0;
        }
    }
}
