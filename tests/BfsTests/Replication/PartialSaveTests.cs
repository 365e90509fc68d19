using BfsCore;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsSim.Storage;
using BfsTests.State;

namespace BfsTests.Replication;

/// <summary>A state transfer is saved in parts, so that it needs little memory.</summary>
public sealed class PartialSaveTests
{
    private const int Pages = 600;
    private const int PartPages = 50;
    private const int PageBytes = PagedState.PageBytes;

    private static readonly SeqNum s_fetched = new(128);

    [Fact]
    public void Parts_leave_the_memory_and_add_up_to_the_checkpoint()
    {
        using PagedState source = NewSource();
        var machine = new SimulatedMachine(1);
        using (StateFile file = Open(machine))
        {
            Install(source, file, Pages);
            Assert.True(file.State.TryCompleteTransfer(s_fetched, source.CheckpointDigest(s_fetched)));
            file.Save(s_fetched);
        }
        machine.FailPower(PowerLoss.All);
        using StateFile again = Open(machine);
        Assert.Equal((s_fetched, StateFileStatus.UncleanStop), (again.SavedCheckpoint, again.Status));
        Assert.True(again.State.Read(0, Pages * PageBytes).SequenceEqual(source.Read(0, Pages * PageBytes)));
    }

    [Fact]
    public void A_start_takes_no_part_for_a_checkpoint()
    {
        using PagedState source = NewSource();
        for (int seed = 0; seed < 6; seed++)
        {
            var machine = new SimulatedMachine(seed);
            using (StateFile file = Open(machine))
            {
                Install(source, file, (seed + 1) * PartPages);
            }
            machine.FailPower(PowerLoss.Some);
            using StateFile again = Open(machine);
            Assert.Equal(StateFileStatus.New, again.Status);
            Assert.False(again.State.Read(0, Pages * PageBytes).ContainsAnyExcept((byte)0));
        }
    }

    [Fact]
    public void Scrubbing_skips_pages_that_were_freed_and_finds_damage_beside_them()
    {
        using StateFile file = Open(new SimulatedMachine(1));
        file.State.Modify(0, 3 * PageBytes).Fill(7);
        file.State.TakeCheckpoint(s_fetched);
        file.Save(s_fetched);
        file.State.ClearPage(0);
        Assert.True(file.State.IsCleared(0));
        file.State.NoteDamaged(0);
        Assert.Equal(-1, file.State.FirstDamaged([0, 1, 2]));
        file.State.NoteDamaged(2);
        Assert.Equal(2, file.State.FirstDamaged([0, 1, 2]));
    }

    private static StateFile Open(SimulatedMachine machine) =>
        StateFile.Open(machine.Start(), SimulatedMachine.Directory, Pages * PageBytes, default);

    private static PagedState NewSource()
    {
        var source = new PagedState(Pages * PageBytes);
        for (int page = 0; page < Pages; page++)
        {
            source.Modify(page * PageBytes, PageBytes).Fill((byte)(1 + (page % 250)));
        }
        source.TakeCheckpoint(s_fetched);
        return source;
    }

    /// <summary>In scattered order, so that parts go both through the journal and beyond the used range.</summary>
    private static void Install(PagedState source, StateFile file, int count)
    {
        for (int i = 1; i <= count; i++)
        {
            long page = i * 7 % Pages;
            file.State.InstallPage(page, source.PageAt(s_fetched, page), source.CurrentPageDigest(page));
            if (i % PartPages == 0)
            {
                file.State.KeepInstalled();
                file.BeginWritingPartial();
                Assert.True(file.TryWrite(int.MaxValue));
                file.RunSave();
                file.EndSave();
                Assert.Equal((0, 0, false), (file.UnsavedBytes, file.State.CopiesHeld, file.State.IsTrusted));
            }
        }
    }
}
