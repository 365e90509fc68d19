using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsSim;
using BfsSim.Storage;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.State;

/// <summary>A state and its files grow at any moment, and neither content nor digests change by that.</summary>
public sealed class GrowthTests
{
    private const int PageBytes = PagedState.PageBytes;

    /// <summary>Two levels; a third begins at page 64, a fourth at 4 096.</summary>
    private const int Founding = 50;
    private const int Largest = 5_000;

    private static readonly int[] s_pages = [0, 1, 49, 50, 63, 64, 127, 128, 129, 700, 4_095, 4_096, 4_999];

    [Fact]
    public void A_digest_is_that_of_the_lowest_ancestor_that_covers_all_content()
    {
        using var state = new PagedState(Founding * PageBytes);
        Fill(state, 0, 1);
        Digest founding = Checkpoint(state);
        state.Reserve(1 << 25);
        Assert.Equal((6, founding, founding), (state.Levels, state.CheckpointDigest(new(1)), Checkpoint(state)));

        Fill(state, 4_096, 1);
        Digest page = PartitionTree.PageDigest(state.Read(0, PageBytes));
        Assert.Equal(Node(0, 0, page), founding);
        Assert.Equal(Node(-2, 0, founding, Node(-1, 1, Node(0, 64, page))), Checkpoint(state));
        state.ClearPage(4_096L * PageBytes);
        Assert.Equal(founding, Checkpoint(state));

        static Digest Node(int depth, long index, params Digest[] children)
        {
            byte[] hashed = new byte[12 + TreeLayout.FamilyBytes];
            BitConverter.TryWriteBytes(hashed, depth);
            BitConverter.TryWriteBytes(hashed.AsSpan(4), index);
            for (int i = 0; i < children.Length; i++)
            {
                children[i].Write(hashed.AsSpan(12 + (i * Digest.SizeBytes)));
            }
            return Digest.Read(System.Security.Cryptography.SHA256.HashData(hashed));
        }
    }

    [Fact]
    public void Random_work_on_a_simulated_disk_agrees_with_a_state_that_was_large_from_the_start()
    {
        for (int seed = 0; seed < 200; seed++)
        {
            var machine = new SimulatedMachine(seed);
            Work(machine.Random, () => Open(machine.Start()), isFull => machine.Files.FreeBytes = isFull ? 0 : null);
        }
    }

    [Fact]
    public void Random_work_on_mapped_files_agrees_with_a_state_that_was_large_from_the_start()
    {
        for (int seed = 0; seed < 6; seed++)
        {
            using var directory = new TempDirectory();
            Work(new SimRandom((ulong)seed), () => StateFile.Open(directory.Path, Founding * PageBytes), _ => { });
        }
    }

    [Fact]
    public void Growing_looks_for_no_holes_where_that_may_block()
    {
        using var directory = new TempDirectory();
        var disk = new FaultyDisk(directory.Path) { SeekMayBlock = true };
        using (StateFile file = StateFile.Open(disk, Largest * PageBytes, default))
        {
            SaveWith(file, page: 0);
            SaveWith(file, page: Largest - 1);
            int seeks = disk.Seeks;
            file.State.Reserve(2 * Largest);
            Assert.Equal((PageBytes, seeks), (file.DataBytesBelow(PageBytes), disk.Seeks));
        }
        using StateFile reopened = StateFile.Open(directory.Path, Largest * PageBytes);
        Assert.Equal(0, reopened.PagesChecked);
        AssertHolds(reopened, 0, Largest - 1);
    }

