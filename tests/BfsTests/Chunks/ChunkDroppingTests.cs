using BfsCore;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Protocol;
using BfsSim.Byzantine;
using BfsSim.Combined;
using BfsSim.Services;
using BfsSim.Storage;

namespace BfsTests.Chunks;

/// <summary>Fragments return their space, but only when no state can name them any more.</summary>
public sealed class ChunkDroppingTests
{
    [Theory]
    [InlineData(SlotUse.Reserved, 20, 10, long.MaxValue)]
    [InlineData(SlotUse.Attached, 20, 10, long.MaxValue)]
    // An earlier fragment waits for the slot's last release, and a later one for its own reservation.
    [InlineData(SlotUse.Attached, 5, 10, 10)]
    [InlineData(SlotUse.Attached, 30, 10, 30)]
    [InlineData(SlotUse.Free, 20, 25, 25)]
    [InlineData(SlotUse.Free, 30, 25, 30)]
    internal void A_fragment_waits_for_its_reservation_and_for_the_last_release(SlotUse use, long fragmentNanos,
        long freedNanos, long expected)
    {
        var state = new SlotState(use, default, ReservedNanos: use == SlotUse.Free ? 0 : 20, freedNanos, default);
        Assert.Equal(expected, state.DropNanosOf(fragmentNanos, isOfChunk: true));
    }

    /// <summary>Otherwise a client could take a whole window of each disk for one block of its quota.</summary>
    [Fact]
    public void The_fragments_of_a_chunk_that_is_attached_as_shorter_are_dropped_after_a_save()
    {
        using var cluster = new ChunkCluster();
        ChunkReservation reservation = cluster.Reserve();
        ChunkId chunk = cluster.World.ForgerOf(cluster.Writer, cluster.Random)
            .Store(reservation, ChunkCluster.SmallBytes, Forgery.OtherLength);
        SaveEverywhere(cluster);
        cluster.World.Filters.AddRange(cluster.Machines.Select(m => (m.Address, MessageTag.Checkpoint)));
        Assert.Equal(Errno.Ok, cluster.Attach(reservation, chunk with { Bytes = 1 }));
        cluster.Pass(seconds: 5);
        Assert.All(cluster.Disks, disk => Assert.Single(disk.UsedSlots(2)));
        cluster.World.Filters.Clear();
        cluster.Run(() => cluster.Disks.All(disk => !disk.UsedSlots(2).Any()));
    }

    [Fact]
    public void Space_returns_after_a_removal_but_not_before_a_save()
    {
        using var cluster = new ChunkCluster();
        KnownChunk chunk = cluster.Write();
        SaveEverywhere(cluster);
        cluster.World.Filters.AddRange(cluster.Machines.Select(m => (m.Address, MessageTag.Checkpoint)));
        cluster.Call(cluster.Writer, ChunkRequests.Unlink(ChunkCluster.FileName), RequestKind.Durable);
        cluster.Pass(seconds: 5);
        SeqNum removal = chunk.Removals[0].Batches.Single().Seq;
        Assert.All(cluster.Disks, disk => Assert.True(disk.Has(chunk.Id)));
        cluster.World.Filters.Clear();
        cluster.Run(() =>
        {
            Assert.All(cluster.Machines,
                m => Assert.True(cluster.Disks[m.Address].Has(chunk.Id) || m.Node.Disk.SavedCheckpoint >= removal));
            return cluster.Disks.All(disk => !disk.UsedSlots(2).Any());
        });
    }

    [Fact]
    public void A_fragment_stays_while_a_restart_hides_its_reservation()
    {
        using var cluster = new ChunkCluster();
        SaveEverywhere(cluster);
        ChunkReservation reservation = cluster.Reserve();
        ChunkId chunk = cluster.Store(reservation)!.Id;
        cluster.Run(() => cluster.Messages.Exists(m => m.From == 3 && m.Header.Tag == ChunkTag.Stored));
        Machine machine = cluster.Machines[3];
        // The survey goes by the index, which may well reach the disk.
        machine.Node.Disk.Files.Find("index.2")!.Sync(long.MaxValue);
        machine.Node.Disk.Files.SyncNames();
        cluster.World.Network.CutOff(machine.Address);
        cluster.Fleet.FailPower([machine], PowerLoss.All);
        cluster.Pass(seconds: 5);
        Assert.Empty(cluster.World.SlotsOf(machine)!);
        Assert.NotEqual(0, machine.Replica.AgreedNanos);
        Assert.True(cluster.Disks[3].Has(chunk));
    }

    [Fact]
    public void The_fragments_of_an_expired_reservation_are_dropped_and_its_slot_is_used_again()
    {
        using var cluster = new ChunkCluster();
        ChunkReservation reservation = cluster.Reserve();
        ChunkId chunk = cluster.Store(reservation)!.Id;
        AdvanceClocks(cluster);
        cluster.Run(() => cluster.Disks.All(disk => !disk.UsedSlots(2).Any()));
        Assert.Equal(Errno.EAGAIN, cluster.Attach(reservation, chunk));
        Assert.Null(cluster.Store(reservation));
        AdvanceClocks(cluster);
        ChunkId next = cluster.Write().Id;
        Assert.Equal(chunk.Slot, next.Slot);
        cluster.AssertReadable(next);
    }

