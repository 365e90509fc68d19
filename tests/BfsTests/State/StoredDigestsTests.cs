using BfsCore;
using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using Xunit;

namespace BfsTests.State;

/// <summary>
/// Digests are on disk beside the pages: a start reads neither, and each page is compared before it is relied on.
/// </summary>
public sealed class StoredDigestsTests : IDisposable
{
    private const int Pages = 300;
    private const int PageBytes = PagedState.PageBytes;
    private const long SizeBytes = Pages * PageBytes;

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-digests-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private string Image => Path.Combine(_directory, "state.image");

    private string Digests => Path.Combine(_directory, "state.digests");

    private StateFile Open() => StateFile.Open(_directory, SizeBytes);

    /// <summary>Saves a checkpoint in which every page is full of the number of it.</summary>
    private Digest Save(int number)
    {
        using StateFile file = Open();
        file.State.Modify(0, (int)SizeBytes).Fill((byte)number);
        file.State.TakeCheckpoint(new SeqNum(number));
        file.Save(new SeqNum(number));
        return file.State.CheckpointDigest(new SeqNum(number));
    }

    private static void Flip(string path, long offset)
    {
        using FileStream file = File.Open(path, FileMode.Open);
        file.Position = offset;
        int value = file.ReadByte();
        file.Position = offset;
        file.WriteByte((byte)(value ^ 1));
    }

    private static byte At(StateFile file, int page) => file.State.Read(page * (long)PageBytes, 1)[0];

    [Fact]
    public void Replaying_the_journal_of_the_first_save_keeps_the_digests()
    {
        string meta = Path.Combine(_directory, "state.meta");
        byte[] empty;
        using (StateFile file = Open())
        {
            empty = File.ReadAllBytes(meta);
            file.State.Modify(0, (int)SizeBytes).Fill(1);
            file.State.TakeCheckpoint(new SeqNum(1));
            file.BeginSave(new SeqNum(1));
            Assert.True(file.TryWrite(int.MaxValue));
            file.RunSave();
        }
        // The power has failed before the root and state.meta were written.
        byte[] digests = File.ReadAllBytes(Digests);
        digests.AsSpan(^TreeLayout.FamilyBytes).Clear();
        File.WriteAllBytes(Digests, digests);
        File.WriteAllBytes(meta, empty);
        // A replica's journal has a reserve. Without one, a journal of no pages is too short to count.
        File.AppendAllBytes(Path.Combine(_directory, "state.journal"), new byte[PageBytes]);
        using StateFile again = Open();
        Assert.Equal(1, At(again, 200));
        Assert.Equal(0, again.PagesChecked);
    }

    [Fact]
    public void Replaying_the_journal_does_not_make_half_built_digests_look_complete()
    {
        Save(1);
        using (StateFile file = Open())
        {
            file.State.Modify(200 * PageBytes, 1)[0] = 2;
            file.State.TakeCheckpoint(new SeqNum(2));
            file.BeginSave(new SeqNum(2));
            file.RunSave();
        }
        // A power failure in a rebuild has left the interior nodes, and neither the first leaves nor the root.
        byte[] digests = File.ReadAllBytes(Digests);
        digests.AsSpan(0, TreeLayout.FamilyBytes).Clear();
        digests.AsSpan(^TreeLayout.FamilyBytes).Clear();
        File.WriteAllBytes(Digests, digests);
        using StateFile again = Open();
        Assert.Equal((1, 2, false), (At(again, 0), At(again, 200), again.State.IsDamaged));
    }

