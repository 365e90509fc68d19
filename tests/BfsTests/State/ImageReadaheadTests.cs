using BfsCore.State;

namespace BfsTests.State;

/// <summary>Uncached pages of the image are not faulted in one by one.</summary>
public sealed class ImageReadaheadTests
{
    private const int Window = ImageReadahead.WindowPages;
    private const int ResultPageCount = 15;

    private readonly List<long> _prefetched = [];
    private readonly ImageReadahead _readahead;

    public ImageReadaheadTests() => _readahead = new ImageReadahead(page => _prefetched.Add(page / Window));

    [Fact]
    public void Two_readers_of_every_third_result_find_each_window_prefetched_once()
    {
        const int Second = 1000 * Window;
        for (long page = 0; page < 20 * Window; page += 3 * ResultPageCount)
        {
            Assert.True(page < Window || _prefetched.Contains(page / Window));
            ReadResult(page);
            ReadResult(Second + page);
        }
        Assert.Equal([.. Enumerable.Range(0, 22), .. Enumerable.Range(1000, 22)], _prefetched.Order().ToArray());
    }

    [Fact]
    public void Random_results_prefetch_almost_nothing()
    {
        Random random = new(1);
        for (int i = 0; i < 10_000; i++)
        {
            ReadResult(random.Next(10_000 * Window));
        }
        Assert.InRange(_prefetched.Count, 0, 30);
    }

    private void ReadResult(long first)
    {
        for (int i = 0; i < ResultPageCount; i++)
        {
            _readahead.OnRead(first + i);
        }
    }
}
