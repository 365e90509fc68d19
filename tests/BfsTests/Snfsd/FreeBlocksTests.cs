using BfsCore;
using BfsCore.State;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>The allocator uses every free block eventually, and recently freed ones first.</summary>
public sealed class FreeBlocksTests : IDisposable
{
    private const long SizeBytes = 512L << 20;
    private readonly PagedState _state = new(SizeBytes);
    private readonly Volume _volume;

    public FreeBlocksTests()
    {
        var service = new DriveService(new ClusterConfig { Replicas = [], Clients = [] });
        service.Open(_state.Window(0, SizeBytes));
        _volume = service.Volume;
    }

    public void Dispose() => _state.Dispose();

    [Fact]
    public void Files_that_come_and_go_take_the_same_blocks()
    {
        uint[] kept = Take(10_000);
        uint highest = 0;
        for (int i = 0; i < 1000; i++)
        {
            uint[] file = Take(5);
            highest = Math.Max(highest, file.Max());
            Array.ForEach(file, block => _volume.FreeBlock(block));
        }
        Assert.Equal(kept.Max() + 5, highest);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Each_free_block_is_taken_once_wherever_others_were_freed(int seed)
    {
        var random = new Random(seed);
        HashSet<uint> used = [.. Take((int)_volume.Super.BlocksFree - 1000)];
        for (int round = 0; round < 20; round++)
        {
            // Here and there, and many in one place.
            uint start = (uint)random.Next(1, (int)_volume.Super.BlockCount - 500);
            uint[] freed = [.. used.Where(b => b >= start && b < start + 500 || random.Next(1000) == 0)];
            foreach (uint block in freed)
            {
                used.Remove(block);
                _volume.FreeBlock(block);
            }
            foreach (uint block in Take(random.Next((int)_volume.Super.BlocksFree)))
            {
                Assert.True(used.Add(block));
            }
        }
        Assert.All(Take((int)_volume.Super.BlocksFree), block => Assert.True(used.Add(block)));
        Assert.Equal(0u, _volume.Super.BlocksFree);
        Assert.Equal((int)_volume.Super.BlockCount, used.Count);
    }

    private uint[] Take(int count) => [.. Enumerable.Range(0, count).Select(_ => _volume.AllocateBlock())];
}
