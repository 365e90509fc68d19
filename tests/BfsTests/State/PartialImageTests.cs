using BfsCore;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>The image while a state transfer replaces it in steps.</summary>
public sealed class PartialImageTests
{
    private const int Pages = 200;
    private const int OldPages = 100;
    private const int PageBytes = PagedState.PageBytes;

    private static readonly SeqNum Old = new(4);

    [Fact]
    public void After_any_crash_the_image_is_the_old_checkpoint_or_a_step_with_true_digests()
    {
        var steps = new HashSet<int>();
        for (int seed = 0; seed < 150; seed++)
        {
            var machine = new SimulatedMachine(seed);
            SimProcess process = machine.Start();
            int saved = 0;
            using (StateFile file = WithOldCheckpoint(process))
            {
                process.Interrupt(() =>
                {
                    for (; saved < 3; saved++)
                    {
                        // Each step overwrites, clears and adds a page.
                        Install(file, 1 + saved, 2);
                        Assert.True(file.State.TryInstallZerosLazily(70 + saved));
                        Install(file, 150 + saved, 2);
                        SavePartial(file);
                    }
                }, changes: seed);
            }
            machine.FailPower(machine.Random.Choose(PowerLoss.None, PowerLoss.Some, PowerLoss.All));
            using StateFile found = Open(machine.Start());
            int step = Enumerable.Range(150, 3).Count(page => found.State.ContentOf(page)[0] == 2);
            steps.Add(step);
            Assert.InRange(step, saved, saved + 1);
            Assert.Equal((step == 0, step > 0), (found.State.IsTrusted, found.State.IsPartial));
            Assert.Equal((Old, StateFileStatus.UncleanStop), (found.SavedCheckpoint, found.Status));
            Assert.True(found.State.Compare(0, Pages));
        }
        Assert.Equal(4, steps.Count);
    }

    [Fact]
    public void A_partial_image_becomes_whole_with_the_save_of_the_fetched_checkpoint()
    {
        var machine = new SimulatedMachine(1);
        using (StateFile file = WithOldCheckpoint(machine.Start()))
        {
            Install(file, 150, 2);
            SavePartial(file);
        }
        var fetched = new SeqNum(8);
        using (StateFile file = Open(machine.Start()))
        {
            Assert.True(file.State.TryCompleteTransfer(fetched, file.State.CheckpointDigest(Old)));
            Assert.False(file.State.HasCheckpoint(Old));
            Assert.True(file.IsPartial);
            file.Save(fetched);
        }
        using StateFile whole = Open(machine.Start());
        Assert.Equal((true, false, fetched), (whole.State.IsTrusted, whole.IsPartial, whole.SavedCheckpoint));
    }

    /// <summary>The journal's reserve is spent, and new pages are written before it punches the cleared ones.</summary>
    [Fact]
    public void A_save_that_failed_on_a_full_disk_succeeds_with_the_space_of_its_cleared_pages()
    {
        var machine = new SimulatedMachine(1);
        using (StateFile file = WithOldCheckpoint(machine.Start()))
        {
            machine.Files.FreeBytes = 4 * PageBytes;
            for (int page = OldPages; page < OldPages + 50; page++)
            {
                Install(file, page, 2);
            }
            Assert.Throws<StateFileException>(() => SavePartial(file));
            for (int page = 1; page < OldPages; page++)
            {
                Assert.True(file.State.TryInstallZerosLazily(page));
            }
            SavePartial(file);
        }
        using StateFile found = Open(machine.Start());
        Assert.Equal(OldPages, found.State.NextUsedPage(1));
        Assert.True(found.State.Compare(0, Pages));
    }

    private static StateFile Open(SimProcess process) =>
        StateFile.Open(process, SimulatedMachine.Directory, Pages * PageBytes, default);

    private static StateFile WithOldCheckpoint(SimProcess process)
    {
        StateFile file = Open(process);
        file.State.Modify(0, OldPages * PageBytes).Fill(1);
        file.State.TakeCheckpoint(Old);
        file.State.DiscardBefore(Old);
        file.Save(Old);
        return file;
    }

    private static void Install(StateFile file, int page, byte value)
    {
        byte[] content = new byte[PageBytes];
        content.AsSpan().Fill(value);
        file.State.InstallPage(page, content, PartitionTree.PageDigest(content));
    }

    private static void SavePartial(StateFile file)
    {
        file.State.KeepPartial();
        file.Save(Old);
    }
}
