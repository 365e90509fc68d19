using BfsCore;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>Saves and starts that are interrupted, also one after the other, leave the image of a checkpoint.</summary>
public sealed class StateFilePowerTests
{
    private const int Pages = 130;
    private const int PageBytes = PagedState.PageBytes;

    [Fact]
    public void A_save_is_killed_and_the_power_fails_during_the_next_start()
    {
        for (int seed = 0; seed < 600; seed++)
        {
            var machine = new SimulatedMachine(seed);
            SimProcess process = machine.Start();
            using (StateFile file = Open(process))
            {
                Change(file, checkpoint: 1);
                file.Save(new SeqNum(1));
                Change(file, checkpoint: 2);
                process.Interrupt(() => file.Save(new SeqNum(2)), changes: seed % 30);
            }
            SimProcess next = machine.Start();
            next.Interrupt(() => Open(next).Dispose(), machine.Random.Below(12));
            machine.FailPower(PowerLoss.Some);
            AssertWhole(machine, 1, 2);
        }
    }

    [Fact]
    public void A_first_start_is_killed_and_the_power_fails_after_the_second()
    {
        for (int changes = 0; changes < 20; changes++)
        {
            var machine = new SimulatedMachine(changes);
            SimProcess first = machine.Start();
            first.Interrupt(() => Open(first).Dispose(), changes);
            Open(machine.Start()).Dispose();
            machine.FailPower(PowerLoss.All);
            AssertWhole(machine, 0);
        }
    }

    /// <summary>Of the first only the journal's header reaches the disk, of the second only its pages.</summary>
    [Fact]
    public void Two_attempts_to_save_a_checkpoint_do_not_add_up_to_a_complete_journal()
    {
        var machine = new SimulatedMachine(1);
        using (StateFile file = Open(machine.Start()))
        {
            Change(file, checkpoint: 1);
            file.Save(new SeqNum(1));
            Change(file, checkpoint: 2);
            file.BeginSave(new SeqNum(2));
            StateMeta target = new(Pages, new SeqNum(2), file.State.CheckpointDigest(new SeqNum(2)), false, Pages);
            using var disk = new StateDisk(machine.Start(), SimulatedMachine.Directory);
            disk.Punch(StatePart.Journal, 0, disk.Length(StatePart.Journal));
            StateJournal.Of(file.State, target, end: 71).Complete(disk);
        }
        using (StateFile file = Open(machine.Start()))
        {
            Change(file, checkpoint: 2);
            file.BeginSave(new SeqNum(2));
        }
        machine.Files.Find("state.journal")!.LoseChanges(sector => sector == 0 ? 0 : long.MaxValue);
        machine.FailPower(PowerLoss.All);
        AssertWhole(machine, 1);
    }

    /// <summary>Each process starts, perhaps for a recovery, and saves until it is killed.</summary>
    [Fact]
    public void Any_series_of_crashes_and_power_failures_leaves_the_last_checkpoint_or_the_next()
    {
        for (int seed = 0; seed < 300; seed++)
        {
            var machine = new SimulatedMachine(seed);
            // What a save has confirmed, and what one has begun.
            (long saved, long begun) = (0, 0);
            for (int life = 0; life < 8; life++)
            {
                SimProcess process = machine.Start();
                process.Interrupt(() =>
                {
                    using StateFile file = Open(process, new(ComputesDigests: machine.Random.PerMille(200)));
                    AssertWhole(file, saved, begun);
                    saved = file.SavedCheckpoint.Value;
                    while (true)
                    {
                        begun = saved + 1;
                        Change(file, (int)begun);
                        file.Save(new SeqNum(begun));
                        saved = begun;
                    }
                }, machine.Random.Below(machine.Random.Choose(15, 80)));
                if (machine.Random.PerMille(600))
                {
                    machine.FailPower(PowerLoss.Some);
                }
            }
        }
    }

    [Fact]
    public void The_power_fails_while_digests_are_computed()
    {
        for (int seed = 0; seed < 400; seed++)
        {
            var machine = new SimulatedMachine(seed);
            using (StateFile file = Open(machine.Start()))
            {
                Change(file, checkpoint: 1);
                file.Save(new SeqNum(1));
            }
            SimProcess next = machine.Start();
            next.Interrupt(() => Open(next, new StateFileOptions(ComputesDigests: true)).Dispose(), seed % 12);
            machine.FailPower(PowerLoss.Some);
            AssertWhole(machine, 1);
        }
    }

    /// <summary>A start removes what lies behind the pages in use, but only if state.meta is right.</summary>
    [Fact]
    public void An_image_stays_as_it_is_beside_an_old_description()
    {
        var machine = new SimulatedMachine(1);
        byte[] old;
        using (StateFile file = Open(machine.Start()))
        {
            Change(file, checkpoint: 1);
            file.Save(new SeqNum(1));
            old = machine.Read("state.meta", StateMeta.SizeBytes);
            Change(file, checkpoint: 2);
            file.Save(new SeqNum(2));
        }
        byte[] right = machine.Read("state.meta", StateMeta.SizeBytes);
        machine.Files.Find("state.meta")!.Write(0, old);
        using (StateFile file = Open(machine.Start()))
        {
            Assert.Equal(StateFileStatus.Damaged, file.Status);
        }
        machine.Files.Find("state.meta")!.Write(0, right);
        AssertWhole(machine, 2);
    }

    private static StateFile Open(SimProcess process, StateFileOptions options = default) =>
        StateFile.Open(process, SimulatedMachine.Directory, Pages * PageBytes, options);

    /// <summary>The pages that a checkpoint uses: they grow and shrink.</summary>
    private static int[] PagesOf(long checkpoint) => checkpoint == 0 ? [] : (checkpoint % 4) switch
    {
        1 => [0, 70],
        2 => [0, 70, 129],
        3 => [0, 5],
        _ => [5, 6, 69],
    };

    private static void Change(StateFile file, int checkpoint)
    {
        foreach (int page in PagesOf(checkpoint - 1).Except(PagesOf(checkpoint)))
        {
            file.State.ClearPage(page * PageBytes);
        }
        foreach (int page in PagesOf(checkpoint))
        {
            file.State.Modify(page * PageBytes, PageBytes).Fill((byte)checkpoint);
        }
        file.State.TakeCheckpoint(new SeqNum(checkpoint));
        file.State.DiscardBefore(new SeqNum(checkpoint));
    }

    private static void AssertWhole(SimulatedMachine machine, params long[] checkpoints)
    {
        using StateFile file = Open(machine.Start());
        AssertWhole(file, checkpoints);
    }

    private static void AssertWhole(StateFile file, params long[] checkpoints)
    {
        Assert.True(file.State.IsTrusted, file.StatusText);
        long saved = file.SavedCheckpoint.Value;
        Assert.Contains(saved, checkpoints);
        for (int page = 0; page < Pages; page++)
        {
            byte expected = PagesOf(saved).Contains(page) ? (byte)saved : default;
            Assert.False(file.State.Read(page * PageBytes, PageBytes).ContainsAnyExcept(expected));
        }
    }
}