    /// <summary>A state from a build that stored no digests, or that saved without updating them.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Digests_that_are_missing_or_old_are_computed_once(bool old)
    {
        Save(1);
        byte[] before = File.ReadAllBytes(Digests);
        Digest root = Save(2);
        File.Delete(Digests);
        if (old)
        {
            File.WriteAllBytes(Digests, before);
        }
        long told = 0;
        using (StateFile file = StateFile.Open(_directory, SizeBytes, new StateFileOptions(OnProgress: n => told = n)))
        {
            Assert.Equal((StateFileStatus.UncleanStop, Pages, Pages), (file.Status, file.PagesChecked, told));
            Assert.Equal(root, file.State.CheckpointDigest(new SeqNum(2)));
            Assert.Equal(2, At(file, 299));
        }
        using StateFile again = Open();
        Assert.Equal(0, again.PagesChecked);
    }

    /// <summary>Those that do not need it go on; in the end it is repaired, and saved.</summary>
    [Fact]
    public void A_damaged_page_is_found_when_it_is_needed()
    {
        Digest root = Save(7);
        Flip(Image, 130 * PageBytes);
        using (StateFile file = Open())
        {
            Assert.Equal(StateFileStatus.UncleanStop, file.Status);
            Assert.Equal(7, At(file, 10));
            Assert.False(file.State.IsDamaged);
            Assert.Equal(7, At(file, 131));
            Assert.True(file.State.IsDamaged);
            Assert.Throws<DamagedStateException>(() => At(file, 130));
            Assert.Throws<DamagedStateException>(() => file.State.Modify(130 * PageBytes, 1));
            Assert.Equal([130L], file.State.Damaged);
            Repair(file, root, 130);
        }
        using StateFile again = Open();
        Assert.Equal((7, false), (At(again, 130), again.State.IsDamaged));
    }

    /// <summary>As from a bad sector: to touch them in memory would end the process.</summary>
    [Fact]
    public void Pages_that_cannot_be_read_are_repaired()
    {
        Digest root = Save(7);
        using (var disk = new StateDisk(SystemStorage.Instance, _directory))
        using (StateFile file = StateFile.Open(disk, SizeBytes))
        {
            disk.Resize(StatePart.Image, 290 * PageBytes);
            Assert.Equal(7, At(file, 0));
            Assert.Throws<DamagedStateException>(() => At(file, 295));
            Assert.Equal(Enumerable.Range(290, 10).Select(page => (long)page), file.State.Damaged);
            Assert.Equal(0, file.State.ContentOf(295)[0]);
            Repair(file, root, [.. Enumerable.Range(290, 10)]);
            Assert.Equal((7, 7), (At(file, 289), At(file, 295)));
        }
        using StateFile again = Open();
        Assert.Equal((7, 7, false), (At(again, 289), At(again, 295), again.State.IsDamaged));
    }

    /// <summary>What a state transfer does.</summary>
    private static void Repair(StateFile file, in Digest root, params int[] pages)
    {
        file.State.GiveUpDamaged();
        Assert.False(file.State.IsTrusted);
        byte[] content = new byte[PageBytes];
        content.AsSpan().Fill(7);
        foreach (int page in pages)
        {
            file.State.InstallPage(page, content, PartitionTree.PageDigest(content));
        }
        Assert.True(file.State.TryCompleteTransfer(new SeqNum(7), root));
        file.Save(new SeqNum(7), cleanStop: true);
    }

    /// <summary>The root is compared at the start, the others when they are needed.</summary>
    [Fact]
    public void Damaged_digests_end_the_process_and_are_recomputed()
    {
        Digest root = Save(7);
        Flip(Digests, 130 * Digest.SizeBytes);
        using (StateFile file = Open())
        {
            Assert.Equal(7, At(file, 10));
            var e = Assert.Throws<StateFileException>(() => At(file, 130));
            Assert.Contains("start the replica again", e.Message, StringComparison.Ordinal);
        }
        using StateFile again = Open();
        Assert.Equal((7, (long)Pages), (At(again, 130), again.PagesChecked));
        Assert.Equal(root, again.State.CheckpointDigest(new SeqNum(7)));
    }

