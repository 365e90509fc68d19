using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;
using BfsSim.Byzantine;
using BfsSim.Chunks;
using BfsSim.Combined;
using BfsSim.Storage;

namespace BfsTests.Chunks;

/// <summary>Chunks are stored and read whatever f replicas do.</summary>
public sealed class ChunkStoringTests
{
    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public void Chunks_of_every_size_are_read_in_any_range(bool isCoded, bool relays)
    {
        using var cluster = new ChunkCluster(isCoded ? DataLayout.Coded : DataLayout.Copies, relays: relays);
        foreach (int bytes in (int[])[1, 4096, 4097, (3 * 4096) + 5, ChunkId.MaxBytes])
        {
            ChunkId chunk = cluster.Write(bytes).Id;
            cluster.AssertReadable(chunk);
            for (int i = 0; i < 5; i++)
            {
                int offset = cluster.Random.Below(bytes);
                Assert.Equal(FetchStatus.Ok, cluster.Read(chunk, offset, cluster.Random.Between(1, bytes - offset)));
            }
        }
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Chunks_are_stored_and_read_with_any_replica_down(int replica)
    {
        using var cluster = new ChunkCluster();
        cluster.Stop(replica);
        cluster.AssertReadable(cluster.WriteRound());
        Assert.Empty(cluster.Accused);
    }

    [Theory]
    [InlineData(true, ChunkLies.WithholdsReceipts | ChunkLies.WithholdsFragments)]
    [InlineData(true, ChunkLies.FakesReceipts | ChunkLies.DropsStores)]
    [InlineData(true, ChunkLies.Refuses | ChunkLies.DeniesFragments)]
    [InlineData(true, ChunkLies.AltersFragments | ChunkLies.AltersStores)]
    [InlineData(false, ChunkLies.WithholdsReceipts | ChunkLies.WithholdsFragments | ChunkLies.DropsStores)]
    [InlineData(false, ChunkLies.AltersFragments | ChunkLies.AltersStores)]
    internal void Chunks_are_stored_and_read_beside_a_liar(bool isCoded, ChunkLies lies)
    {
        using var cluster = new ChunkCluster(isCoded ? DataLayout.Coded : DataLayout.Copies);
        cluster.MakeLie(1, self => new ChunkLiar(self, lies));
        cluster.AssertReadable(cluster.WriteRound());
        Assert.True(cluster.World.Tally["lies of ChunkLiar"] > 0);
        Assert.Equal(lies.HasFlag(ChunkLies.AltersFragments) ? [1] : Array.Empty<int>(), cluster.Accused);
    }

    [Fact]
    public void Three_of_seven_fragments_suffice_after_two_false_receipts_and_two_lost_stores()
    {
        using var cluster = new ChunkCluster(replicas: 7, relays: false);
        cluster.MakeLie(1, self => new ChunkLiar(self, ChunkLies.FakesReceipts));
        cluster.MakeLie(2, self => new ChunkLiar(self, ChunkLies.FakesReceipts));
        cluster.Drop(ChunkTag.Store, 3, 4);
        // The others cannot repair.
        cluster.Drop(ChunkTag.Fragment, 1, 2, 3, 4);
        ChunkId[] chunks = cluster.WriteRound();
        Assert.All(chunks, chunk => Assert.Equal(3, cluster.Disks.Count(disk => disk.Has(chunk))));
        cluster.AssertReadable(chunks);
    }

    [Fact]
    public void An_upload_fails_without_receipts_from_all_but_f_replicas()
    {
        using var cluster = new ChunkCluster();
        cluster.Drop(ChunkTag.Store, 2, 3);
        Assert.Null(cluster.Store(cluster.Reserve()));
    }

    [Fact]
    public void A_receipt_is_sent_only_for_a_fragment_that_survives_a_power_failure()
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = cluster.Store(cluster.Reserve())!.Id;
        int[] senders = [.. cluster.Messages.Where(m => m.Header.Tag == ChunkTag.Stored).Select(m => m.From)];
        cluster.Fleet.FailPower(cluster.Machines, PowerLoss.All);
        Assert.True(senders.Length >= 3);
        Assert.All(senders, replica => Assert.True(cluster.Disks[replica].Has(chunk)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_writer_sends_each_byte_once_through_relays(bool isCoded)
    {
        const int Bytes = 128 << 10, Chunks = 4;
        using var cluster = new ChunkCluster(isCoded ? DataLayout.Coded : DataLayout.Copies);
        ChunkId[] chunks = [.. Enumerable.Range(0, Chunks).Select(_ => cluster.Write(Bytes).Id)];
        var sent = cluster.Messages.FindAll(m => m.From == cluster.Writer.Address);
        Assert.InRange(sent.Sum(m => m.Bytes.Length), Chunks * Bytes, Chunks * Bytes * 105 / 100);
        Assert.True(sent.DistinctBy(m => m.To).Count() > 1);
        cluster.Run(() => cluster.Disks.All(disk => chunks.All(disk.Has)));
        Assert.DoesNotContain(cluster.Messages, m => m.Header.Tag == ChunkTag.Fetch);
    }

    [Fact]
    public void A_relay_that_passes_nothing_on_is_avoided()
    {
        using var cluster = new ChunkCluster();
        cluster.MakeLie(2, self => new ChunkLiar(self, ChunkLies.DropsStores));
        cluster.AssertReadable([.. cluster.WriteRound(), .. cluster.WriteRound()]);
        Assert.Single(cluster.Messages, m => m.To == 2 && m.Header is { Tag: ChunkTag.Store, Targets: not 0 });
    }

    [Fact]
    public void A_relay_that_delays_each_chunk_to_just_under_the_timeout_is_avoided()
    {
        using var cluster = new ChunkCluster();
        cluster.WriteRound();
        cluster.MakeLie(2, _ => new SlowRelay(cluster.World));
        cluster.Messages.Clear();
        cluster.AssertReadable([.. cluster.WriteRound(), .. cluster.WriteRound()]);
        Assert.Single(cluster.Messages, m => m.To == 2 && m.Header is { Tag: ChunkTag.Store, Targets: not 0 });
    }

    [Fact]
    public void A_reader_asks_only_the_replica_with_the_data_for_the_blocks_that_it_needs()
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = cluster.Write(64 << 10).Id;
        cluster.Pass(seconds: 1);
        cluster.Messages.Clear();
        Assert.Equal(FetchStatus.Ok, cluster.Read(chunk, (40 << 10) + 1, 4096));
        (_, int to, ChunkHeader first, _) = cluster.Messages[0];
        Assert.Equal((cluster.HolderOf(chunk, 1), 2, 2), (to, (int)first.FirstBlock, (int)first.Blocks));
    }

    [Fact]
    public void Replicas_store_nothing_without_the_writers_reservation()
    {
        using var cluster = new ChunkCluster();
        ChunkReservation own = cluster.Reserve(), others = cluster.Reserve(cluster.Reader);
        ChunkReservation[] invalid = [others, own with { Slot = 77 }, own with { Nanos = own.Nanos - 1 },
            own with { Nanos = long.MaxValue }, own with { DataFragments = 1 }];
        Assert.All(invalid, reservation => Assert.Null(cluster.Store(reservation)));
        cluster.Pass(seconds: 2);
        Assert.All(cluster.Disks, disk => Assert.Empty(disk.UsedSlots(1).Concat(disk.UsedSlots(2))));
        // A relay that passed them on would spend its budget at the others.
        Assert.DoesNotContain(cluster.Messages,
            m => m.From < cluster.Machines.Length && m.Header.Tag == ChunkTag.Store);
    }

    [Fact]
    public void A_reservation_takes_only_one_content()
    {
        using var cluster = new ChunkCluster();
        ChunkReservation reservation = cluster.Reserve();
        KnownChunk first = cluster.Store(reservation)!;
        cluster.Pass(seconds: 1);
        Assert.Null(cluster.Store(reservation));
        cluster.Pass(seconds: 1);
        Assert.All(cluster.Disks, disk => Assert.True(disk.Has(first.Id)));
    }

    [Fact]
    public void A_crash_only_cluster_stores_copies_with_a_replica_down_which_then_repairs()
    {
        using var cluster = new ChunkCluster(DataLayout.Copies, replicas: 3, tolerates: FaultModel.Crashes);
        cluster.Stop(2);
        ChunkId[] chunks = cluster.WriteRound();
        cluster.AssertReadable(chunks);
        cluster.Start(2);
        cluster.Work(() => chunks.All(cluster.Disks[2].Has));
        cluster.Stop(0);
        cluster.Stop(1);
        cluster.RestartReader();
        cluster.AssertReadable(chunks);
    }

    private sealed class SlowRelay(World world) : ISendStrategy
    {
        public void Send(int to, byte[] message, Action<byte[]> send) =>
            world.Events.After((ChunkTag)FaultyReplica.TagOf(message) == ChunkTag.Store ? 900_000 : 0,
                () => send(message));
    }
}
