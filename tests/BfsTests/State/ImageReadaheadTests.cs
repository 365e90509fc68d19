using BfsCore.Hosting.Storage;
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

    [Fact]
    public void Only_the_replica_that_sends_a_result_announces_its_pages()
    {
        using HintedMemory memory = new();
        using PagedState state = new(new TreeLayout(HintedMemory.Pages), default, memory, digests: null);
        ResultPages result = new(state, 0);
        result.Place(0, 7 * PagedState.PageBytes);

        _ = result.Complete(new byte[PagedState.PageBytes], whole: false);
        Assert.Empty(memory.Hints);
        _ = result.Complete(new byte[PagedState.PageBytes], whole: true);
        _ = state.FirstDamaged([9]);
        Assert.Equal([7, 9], memory.Hints);
    }

    private void ReadResult(long first)
    {
        for (int i = 0; i < ResultPageCount; i++)
        {
            _readahead.OnRead(first + i);
        }
    }

    private sealed unsafe class HintedMemory : IPageMemory
    {
        public const int Pages = 64;

        private readonly SparseMemory _memory = new(Pages * PagedState.PageBytes);

        public List<long> Hints { get; } = [];

        public byte* Memory => _memory.Start;

        public void BeforeReading(long page) => Hints.Add(page);

        public bool TryRead(long firstPage, Span<byte> content)
        {
            content.Clear();
            return true;
        }

        public void BeforeModifying(long page, PageSet modified, PageSet saving) => throw new NotSupportedException();
        public bool ShowsFile(long page) => true;
        public void ReplaceUnreadable(long page) => throw new NotSupportedException();
        public void Dispose() => _memory.Dispose();
    }
}