    /// <summary>Nothing in it grows with its size; its files come in pieces that file systems take.</summary>
    [Theory]
    [InlineData(16)]
    [InlineData(64)]
    public void A_large_state_takes_only_the_space_of_its_content(int terabytes)
    {
        long bytes = ((long)terabytes << 40) + (64 << 20);
        long used = Environment.WorkingSet;
        using (StateFile file = StateFile.Open(_directory, bytes))
        {
            file.State.Modify(bytes - 1, 1)[0] = 5;
            file.State.Modify(bytes / 2, 1)[0] = 6;
            file.State.TakeCheckpoint(new SeqNum(1));
            file.Save(new SeqNum(1));
        }
        using StateFile again = StateFile.Open(_directory, bytes);
        Assert.Equal((5, 6), (again.State.Read(bytes - 1, 1)[0], again.State.Read(bytes / 2, 1)[0]));
        Assert.Equal((0, (bytes / 2 / PageBytes, (bytes / PageBytes) - 1)), (again.PagesChecked,
            (again.State.NextUsedPage(0), again.State.NextUsedPage((bytes / 2 / PageBytes) + 1))));
        Assert.InRange(Environment.WorkingSet - used, long.MinValue, 200 << 20);
    }

    [Fact]
    public void A_file_in_pieces_is_one_file()
    {
        const long Piece = 8 * PageBytes;
        string path = Path.Combine(_directory, "long");
        byte[] content = new byte[3 * Piece];
        new Random(1).NextBytes(content);
        using (var file = new LongFile(path, Piece))
        {
            file.Resize(5 * Piece);
            file.Write(Piece / 2, content);
            file.Punch((Piece / 2) + PageBytes, 2 * Piece);
            content.AsSpan(PageBytes, 2 * (int)Piece).Clear();
        }
        using var again = new LongFile(path, Piece);
        Assert.Equal(5 * Piece, again.Length);
        byte[] read = new byte[content.Length];
        again.Read(Piece / 2, read);
        Assert.Equal(content, read);
        Assert.True(again.TryNextData((Piece / 2) + PageBytes, out long start, out _));
        Assert.Equal((Piece / 2) + PageBytes + (2 * Piece), start);
        again.Resize(Piece + 1);
        Assert.Equal((Piece + 1, 2), (again.Length, Directory.GetFiles(_directory).Length));
    }

    [Fact]
    public void A_hole_and_a_truncated_range_have_no_data()
    {
        using var file = new LongFile(Path.Combine(_directory, "long"));
        file.Resize(3 << 20);
        file.Write(1 << 20, [1]);
        Assert.Equal([true, false, true, false], new[] { 0, 1, 2 << 20, (2 << 20) + 1 }
            .Select(offset => file.IsHole(offset, 1 << 20)));
    }

    [Fact]
    public void Holes_are_not_looked_for_where_that_may_block()
    {
        using var file = new LongFile(Path.Combine(_directory, "long")) { SeekMayBlock = true };
        file.Resize(1 << 20);
        Assert.False(file.IsHole(0, 1 << 20));
    }

    [Fact]
    public void A_set_of_pages_finds_the_next_one()
    {
        var random = new Random(1);
        foreach (long size in (long[])[1, 64, 65, 5000, 1L << 34])
        {
            using var set = new PageSet(size);
            var expected = new SortedSet<long>();
            for (int i = 0; i < 500; i++)
            {
                long page = random.NextInt64(size);
                set.Add(page);
                expected.Add(page);
                long from = random.NextInt64(size);
                SortedSet<long> rest = expected.GetViewBetween(from, size);
                Assert.Equal(rest.Count == 0 ? -1 : rest.Min, set.Next(from));
                Assert.Equal(expected.Contains(from), set.Contains(from));
            }
            Assert.Equal((expected.Count, -1), (set.Count, set.Next(size)));
            set.Clear();
            Assert.Equal((0, -1), (set.Count, set.Next(0)));
        }
    }
}