    [Fact]
    public void Scrubbing_drops_a_fragment_that_the_index_has_lost()
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = cluster.Write().Id;
        cluster.Pass(seconds: 2);
        cluster.Disks[1].Unlist(chunk);
        cluster.RemoveLast();
        cluster.Scrub(1, slot: 0);
        cluster.Work(() => !cluster.Disks[1].UsedSlots(2).Any());
    }

    /// <summary>The index is never synced, and the soak has found such fragments after a power failure.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_start_finds_a_fragment_that_the_index_has_lost(bool isRemovedFirst)
    {
        using var cluster = new ChunkCluster();
        ChunkId chunk = cluster.Write().Id;
        cluster.Pass(seconds: 2);
        cluster.Stop(1);
        cluster.Disks[1].Unlist(chunk);
        if (isRemovedFirst)
        {
            cluster.RemoveLast();
        }
        // The fragment is torn and cannot be rebuilt, so repair does not list it.
        cluster.Disks[1].Erase(chunk, firstBlock: 1, blocks: 1);
        cluster.Drop(ChunkTag.Fragment, 1);
        cluster.Start(1);
        cluster.Pass(seconds: 3);
        if (!isRemovedFirst)
        {
            cluster.RemoveLast();
        }
        cluster.Work(() => !cluster.Disks[1].UsedSlots(2).Any());
    }

    [Fact]
    public void A_fragment_is_dropped_after_a_power_failure_has_undone_the_first_reservation()
    {
        using var cluster = new ChunkCluster();
        SaveEverywhere(cluster);
        cluster.Store(cluster.Reserve());
        cluster.Fleet.FailPower(cluster.Machines, PowerLoss.All);
        cluster.Pass(seconds: 2);
        Assert.All(cluster.Machines, machine => Assert.Empty(cluster.World.SlotsOf(machine)!));
        Assert.Contains(cluster.Disks, disk => disk.UsedSlots(2).Any());
        cluster.Work(() => cluster.Disks.All(disk => !disk.UsedSlots(2).Any()));
    }

    [Fact]
    public void An_index_that_cannot_be_used_hides_no_missing_fragment()
    {
        using var cluster = new ChunkCluster();
        cluster.Write();
        SaveEverywhere(cluster);
        cluster.Stop(1);
        cluster.Machines[1].Node.Disk.MakeUnreadable("index.2");
        cluster.Start(1);
        cluster.Work(() => cluster.HealthOf(1) is { IsKnown: true, Bytes: > 0 });
    }

    [Fact]
    public void A_replica_that_cannot_save_drops_what_two_others_would_and_not_what_one_says()
    {
        using var cluster = new ChunkCluster();
        ChunkId live = cluster.Write().Id, dead = cluster.Write().Id;
        SaveEverywhere(cluster);
        Machine full = cluster.Machines[3];
        SeqNum saved = full.Node.Disk.SavedCheckpoint;
        cluster.Stop(3);
        cluster.RemoveLast();
        cluster.Work(() => cluster.Disks.Take(3).All(disk => !disk.Has(dead)));
        cluster.MakeLie(1, self => new CallsAllDead(self));
        cluster.Start(3);
        cluster.Fleet.SetDiskFull(full, full: true);
        full.Node.Disk.Files.StaysFull = true;
        // New pages, for which the image has no room.
        for (int i = 0; i < 100; i++)
        {
            cluster.Call(cluster.Writer, ChunkRequests.Create($"{i}"));
        }

        cluster.Work(() => !cluster.Disks[3].Has(dead));
        Assert.Equal(saved, full.Node.Disk.SavedCheckpoint);
        cluster.Pass(seconds: 10);
        Assert.Equal([live.Slot], cluster.Disks[3].UsedSlots(2));
    }

    private static void AdvanceClocks(ChunkCluster cluster) =>
        Array.ForEach(cluster.Machines, m => m.Node.AheadNanos += 2 * ChunkWire.ReservationNanos);

    /// <summary>Every replica saves a checkpoint after all operations so far.</summary>
    private static void SaveEverywhere(ChunkCluster cluster)
    {
        SeqNum last = cluster.Machines.Max(m => m.Replica.LastExecuted);
        cluster.Work(() => cluster.Machines.All(m => m.Replica.StableCheckpoint >= last));
        cluster.Run(() => cluster.Machines.All(m => m.Node.Disk.SavedCheckpoint >= last));
        cluster.Pass(seconds: 2);
    }

    private sealed class CallsAllDead(FaultyReplica self) : ISendStrategy
    {
        public bool HasNoDelay => true;

        public void Send(int to, byte[] message, Action<byte[]> send)
        {
            if ((ChunkTag)FaultyReplica.TagOf(message) != ChunkTag.Dead)
            {
                send(message);
                return;
            }
            var lie = new ChunkMessage(PooledMessage.CopyOf(message));
            lie.Header.Targets = ulong.MaxValue;
            lie.Sign(self.Engine.Keys, to);
            // One replica has one vote.
            send(lie.Pooled.Bytes.ToArray());
            send(lie.Pooled.Bytes.ToArray());
            lie.Release();
        }
    }
}
