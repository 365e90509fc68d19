using BfsCore;
using BfsCore.Hosting.Storage;
using BfsCore.State;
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

    /// <summary>What lies behind the pages in use is removed at a start, but only if the description is right.</summary>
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

    /// <summary>Each checkpoint changes the pages of the one before, and uses another one behind them.</summary>
    private static int[] PagesOf(long checkpoint) => checkpoint == 1 ? [0, 70] : [0, 70, 129];

    private static void Change(StateFile file, int checkpoint)
    {
        foreach (int page in PagesOf(checkpoint))
        {
            file.State.Modify(page * PageBytes, PageBytes).Fill((byte)checkpoint);
        }
        file.State.TakeCheckpoint(new SeqNum(checkpoint));
    }

    private static void AssertWhole(SimulatedMachine machine, params long[] checkpoints)
    {
        using StateFile file = Open(machine.Start());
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
