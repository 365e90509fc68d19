using BfsCore.State;
using BfsCore.Storage;

namespace BfsTests.State;

/// <summary>Page tables and mappings do not grow with the image.</summary>
public sealed class UsedChunksTests
{
    private const int ChunkPages = MappedImage.UsualChunkPages, PageBytes = PagedState.PageBytes;

    [Fact]
    public unsafe void Chunks_beyond_the_limit_are_mapped_again_unless_they_have_unsaved_pages()
    {
        const int Chunks = 64, Limit = 8, ChunkBytes = ChunkPages * PageBytes;
        using var directory = new TempDirectory();
        using var file = new LongFile(Path.Combine(directory.Path, "state.image"));
        file.Resize(Chunks * ChunkBytes);
        using var image = new MappedImage(file, file.Length, ChunkPages, maxMappedBytes: Limit * ChunkBytes);
        image.ExpectRandomAccess();
        using PageSet modified = new(Chunks * ChunkPages), saving = new(Chunks * ChunkPages);
        modified.Add(3 * ChunkPages);
        saving.Add((6 * ChunkPages) - 1);

        // A private copy shows whether its chunk still has its first mapping.
        for (int chunk = 0; chunk < Chunks; chunk++)
        {
            image.BeforeUsing(chunk * ChunkPages, modified, saving);
            image.Memory[chunk * ChunkBytes] = 1;
        }
        int[] kept = [.. Enumerable.Range(0, Chunks).Where(chunk => image.Memory[chunk * ChunkBytes] == 1)];
        Assert.Equal(Limit, kept.Length);
        Assert.Equal([3, 5], kept[..2]);
    }

    [Fact]
    public void Too_many_isolated_mappings_are_replaced_together_with_the_gaps_between_them()
    {
        using var used = new UsedChunks(chunks: 1 << 20, maxUsed: 1 << 20);
        for (int i = 1; i <= UsedChunks.MaxIsolated + 2; i++)
        {
            used.NoteIsolated(10 * i);
        }
        List<(long, long)> remapped = [];
        Assert.True(used.NoteUsed(10));
        used.Sweep((first, end) =>
        {
            remapped.Add((first, end));
            return true;
        });
        Assert.Equal([(0, 11), (11, 21)], remapped);
    }
}