    /// <summary>A mapping shows later writes to the file, except in the pages that the process has changed.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_file_that_came_and_went_before_growing_leaves_the_digests_right(bool rollsBack)
    {
        const int Pages = 32_768, Temporary = 20_480;
        using var directory = new TempDirectory();
        using StateFile file = StateFile.Open(directory.Path, (long)Pages * PageBytes);
        using var plain = new PagedState((long)Pages * PageBytes);
        SaveWith(file, page: 0);
        Fill(plain, 0, 7);
        Checkpoint(plain);
        foreach (PagedState state in (PagedState[])[plain, file.State])
        {
            Fill(state, Temporary, 1);
            Checkpoint(state);
            state.ClearPage((long)Temporary * PageBytes);
            Checkpoint(state);
        }
        file.State.Reserve(2 * Pages);
        if (rollsBack)
        {
            plain.RollbackTo(new SeqNum(2));
            file.State.RollbackTo(new SeqNum(2));
        }
        file.Save(new SeqNum(2));
        Fill(plain, Temporary + 64, 2);
        Fill(file.State, Temporary + 64, 2);
        Assert.Equal(Checkpoint(plain), Checkpoint(file.State));
    }

    /// <summary>Recomputing the digests would be safe too, but takes hours on a large drive.</summary>
    [Theory]
    [InlineData(60)]
    [InlineData(Largest)]
    public void A_crash_or_power_failure_while_growing_leaves_the_checkpoint_and_its_digests(int pages)
    {
        var capacities = new HashSet<long>();
        for (int seed = 0; seed < 300; seed++)
        {
            var machine = new SimulatedMachine(seed);
            SimProcess process = machine.Start();
            using (StateFile file = Open(process))
            {
                SaveWith(file, page: 49);
                process.Interrupt(() => file.State.Reserve(pages), changes: seed % 20);
            }
            if (seed / 20 % 3 == 1)
            {
                SimProcess next = machine.Start();
                next.Interrupt(() => Open(next).Dispose(), machine.Random.Below(12));
            }
            if (seed / 20 % 3 != 0)
            {
                machine.FailPower(PowerLoss.Some);
            }
            using (StateFile file = Open(machine.Start()))
            {
                AssertHolds(file, 49);
                capacities.Add(file.State.PageCount);
                file.State.Reserve(pages);
                SaveWith(file, pages - 1);
            }
            using StateFile last = Open(machine.Start());
            AssertHolds(last, 49, pages - 1);
        }
        Assert.Equal(2, capacities.Count);
    }

    /// <summary>The journal is then complete, and of the smaller layout.</summary>
    [Fact]
    public void A_power_failure_while_growing_after_a_save_has_synced_leaves_that_checkpoint()
    {
        for (int seed = 0; seed < 200; seed++)
        {
            var machine = new SimulatedMachine(seed);
            SimProcess process = machine.Start();
            using (StateFile file = Open(process))
            {
                SaveWith(file, page: 20);
                Fill(file.State, 1, 7);
                Fill(file.State, 49, 7);
                Checkpoint(file.State);
                file.BeginSave(file.State.LastCheckpoint);
                file.RunSave();
                process.Interrupt(() => file.State.Reserve(Largest), changes: seed % 20);
            }
            machine.FailPower(PowerLoss.Some);
            using StateFile again = Open(machine.Start());
            AssertHolds(again, 1, 20, 49);
        }
    }

    [Fact]
    public void A_host_grows_during_any_step_of_a_save_and_completes_it()
    {
        var config = new ClusterConfig
        {
            Mode = ClusterMode.NoRep,
            Durability = Durability.Memory,
            Replicas = [],
            Clients = [],
            ServiceStateBytes = 1 << 20,
        };
        for (int steps = 0; steps < 4; steps++)
        {
            var machine = new SimulatedMachine(steps);
            var posted = new Queue<Action>();
            NoRepStorage Start() => new(new StorageHost(machine.Start(), SimulatedMachine.Directory, () => 1L << 40,
                PageBytes), config, NullLogger.Instance, posted.Enqueue);
            using (NoRepStorage storage = Start())
            {
                storage.Pages.Modify(0, 1 << 20).Fill(7);
                storage.OnSecond(executed: 1);
                Assert.Single(posted);
                for (int i = 0; i < steps && posted.TryDequeue(out Action? step); i++)
                {
                    step();
                }
                storage.Pages.Reserve(Largest);
                while (posted.TryDequeue(out Action? step))
                {
                    step();
                }
                Assert.Equal(0, storage.Pages.Saving.Count);
            }
            machine.FailPower(PowerLoss.All);
            using NoRepStorage again = Start();
            Assert.Equal((Largest, 0), (again.Pages.PageCount, again.Saver.PagesChecked));
            Assert.False(again.Pages.Read(0, 1 << 20).ContainsAnyExcept((byte)7));
        }
    }

