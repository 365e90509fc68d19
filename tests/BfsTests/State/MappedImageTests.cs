using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsTests.State;

/// <summary>New pages are plain memory until they are saved, up to a bound.</summary>
public sealed class MappedImageTests : IDisposable
{
    private const int ChunkPages = 64;
    private const int Chunks = 1030;

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-image-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private static MappedImage MapHole(StateDisk disk, long pages)
    {
        disk.Resize(StatePart.Image, pages * PagedState.PageBytes);
        var image = new MappedImage((LongFile)disk.FileOf(StatePart.Image), disk.Length(StatePart.Image), ChunkPages);
        image.ExpectHoleFrom(0);
        return image;
    }

    /// <summary>
    /// More chunks than may be plain memory are begun, those are saved, and the work goes on in all of them.
    /// </summary>
    [Fact]
    public unsafe void Pages_beyond_the_bound_keep_their_content_when_there_is_room_again()
    {
        const long Pages = Chunks * ChunkPages;
        using var disk = new StateDisk(SystemStorage.Instance, _directory);
        using MappedImage image = MapHole(disk, Pages);
        using var modified = new PageSet(Pages);
        using var saved = new PageSet(Pages);
        for (int chunk = 0; chunk < Chunks; chunk++)
        {
            Write(chunk * ChunkPages, 7);
        }
        // As if a save had ended after which all of that was modified again.
        Assert.NotEmpty(image.RemapToFile(saved, modified, _ => false).ToList());
        for (int chunk = 0; chunk < Chunks; chunk++)
        {
            Write((chunk * ChunkPages) + 1, 8);
        }
        Assert.All(Enumerable.Range(0, Chunks), chunk =>
            Assert.Equal((7, 8), (At(chunk * ChunkPages), At((chunk * ChunkPages) + 1))));

        void Write(long page, byte value)
        {
            image.BeforeModifying(page, modified, saved);
            image.Memory[page * PagedState.PageBytes] = value;
            modified.Add(page);
        }

        byte At(long page) => image.Memory[page * PagedState.PageBytes];
    }

    [Fact]
    public void Scattered_writes_take_fresh_memory_only_when_an_eighth_of_the_chunk_has_changed()
    {
        const int Pages = MappedImage.UsualChunkPages;
        using var disk = new StateDisk(SystemStorage.Instance, _directory);
        disk.Resize(StatePart.Image, Pages * PagedState.PageBytes);
        using IImageMemory image = disk.MapImage();
        using PageSet modified = new(Pages), saving = new(Pages);
        for (int page = 0; page < Pages; page += 8)
        {
            Assert.True(image.ShowsFile(1));
            image.BeforeModifying(page, modified, saving);
            modified.Add(page);
        }
        Assert.False(image.ShowsFile(1));
    }

    /// <summary>The memory of chunks that were saved serves for others, in which nothing of them may be seen.</summary>
    [Fact]
    public unsafe void Memory_that_was_saved_holds_no_old_data_when_it_is_reused()
    {
        const long Pages = 40 * ChunkPages;
        using var disk = new StateDisk(SystemStorage.Instance, _directory);
        using MappedImage image = MapHole(disk, Pages);
        using var modified = new PageSet(Pages);
        using var saved = new PageSet(Pages);
        using var nothing = new PageSet(Pages);
        for (int round = 0; round < 4; round++)
        {
            for (long page = round * 10 * ChunkPages; page < (round + 1) * 10 * ChunkPages; page++)
            {
                image.BeforeModifying(page, modified, nothing);
                var content = new Span<byte>(image.Memory + (page * PagedState.PageBytes), PagedState.PageBytes);
                Assert.False(content.ContainsAnyExcept((byte)0));
                content.Fill((byte)(page % 251));
                modified.Add(page);
                disk.Write(StatePart.Image, page * PagedState.PageBytes, content);
            }
            saved.AddAll(modified);
            modified.Clear();
            Assert.NotEmpty(image.RemapToFile(saved, modified, _ => false).ToList());
            for (long page = 0; page < (round + 1) * 10 * ChunkPages; page++)
            {
                Assert.Equal(-1, new Span<byte>(image.Memory + (page * PagedState.PageBytes), PagedState.PageBytes)
                    .IndexOfAnyExcept((byte)(page % 251)));
            }
        }
    }
}
