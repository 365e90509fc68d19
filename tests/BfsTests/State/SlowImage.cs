using BfsCore.Platform;
using BfsCore.State;

namespace BfsTests.State;

/// <summary>
/// A state on a disk that a test controls: pages leave the page cache when it says so, and background loads end when it
/// lets them. The memory serves as the file too.
/// </summary>
internal sealed unsafe class SlowImage : IPageMemory, IPageReaders
{
    private const int PageBytes = PagedState.PageBytes;

    private readonly SparseMemory _memory;
    private readonly HashSet<long> _evicted = [];
    private readonly byte[] _buffer = new byte[PageLoad.BufferBytes];
    private bool _isInBackground;

    public SlowImage(long pages, IDigestMemory? digests = null)
    {
        _memory = new SparseMemory(pages * PageBytes);
        State = new PagedState(new TreeLayout(pages), default, this, digests);
        State.UseReaders(this);
    }

    public PagedState State { get; }

    public byte* Memory => _memory.Start;

    public Queue<(PageLoad Load, Action<PageLoad> Ended)> Queued { get; } = new();

    public HashSet<long> BadSectors { get; } = [];

    /// <summary>The pages that the replica's own thread has read from the disk.</summary>
    public int PagesWaitedFor { get; private set; }

    /// <summary>The system calls made so far.</summary>
    public int Calls { get; private set; }

    public void Save()
    {
        State.BeginSave(State.LastCheckpoint);
        State.EndSave(saved: true);
    }

    /// <summary>Empties the page cache from a page on, and lets a period pass.</summary>
    public void EvictFrom(long firstPage)
    {
        for (long page = firstPage; page < State.PageCount; page++)
        {
            _evicted.Add(page);
        }
        for (int second = 0; second < 16; second++)
        {
            State.Loader!.OnSecond();
        }
    }

    public void Flip(long page) => Memory[page * PageBytes] ^= 0x80;

    /// <summary>Runs the loads that are queued now.</summary>
    /// <param name="meanwhile">Happens between each read and the use of its result.</param>
    public void EndLoads(Action? meanwhile = null)
    {
        for (int left = Queued.Count; left > 0; left--)
        {
            (PageLoad load, Action<PageLoad> ended) = Queued.Dequeue();
            _isInBackground = true;
            load.Run(_buffer);
            _isInBackground = false;
            meanwhile?.Invoke();
            ended(load);
        }
    }

    public void Start(PageLoad load, Action<PageLoad> ended) => Queued.Enqueue((load, ended));

    public ulong FindResident(long firstPage, int count)
    {
        Calls++;
        return Enumerable.Range(0, count).Where(i => !_evicted.Contains(firstPage + i))
            .Aggregate(0UL, (pages, i) => pages | (1UL << i));
    }

    public bool TryRead(long firstPage, Span<byte> content)
    {
        Calls++;
        for (long page = firstPage; page < firstPage + (content.Length / PageBytes); page++)
        {
            bool isBad = BadSectors.Contains(page);
            if ((isBad || _evicted.Remove(page)) && !_isInBackground)
            {
                PagesWaitedFor++;
            }
            if (isBad)
            {
                return false;
            }
        }
        new Span<byte>(Memory + (firstPage * PageBytes), content.Length).CopyTo(content);
        return true;
    }

    public void ReplaceUnreadable(long page) => new Span<byte>(Memory + (page * PageBytes), PageBytes).Clear();

    public bool ShowsFile(long page) => true;

    public void BeforeModifying(long page, PageSet modified, PageSet saving)
    {
    }

    public void Dispose() => _memory.Dispose();
}