    [Fact]
    public void A_state_that_cannot_grow_goes_on_as_it_was()
    {
        var machine = new SimulatedMachine(1);
        using (StateFile file = Open(machine.Start()))
        {
            SaveWith(file, page: 1);
            (machine.Files.FreeBytes, machine.Files.StaysFull) = (0, true);
            Assert.Contains("cannot enlarge the state to 20480000 bytes",
                Assert.Throws<StateGrowthException>(() => file.State.Reserve(Largest)).Message);
            machine.Files.FreeBytes = null;
            SaveWith(file, page: 2);
        }
        using StateFile again = Open(machine.Start());
        AssertHolds(again, 1, 2);
        Assert.Equal((Founding, 3u), (again.State.PageCount, VersionOn(machine)));
    }

    [Fact]
    public void A_grown_state_without_its_description_opens_for_repair_and_grows_further()
    {
        var machine = new SimulatedMachine(1);
        Digest root;
        using (StateFile file = Open(machine.Start()))
        {
            file.State.Reserve(700);
            root = SaveWith(file, page: 699);
        }
        Assert.Equal(4u, VersionOn(machine));
        machine.Files.Find("state.meta")!.Flip(20, 1);
        using (StateFile file = Open(machine.Start()))
        {
            Assert.Equal(StateFileStatus.Damaged, file.Status);
            file.State.Reserve(Largest);
            Assert.True(file.State.TryCompleteTransfer(new SeqNum(1), root));
            SaveWith(file, Largest - 1);
        }
        using StateFile again = Open(machine.Start());
        AssertHolds(again, 699, Largest - 1);
    }

    [Fact]
    public void The_description_of_a_grown_state_is_frozen()
    {
        StateMeta meta = new StateMeta(3, new SeqNum(128), default, true, 2).In(new TreeLayout(5, 3));
        byte[] bytes = meta.Encode();
        Assert.Equal("4246535354415445" + "04000000" + "01000000" + "0500000000000000" + "8000000000000000"
            + new string('0', 128) + "0200000000000000" + "0300000000000000", Convert.ToHexStringLower(bytes[..^32]));
        Assert.Equal(meta, StateMeta.Decode(bytes));
    }

