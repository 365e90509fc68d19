using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;
using BfsSim.Chunks;
using BfsSim.Combined;
using BfsSim.Storage;

namespace BfsTests.Chunks;

/// <summary>Replicas get the fragments that they lack, and spend little on those that cannot be had.</summary>
public sealed class ChunkRepairTests
{
    [Fact]
    public void Two_disks_that_are_lost_in_turn_yield_every_chunk_after_their_repair()
    {
        using var cluster = new ChunkCluster();
        ChunkId[] chunks = cluster.WriteRound();
        foreach (int replica in (int[])[1, 2])
        {
            Machine machine = cluster.Machines[replica];
            cluster.Fleet.LoseDisk(machine);
            cluster.Work(() => machine.Flaws == Flaws.None && chunks.All(cluster.Disks[replica].Has)
                && cluster.HealthOf(replica) is { IsKnown: true, MissingBytes: 0 });
            Assert.Equal(chunks.Sum(chunk => chunk.Bytes), cluster.HealthOf(replica).RepairedBytes);
        }
        cluster.Stop(0);
        cluster.Stop(3);
        cluster.RestartReader();
        cluster.AssertReadable(chunks);
    }

    [Fact]
    public void A_replica_that_missed_its_stores_repairs_them_beside_a_liar()
    {
        using var cluster = new ChunkCluster(relays: false);
        cluster.MakeLie(1, self => new ChunkLiar(self, ChunkLies.AltersFragments));
        cluster.Drop(ChunkTag.Store, 3);
        ChunkId[] chunks = cluster.WriteRound();
        cluster.Run(() => chunks.All(cluster.Disks[3].Has));
    }

    [Fact]
    public void Chunks_that_wait_for_a_silent_replica_do_not_hold_up_the_repair_of_later_ones()
    {
        using var cluster = new ChunkCluster(relays: false);
        cluster.Drop(ChunkTag.Fetch, 1);
        for (int i = 0; i < 48; i++)
        {
            cluster.Forge(Forgery.StoredOnce);
        }
        cluster.Drop(ChunkTag.Store, 3);
        ChunkId chunk = cluster.Write().Id;
        cluster.Work(() => cluster.Disks[3].Has(chunk), seconds: 180);
    }

    [Fact]
    public void A_replica_with_a_full_disk_refuses_fragments_and_repairs_them_when_it_has_room()
    {
        using var cluster = new ChunkCluster(relays: false);
        cluster.Fleet.SetDiskFull(cluster.Machines[3], full: true);
        ChunkId chunk = cluster.Write().Id;
        cluster.Pass(seconds: 5);
        Assert.Contains(cluster.Messages, m => m.From == 3 && m.Header.Tag == ChunkTag.Refused);
        Assert.False(cluster.Disks[3].Has(chunk));
        cluster.AssertReadable(chunk);
        cluster.Fleet.SetDiskFull(cluster.Machines[3], full: false);
        cluster.Work(() => cluster.Disks[3].Has(chunk));
    }

    /// <summary>As after a power failure before the sync: the label is on the disk, and a block is not.</summary>
    [Fact]
    public void A_torn_fragment_raises_no_accusation_and_is_repaired_after_the_start()
    {
        using var cluster = new ChunkCluster();
        (ChunkId chunk, int holder) = WriteEverywhere(cluster);
        cluster.Disks[holder].Unlist(chunk);
        cluster.Disks[holder].Erase(chunk, firstBlock: 1, blocks: 1);
        cluster.AssertReadable(chunk);
        Assert.Empty(cluster.Accused);
        cluster.Fleet.Restart(cluster.Machines[holder]);
        cluster.Work(() => cluster.Disks[holder].Has(chunk));
    }

    [Theory]
    [InlineData(600)]
    [InlineData(4096)]
    [InlineData(3 * 4096)]
    public void A_reader_has_a_replica_repair_a_flipped_bit_in_its_label_blocks_or_page_digests(int at)
    {
        using var cluster = new ChunkCluster();
        (ChunkId chunk, int holder) = WriteEverywhere(cluster);
        cluster.Machines[holder].Flaws |= Flaws.Damaged;
        cluster.Disks[holder].Flip(chunk, at);
        cluster.Work(() =>
        {
            cluster.AssertReadable(chunk);
            return cluster.Disks[holder].Has(chunk);
        });
        Assert.Equal(1, cluster.HealthOf(holder).Damaged);
    }

