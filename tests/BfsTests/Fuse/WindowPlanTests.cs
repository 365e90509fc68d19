using BfsClient.Mount.Vfs;
using BfsDrive.Chunks;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>Which windows "bfs rewrite" stores again, when the layout has two data fragments. Sizes are KiB.</summary>
public sealed class WindowPlanTests
{
    [Theory]
    [InlineData(0, 1024, 1024, 1024)]
    [InlineData(0, 508, 508, 0)]
    [InlineData(1024, 64, 64, 64)]
    [InlineData(1024, 60, 60, 0)]
    [InlineData(1024, 512, 1024, 0)]
    [InlineData(1024, 516, 1024, 1024)]
    public void Pages_become_a_chunk_unless_they_are_few_or_scattered(int start, int data, int end, int stored) =>
        Assert.Equal(stored << 10, new WindowPlan((ulong)start << 10, 1 << 20, default, 2)
            .BytesToStore(data << 10, end << 10));

    [Theory]
    [InlineData(2, 0, 600, 600, 600, 0)]
    [InlineData(1, 0, 600, 600, 600, 600)]
    [InlineData(2, 4, 600, 600, 600, 600)]
    [InlineData(2, 0, 600, 700, 700, 700)]
    [InlineData(2, 0, 100, 104, 1024, 0)]
    [InlineData(1, 0, 100, 104, 1024, 100)]
    [InlineData(1, 0, 4, 4, 4, 4)]
    public void A_chunk_is_replaced_for_its_layout_its_masks_or_the_pages_after_it(int fragments, uint masked,
        int bytes, int data, int end, int stored)
    {
        ChunkWindow present = new(new ChunkId(1, fragments, bytes << 10, default), bytes << 10, masked);
        Assert.Equal(stored << 10, new WindowPlan(0, 1 << 20, present, 2).BytesToStore(data << 10, end << 10));
    }
}
