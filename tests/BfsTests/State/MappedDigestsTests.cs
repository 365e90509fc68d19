using BfsCore.State;
using BfsCore.Storage;

namespace BfsTests.State;

public sealed class MappedDigestsTests
{
    /// <summary>With an odd number of families, the last shares its memory page with interior nodes.</summary>
    [Fact]
    public unsafe void Releasing_the_saved_digests_keeps_the_interior_nodes_that_have_changed_since()
    {
        var layout = new TreeLayout((1_024 * 128) + 64);
        using var directory = new TempDirectory();
        using var file = new LongFile(Path.Combine(directory.Path, "state.digests"));
        file.Resize(layout.SizeBytes);
        using StoredDigests digests = file.MapDigests();
        using PageSet saved = new(layout.Pages), modified = new(layout.Pages);
        for (long page = 0; page < layout.Pages; page += 128)
        {
            saved.Add(page);
        }
        modified.Add(0);
        long released = layout.OffsetOf(layout.PageLevel, 128), interior = layout.OffsetOf(layout.PageLevel - 1, 0);
        digests.Memory[released] = digests.Memory[interior] = 1;

        Assert.NotEmpty(digests.RemapToFile(saved, modified, layout.Pages).ToList());
        Assert.Equal((0, 1), (digests.Memory[released], digests.Memory[interior]));
    }

    [Fact]
    public unsafe void Interior_nodes_are_released_unless_a_page_below_them_is_dirty()
    {
        const long PagesBelowCopy = 128 * TreeLayout.Fanout;
        var layout = new TreeLayout(1_024 * PagesBelowCopy);
        using var directory = new TempDirectory();
        using var file = new LongFile(Path.Combine(directory.Path, "state.digests"));
        file.Resize(layout.SizeBytes);
        using StoredDigests digests = file.MapDigests();
        using PageSet saved = new(layout.Pages), modified = new(layout.Pages);
        for (long page = 0; page < layout.Pages; page += PagesBelowCopy)
        {
            saved.Add(page);
        }
        modified.Add((2 * PagesBelowCopy) - 1);
        long[] offsets = [.. Enumerable.Range(0, 3).Select(copy => layout.OffsetOf(layout.PageLevel - 1, copy * 128))];
        Array.ForEach(offsets, offset => digests.Memory[offset] = 1);

        _ = digests.RemapToFile(saved, modified, layout.Pages).ToList();
        Assert.Equal([0, 1, 0], offsets.Select(offset => (int)digests.Memory[offset]));
    }
}