    /// <summary>Modifies, checkpoints, rolls back, saves in steps and restarts, and grows between any two.</summary>
    private static void Work(SimRandom random, Func<StateFile> open, Action<bool> setFull)
    {
        using var plain = new PagedState(Founding * PageBytes);
        plain.Reserve(Largest);
        int step = 0;
        StateFile file = null!;
        Start();
        try
        {
            for (int i = 0; i < 120; i++)
            {
                Act(file.State, random.Below(12));
                if (i % 8 == 0)
                {
                    AssertSame(plain, file.State);
                }
            }
        }
        finally
        {
            file.Dispose();
        }

        void Start()
        {
            file = open();
            file.State.Grower = layout =>
            {
                Sync();
                file.Grow(layout);
            };
        }

        void Act(PagedState state, int action)
        {
            int page = random.Choose([.. s_pages.Where(page => page < state.PageCount)]);
            SeqNum held = plain.CheckpointAt(random.Below(plain.CheckpointCount));
            byte value = (byte)random.Between(1, 255);
            Action<PagedState>? both = action switch
            {
                < 3 => s => Fill(s, page, value),
                3 => s => s.ClearPage((long)page * PageBytes),
                4 or 5 => s => Checkpoint(s),
                6 => s => s.RollbackTo(held),
                _ => null,
            };
            both?.Invoke(plain);
            both?.Invoke(state);
            if (action == 7 && random.PerMille(500))
            {
                state.Reserve(s_pages.FirstOrDefault(p => p >= state.PageCount * random.Choose(1, 2, 9)) + 1);
            }
            else if (action is > 7 and < 11)
            {
                ContinueSave(held);
            }
            else if (action == 11 && !file.IsSaving && plain.CheckpointAt(0) == file.SavedCheckpoint)
            {
                file.Dispose();
                Start();
                Assert.Equal((true, 0), (file.State.IsTrusted, file.PagesChecked));
                plain.RollbackTo(file.SavedCheckpoint);
            }
        }

        void ContinueSave(SeqNum stable)
        {
            if (!file.IsSaving)
            {
                plain.DiscardBefore(stable);
                file.State.DiscardBefore(stable);
                file.BeginWriting(stable);
                // A full disk fails the first step half way.
                setFull(random.PerMille(300));
                file.TryWrite(random.Choose(0, 1, 3));
                setFull(false);
                step = 1;
                return;
            }
            Sync();
            try
            {
                file.TryEndSave(random.Choose(1, 1_000_000));
            }
            catch (StateFileException e) when (e.InnerException is IOException { HResult: 28 })
            {
                Assert.False(file.IsSaving);
            }
        }

        void Sync()
        {
            if (file.IsSaving && step++ == 1)
            {
                file.TryWrite(int.MaxValue);
                file.RunSave();
            }
        }
    }

    private static void AssertSame(PagedState plain, PagedState state)
    {
        for (int i = 0; i < plain.CheckpointCount; i++)
        {
            SeqNum n = plain.CheckpointAt(i);
            Assert.Equal(plain.CheckpointDigest(n), state.CheckpointDigest(n));
            foreach (int page in s_pages.Where(page => page < state.PageCount))
            {
                Assert.Equal(plain.NodeDigestAt(n, plain.Levels - 1, page),
                    state.NodeDigestAt(n, state.Levels - 1, page));
                // Not all: reading ends a page's lazy clearing.
                Assert.True(page % 2 == 0 || plain.PageAt(n, page).SequenceEqual(state.PageAt(n, page)));
            }
        }
        Assert.False(state.IsDamaged);
    }

    private static StateFile Open(SimProcess process) =>
        StateFile.Open(process, SimulatedMachine.Directory, Founding * PageBytes, default);

    private static uint VersionOn(SimulatedMachine machine) =>
        StateMeta.VersionOf(machine.Read("state.meta", StateMeta.MaxBytes));

    private static void Fill(PagedState state, long page, byte value) =>
        state.Modify(page * PageBytes, PageBytes).Fill(value);

    private static Digest Checkpoint(PagedState state)
    {
        state.TakeCheckpoint(state.LastCheckpoint.Next);
        return state.CheckpointDigest(state.LastCheckpoint);
    }

    private static Digest SaveWith(StateFile file, int page)
    {
        Fill(file.State, page, 7);
        Digest root = Checkpoint(file.State);
        file.Save(file.State.LastCheckpoint);
        return root;
    }

    private static void AssertHolds(StateFile file, params long[] pages)
    {
        Assert.True(file.State.IsTrusted && file.State.Compare(0, file.State.PageCount), file.StatusText);
        Assert.Equal(0, file.PagesChecked);
        Assert.Equal(pages, pages.Select((_, i) => file.State.NextUsedPage(i == 0 ? 0 : pages[i - 1] + 1)));
        Assert.Equal(-1, file.State.NextUsedPage(pages[^1] + 1));
    }
}