    [Fact]
    public void Scrubbing_finds_an_unreadable_parity_fragment()
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = WriteEverywhere(cluster).Chunk;
        int holder = cluster.HolderOf(chunk, 3);
        cluster.Disks[holder].MakeUnreadable(chunk, block: 2);
        Assert.False(cluster.Disks[holder].Has(chunk));
        cluster.Scrub(holder, chunk.Slot);
        cluster.Run(() => cluster.Disks[holder].Has(chunk));
    }

    [Fact]
    public void An_intact_fragment_that_the_index_lacks_is_written_and_listed_again_without_a_fetch()
    {
        using var cluster = new ChunkCluster();
        (ChunkId chunk, int holder) = WriteEverywhere(cluster);
        cluster.Disks[holder].Unlist(chunk);
        cluster.Machines[holder].Node.Crash();
        SimFile file = cluster.Machines[holder].Node.Disk.Files.Find("fragments.2.0")!;
        long written = file.WrittenBytes;
        cluster.Start(holder);
        cluster.Run(() => cluster.HealthOf(holder).MissingBytes > 0);
        cluster.Run(() => cluster.HealthOf(holder).MissingBytes == 0);
        Assert.DoesNotContain(cluster.Messages, m => m.Header.Tag == ChunkTag.Fetch);
        // After a failed sync, it may be in the page cache alone.
        Assert.Equal(chunk.Shape.DiskBytes, file.WrittenBytes - written);
    }

    [Theory]
    [InlineData("removed")]
    [InlineData("removed while it runs")]
    [InlineData("cut short")]
    [InlineData("another replica's")]
    public void Fragments_that_are_listed_but_not_in_their_file_count_as_missing_and_are_rebuilt(string file)
    {
        const string Name = "fragments.2.0";
        using var cluster = new ChunkCluster();
        ChunkId[] chunks = cluster.WriteRound();
        cluster.Pass(seconds: 2);
        SimFileSystem disk = cluster.Machines[3].Node.Disk.Files;
        cluster.Machines[3].Flaws |= Flaws.Damaged;
        cluster.Drop(ChunkTag.Fragment, 3);
        switch (file)
        {
            case "cut short":
                disk.Find(Name)!.Resize(FragmentLayout.PlaceOf(chunks[0].Slot, 2).Offset + SimFile.PageBytes);
                break;
            case "another replica's":
                disk.Link(Name, cluster.Machines[0].Node.Disk.Files.Find(Name)!.CopyTo(disk));
                break;
            default:
                disk.Remove(name => name == Name);
                break;
        }
        if (file != "removed while it runs")
        {
            cluster.Fleet.Restart(cluster.Machines[3]);
        }
        cluster.Pass(seconds: 3);

        Assert.Equal(chunks.Sum(chunk => chunk.Bytes), cluster.HealthOf(3).MissingBytes);
        cluster.World.Filters.Clear();
        cluster.Work(() => chunks.All(cluster.Disks[3].Has) && cluster.HealthOf(3).MissingBytes == 0);
    }

    [Theory]
    [InlineData(Forgery.NeverStored, FetchStatus.Missing)]
    [InlineData(Forgery.StoredOnce, FetchStatus.Missing)]
    [InlineData(Forgery.Inconsistent, FetchStatus.Inconsistent)]
    [InlineData(Forgery.OtherLength, FetchStatus.Inconsistent)]
    [InlineData(Forgery.OtherDigest, FetchStatus.Missing)]
    internal void A_forged_chunk_gives_an_error_blames_no_replica_and_leaves_repair_idle(Forgery forgery,
        FetchStatus expected)
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = cluster.Forge(forgery);
        Assert.Equal(expected, cluster.Read(chunk));
        Assert.Empty(cluster.Accused);
        for (int replica = 0; replica < cluster.Machines.Length; replica++)
        {
            cluster.Scrub(replica, chunk.Slot);
            Assert.Equal(0, cluster.HealthOf(replica).Damaged);
        }
        cluster.Pass(seconds: 25);
        cluster.Messages.Clear();
        cluster.Pass(seconds: 25);
        Assert.InRange(cluster.Messages.Where(m => m.Header.Tag == ChunkTag.Fetch)
            .DistinctBy(m => (m.From, m.Header.Request)).Count(), 0, cluster.Machines.Length);
    }

    [Fact]
    public void The_backoff_for_lost_chunks_does_not_delay_the_repair_of_another()
    {
        using var cluster = new ChunkCluster(relays: false);
        cluster.Forge(Forgery.NeverStored);
        cluster.Forge(Forgery.NeverStored);
        cluster.Pass(seconds: 80);
        Assert.Equal(2 * ChunkCluster.SmallBytes, cluster.HealthOf(3).LostBytes);
        cluster.RemoveLast();
        cluster.Pass(seconds: 4);
        cluster.Drop(ChunkTag.Store, 3);
        ChunkId chunk = cluster.Write().Id;
        cluster.Work(() => cluster.Disks[3].Has(chunk), seconds: 10);
    }

    [Fact]
    public void Lost_chunks_are_looked_for_again_when_a_replica_starts()
    {
        using var cluster = new ChunkCluster(relays: false);
        cluster.Forge(Forgery.NeverStored);
        // The last attempt is after about a minute, and the next is due a minute later.
        cluster.Pass(seconds: 70);
        cluster.Messages.Clear();
        cluster.Fleet.Restart(cluster.Machines[1]);
        cluster.Work(() => cluster.Messages.Exists(m => m.From == 3 && m.Header.Tag == ChunkTag.Fetch), seconds: 35);
    }

    [Fact]
    public void Repairs_of_other_chunks_do_not_lengthen_the_backoff_for_a_lost_one()
    {
        using var cluster = new ChunkCluster(relays: false);
        ChunkId lost = cluster.Forge(Forgery.NeverStored);
        cluster.Drop(ChunkTag.Store, 3);
        for (int i = 0; i < 8; i++)
        {
            ChunkId chunk = cluster.Write().Id;
            cluster.Run(() => cluster.Disks[3].Has(chunk));
        }
        cluster.Pass(seconds: 2);
        cluster.Messages.Clear();
        cluster.Run(() => cluster.Messages.Exists(m => m.From == 3 && m.Header.Slot == lost.Slot));
    }

    /// <returns>A chunk that all replicas have listed, and the one with its first fragment.</returns>
    private static (ChunkId Chunk, int Holder) WriteEverywhere(ChunkCluster cluster)
    {
        ChunkId chunk = cluster.Write().Id;
        cluster.Pass(seconds: 2);
        Assert.All(cluster.Disks, disk => Assert.True(disk.Has(chunk)));
        return (chunk, cluster.HolderOf(chunk, 0));
    }
}
