namespace BfsCore.State;

/// <summary>
/// Detects sequential reads of the image, whose mapping has the kernel's readahead turned off. It counts the reads in
/// each window of pages, so they may come out of order, from several readers, and with the gaps that other replicas
/// serve.
/// </summary>
/// <param name="prefetch">Starts to read the window that begins at this page.</param>
internal sealed class ImageReadahead(Action<long> prefetch)
{
    /// <summary>1 MiB.</summary>
    public const int WindowPages = 256;

    /// <summary>More than two results have, and less than a replica's share of a window.</summary>
    private const int MinReads = 32;

    private const int WindowsAhead = 2;

    /// <summary>A direct-mapped cache of the recent windows.</summary>
    private readonly Window[] _recent = new Window[61];

    private record struct Window(long Index, int Reads = 0, bool IsPrefetched = false);

    public void OnRead(long page)
    {
        long index = page / WindowPages;
        ref Window window = ref Find(index);
        if (window.Reads == MinReads || ++window.Reads < MinReads)
        {
            return;
        }
        for (long next = index; next <= index + WindowsAhead; next++)
        {
            ref Window wanted = ref Find(next);
            if (!wanted.IsPrefetched)
            {
                wanted.IsPrefetched = true;
                prefetch(next * WindowPages);
            }
        }
    }

    private ref Window Find(long index)
    {
        ref Window window = ref _recent[index % _recent.Length];
        if (window.Index != index)
        {
            window = new Window(index);
        }
        return ref window;
    }
}
