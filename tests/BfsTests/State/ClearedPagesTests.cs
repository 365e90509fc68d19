using System.Globalization;
using BfsCore;
using BfsCore.State;
using BfsCore.Storage.Image;

namespace BfsTests.State;

/// <summary>Pages that are cleared while the image has what they held cost neither reading nor memory.</summary>
public sealed class ClearedPagesTests : IDisposable
{
    private const int Pages = 300;
    private const int PageBytes = PagedState.PageBytes;
    private const long SizeBytes = Pages * PageBytes;

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-cleared-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void Clearing_copies_nothing_until_a_page_is_accessed()
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        PagedState state = file.State;
        state.Modify(0, (int)SizeBytes).Fill(5);
        Save(file, 1);
        for (int page = 0; page < 200; page++)
        {
            state.ClearPage(page * PageBytes);
        }
        Assert.Equal((0, 0, 200 * PageBytes), (state.PagesCopied, file.UnsavedBytes, file.ClearedBytes));
        // One is used again, one is read, and an older checkpoint is asked for a third.
        state.Modify(7 * PageBytes, 1)[0] = 6;
        Assert.Equal(0, state.Read(8 * PageBytes, 1)[0]);
        Assert.Equal(5, state.PageAt(new SeqNum(1), 9)[0]);
        Assert.Equal((3, 2 * PageBytes), (state.PagesCopied, file.UnsavedBytes));
        state.RollbackTo(new SeqNum(1));
        Assert.Equal(-1, state.Read(0, (int)SizeBytes).IndexOfAnyExcept((byte)5));
        for (int page = 0; page < 200; page++)
        {
            state.ClearPage(page * PageBytes);
        }
        Save(file, 2);
        Assert.Equal(0, file.ClearedBytes);
        Assert.Equal(200 * PageBytes, state.Read(0, (int)SizeBytes).IndexOfAnyExcept((byte)0));
    }

    [Fact]
    public void A_save_punches_adjacent_pages_and_updates_their_ancestors_in_few_calls()
    {
        const int Many = 4096;
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, Many * PageBytes);
        file.State.Modify(0, Many * PageBytes).Fill(5);
        Save(file, 1);
        for (int page = 1; page < Many; page++)
        {
            file.State.ClearPage(page * PageBytes);
        }
        int before = disk.Changes;
        Save(file, 2);
        Assert.InRange(disk.Changes - before, 1, 20);
        Assert.True(new DigestFile(disk, new TreeLayout(Many)).Has(file.State.CheckpointDigest(new SeqNum(2))));
    }

    [Fact]
    public void A_page_cleared_after_a_checkpoint_and_then_fetched_keeps_its_content_in_the_saved_image()
    {
        using (StateFile file = StateFile.Open(_directory, SizeBytes))
        {
            PagedState state = file.State;
            state.Modify(0, (int)SizeBytes).Fill(5);
            Save(file, 1);
            state.TakeCheckpoint(new SeqNum(2));
            state.DiscardBefore(new SeqNum(2));
            state.ClearPage(9 * PageBytes);
            Assert.Equal(5, state.PageAt(new SeqNum(2), 9)[0]);
            file.Save(new SeqNum(2));
        }
        using StateFile again = StateFile.Open(_directory, SizeBytes);
        Assert.Equal(-1, again.State.Read(0, (int)SizeBytes).IndexOfAnyExcept((byte)5));
        Assert.False(again.State.IsDamaged);
    }

    /// <summary>Cleared pages are not read from disk, damaged or not.</summary>
    [Fact]
    public void Clearing_needs_no_verification_of_the_old_pages()
    {
        using (StateFile file = StateFile.Open(_directory, SizeBytes))
        {
            file.State.Modify(0, (int)SizeBytes).Fill(5);
            Save(file, 1);
        }
        using (FileStream image = File.OpenWrite(Path.Combine(_directory, "state.image")))
        {
            image.Position = 70 * PageBytes;
            image.WriteByte(6);
        }
        using StateFile again = StateFile.Open(_directory, SizeBytes);
        again.State.ClearPage(70 * PageBytes);
        again.State.ClearPage(71 * PageBytes);
        Assert.False(again.State.IsDamaged);
        // What the checkpoint has of it counts again once its neighbours are looked at.
        Assert.Equal(5, again.State.Read(72 * PageBytes, 1)[0]);
        Assert.Equal([70], again.State.Damaged);
    }

    /// <summary>Compares with full copies, during saves and with older checkpoints held.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void The_state_is_the_same_as_if_all_was_written()
    {
        for (int seed = 0; seed < 25; seed++)
        {
            var random = new Random(seed);
            string directory = Path.Combine(_directory, seed.ToString(CultureInfo.InvariantCulture));
            byte[] expected;
            using (StateFile file = StateFile.Open(new FaultyDisk(directory), SizeBytes))
            {
                var run = new RandomRun(file, random);
                for (int step = 0; step < 400; step++)
                {
                    run.Step();
                }
                expected = run.End();
            }
            using StateFile again = StateFile.Open(directory, SizeBytes);
            Assert.Equal(StateFileStatus.UncleanStop, again.Status);
            Assert.Equal(expected, StateFileTests.Memory(again.State));
        }
    }

    private static void Save(StateFile file, long n)
    {
        file.State.TakeCheckpoint(new SeqNum(n));
        file.State.DiscardBefore(new SeqNum(n));
        file.Save(new SeqNum(n));
    }

    private sealed class RandomRun(StateFile file, Random random)
    {
        private readonly PagedState _state = file.State;
        private readonly ReferenceState _reference = new(Pages);
        private long _number;

        // The checkpoint that is being saved, and how many steps of that are done.
        private long _stable;
        private int _saving;

        public void Step()
        {
            int page = random.Next(Pages);
            switch (random.Next(20))
            {
                case < 8:
                    // Neighbours too, so that whole families and chunks go.
                    int count = Math.Min(random.Next(1, 40), Pages - page);
                    for (int i = page; i < page + count; i++)
                    {
                        _state.ClearPage(i * PageBytes);
                    }
                    _reference.Memory.AsSpan(page * PageBytes, count * PageBytes).Clear();
                    break;
                case < 12:
                    Write(page, Math.Min(random.Next(1, 30), Pages - page), (byte)random.Next(1, 9));
                    break;
                case < 14:
                    _state.TakeCheckpoint(new SeqNum(++_number));
                    _reference.TakeCheckpoint(_number);
                    break;
                case 14:
                    // A checkpoint that a save is reading stays pinned.
                    long kept = _saving == 1 ? Pick() : Math.Min(Pick(), file.SavedCheckpoint.Value);
                    kept = _reference.Checkpoints.Last(n => n <= Math.Max(kept, _reference.Checkpoints[0]));
                    _state.DiscardBefore(new SeqNum(kept));
                    _reference.DiscardBefore(kept);
                    break;
                case 15:
                    _number = Pick();
                    _state.RollbackTo(new SeqNum(_number));
                    _reference.RollbackTo(_number);
                    break;
                default:
                    GoOnSaving();
                    break;
            }
            Compare(random.Next(Pages));
        }

        /// <summary>Saves all, after everything was compared.</summary>
        public byte[] End()
        {
            while (_saving != 0)
            {
                GoOnSaving();
            }
            Assert.True(_state.Read(0, (int)SizeBytes).SequenceEqual(_reference.Memory));
            foreach (long n in _reference.Checkpoints)
            {
                for (int page = 0; page < Pages; page++)
                {
                    Assert.True(_state.PageAt(new SeqNum(n), page).SequenceEqual(_reference.PageAt(n, page)));
                }
            }
            Save(file, _number + 1);
            return _reference.Memory;
        }

        private void Write(int page, int count, byte value)
        {
            _state.Modify(page * PageBytes, count * PageBytes).Fill(value);
            _reference.Memory.AsSpan(page * PageBytes, count * PageBytes).Fill(value);
        }

        /// <summary>A checkpoint that is not older than what is saved, as stable ones are.</summary>
        private long Pick()
        {
            long[] later = [.. _reference.Checkpoints.Where(n => n >= Math.Max(file.SavedCheckpoint.Value, _stable))];
            return later[random.Next(later.Length)];
        }

        private void GoOnSaving()
        {
            switch (_saving)
            {
                case 0:
                    _stable = Pick();
                    file.BeginWriting(new SeqNum(_stable));
                    _saving = 1;
                    break;
                case 1:
                    _saving = file.TryWrite(random.Next(1, 50)) ? 2 : 1;
                    break;
                case 2:
                    file.RunSave();
                    _saving = 3;
                    break;
                default:
                    _saving = file.TryEndSave(random.Next(1, 100)) ? 0 : 3;
                    break;
            }
        }

        private void Compare(int page)
        {
            Assert.True(_state.Read(page * PageBytes, PageBytes)
                .SequenceEqual(_reference.Memory.AsSpan(page * PageBytes, PageBytes)));
            long n = _reference.Checkpoints[random.Next(_reference.Checkpoints.Count)];
            int other = random.Next(Pages);
            Assert.True(_state.PageAt(new SeqNum(n), other).SequenceEqual(_reference.PageAt(n, other)));
        }
    }
}
