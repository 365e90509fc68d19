using System.Globalization;
using BfsCore;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsTests.State;

/// <summary>
/// What of the state is this process's own memory, and what is mapped of the image, once it was saved.
/// </summary>
public sealed class StateMemoryTests : IDisposable
{
    private const long SizeBytes = 300 * PagedState.PageBytes;

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-state-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void Saving_gives_the_memory_back()
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        file.State.Modify(0, (int)SizeBytes).Fill(5);
        file.State.TakeCheckpoint(new SeqNum(1));
        Assert.Equal(SizeBytes, file.UnsavedBytes);
        Assert.Equal(SizeBytes, PrivateBytes(file.State));
        file.Save(new SeqNum(1));
        Assert.Equal(0, PrivateBytes(file.State));
        Assert.Equal(0, file.UnsavedBytes);
        Assert.Equal(5, file.State.Read(SizeBytes - 1, 1)[0]);
        file.State.Modify(100 * 4096, 1)[0]++;
        Assert.Equal(4096, PrivateBytes(file.State));
    }

    /// <summary>A new replica of a grown drive grows when all that it has fetched is still unsaved.</summary>
    [Fact]
    public unsafe void Growing_does_not_hold_all_unsaved_pages_twice()
    {
        const int Pages = 2048;
        using var file = new LongFile(Path.Combine(_directory, "state.image"));
        file.Resize(Pages * 4096);
        using var memory = new PageMemory(Pages, file.MapImage());
        using var unsaved = new PageSet(Pages);
        for (int page = 0; page < Pages; page++)
        {
            memory.Page(page).Fill(5);
            unsaved.Add(page);
        }
        file.Resize(2 * Pages * 4096);
        nint old = (nint)memory.Start;
        int copies = Pages;
        memory.MoveTo(2 * Pages, file.MapImage(), unsaved, isCleared: page =>
        {
            // A page without a private copy shows the file's zeros.
            if (page >= Pages - 1)
            {
                copies = new Span<byte>((byte*)old, Pages * 4096).Count((byte)5) / 4096;
            }
            return false;
        });
        Assert.InRange(copies, 1, 512);
        Assert.Equal(Pages * 4096, new Span<byte>(memory.Start, 2 * Pages * 4096).Count((byte)5));
    }

    /// <summary>A replica serves others between the steps, however much was saved.</summary>
    [Fact]
    public void Memory_is_released_incrementally()
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        file.State.Modify(0, (int)SizeBytes).Fill(5);
        file.State.TakeCheckpoint(new SeqNum(1));
        file.BeginSave(new SeqNum(1));
        file.RunSave();
        Assert.False(file.TryEndSave(64));
        Assert.Equal(SizeBytes - (64 * 4096), PrivateBytes(file.State));
        Assert.False(file.TryEndSave(128));
        Assert.Equal(SizeBytes - (3 * 64 * 4096), PrivateBytes(file.State));
        // Both of what was given back and of what was not.
        file.State.Modify(10 * 4096, 1)[0] = 6;
        file.State.Modify(290 * 4096, 1)[0] = 6;
        file.EndSave();
        Assert.Equal((2 * 4096, 2 * 4096), (PrivateBytes(file.State), file.UnsavedBytes));
        Assert.Equal(2, StateFileTests.Memory(file.State).Count(b => b == 6));
        Assert.Equal(SizeBytes - 2, StateFileTests.Memory(file.State).Count(b => b == 5));
    }

    /// <summary>
    /// Also of what is plain memory while it is new; a chunk of which most was modified since stays that until the next
    /// save.
    /// </summary>
    [Theory]
    [InlineData(5, 5 * 4096)]
    [InlineData(50, 64 * 4096)]
    public void Pages_modified_during_a_save_stay_in_memory(int pages, long bytes)
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        file.State.Modify(64 * 4096, 128 * 4096).Fill(5);
        file.State.TakeCheckpoint(new SeqNum(1));
        StateFileTests.SaveStepwise(file, new SeqNum(1), () => file.State.Modify((64 + 3) * 4096, pages * 4096)
            .Fill(6));
        Assert.Equal(bytes, PrivateBytes(file.State));
        Assert.Equal(pages * 4096, file.UnsavedBytes);
        Assert.Equal(pages * 4096, StateFileTests.Memory(file.State).Count(b => b == 6));
        Assert.Equal((128 - pages) * 4096, StateFileTests.Memory(file.State).Count(b => b == 5));
        file.State.TakeCheckpoint(new SeqNum(2));
        file.Save(new SeqNum(2));
        Assert.Equal(0, PrivateBytes(file.State));
        Assert.Equal(pages * 4096, StateFileTests.Memory(file.State).Count(b => b == 6));
    }

    /// <summary>
    /// A chunk of 64 pages becomes anonymous memory when the sixteenth is modified. It must hold what was saved, what
    /// the save in progress writes, and what was modified since.
    /// </summary>
    [Fact]
    public void A_chunk_that_is_modified_much_becomes_plain_memory_with_the_same_content()
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        byte[] expected = new byte[SizeBytes];
        Write(0, 300, 1);
        file.State.TakeCheckpoint(new SeqNum(1));
        file.Save(new SeqNum(1));
        Write(66, 8, 2);
        Write(130, 8, 2);
        file.State.TakeCheckpoint(new SeqNum(2));
        file.BeginSave(new SeqNum(2));
        Write(70, 11, 3);
        Assert.Equal((15 + 8) * 4096, PrivateBytes(file.State));
        Write(100, 1, 4);
        Assert.Equal((64 + 8) * 4096, PrivateBytes(file.State));
        Assert.Equal(expected, StateFileTests.Memory(file.State));
        file.RunSave();
        Write(134, 12, 5);
        Assert.Equal(2 * 64 * 4096, PrivateBytes(file.State));
        Assert.Equal(expected, StateFileTests.Memory(file.State));
        file.EndSave();
        Assert.Equal(expected, StateFileTests.Memory(file.State));
        file.State.TakeCheckpoint(new SeqNum(3));
        file.Save(new SeqNum(3));
        Assert.Equal(expected, StateFileTests.Memory(file.State));
        Assert.Equal(0, PrivateBytes(file.State));

        void Write(int first, int count, byte value)
        {
            for (int page = first; page < first + count; page++)
            {
                file.State.Modify(page * 4096, 4096).Fill(value);
                expected.AsSpan(page * 4096, 4096).Fill(value);
            }
        }
    }

    /// <summary>
    /// What a save brought is mapped: not the pages of zeros, for which the system would need memory, nor pages here
    /// and there. The runs begin and end at multiples of 16 pages, as the system maps what it has of 64 KB at once.
    /// </summary>
    [Fact]
    public void Saved_pages_are_mapped_at_once()
    {
        using var disk = new FaultyDisk(_directory);
        using StateFile file = StateFile.Open(disk, SizeBytes);
        file.State.Modify(0, 48 * 4096).Fill(1);
        file.State.Modify(70 * 4096, 4096).Fill(2);
        file.State.Modify(144 * 4096, 32 * 4096).Fill(3);
        file.State.TakeCheckpoint(new SeqNum(1));
        file.Save(new SeqNum(1));
        Assert.Equal((80 * 4096, 0), (MappedBytes(file.State, "Rss:"), PrivateBytes(file.State)));
        file.State.Modify(16 * 4096, 16 * 4096).Clear();
        file.State.TakeCheckpoint(new SeqNum(2));
        file.Save(new SeqNum(2));
        Assert.Equal((64 * 4096, 0), (MappedBytes(file.State, "Rss:"), PrivateBytes(file.State)));
    }

    /// <summary>Bytes of the state's memory that are this process's alone.</summary>
    private static long PrivateBytes(PagedState state) => MappedBytes(state, "Anonymous:");

    /// <param name="kind">As the system names it.</param>
    private static unsafe long MappedBytes(PagedState state, string kind)
    {
        long bytes = 0;
        fixed (byte* start = state.Read(0, 1))
        {
            bool ours = false;
            foreach (string line in File.ReadLines("/proc/self/smaps"))
            {
                string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
                string[] range = words[0].Split('-');
                if (range.Length == 2)
                {
                    long at = long.Parse(range[0], NumberStyles.HexNumber, CultureInfo.InvariantCulture);
                    ours = at >= (long)start && at < (long)start + state.SizeBytes;
                }
                else if (ours && words[0] == kind)
                {
                    bytes += long.Parse(words[1], CultureInfo.InvariantCulture) * 1024;
                }
            }
        }
        return bytes;
    }
}
