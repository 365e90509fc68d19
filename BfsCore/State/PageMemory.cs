using BfsCore.Platform;

namespace BfsCore.State;

/// <summary>The raw pages of a state, anonymous or mapped from an image on disk, and which are damaged.</summary>
internal sealed unsafe class PageMemory : IDisposable
{
    public const int PageBytes = 4096;
    public const int PageBits = 12;

    /// <summary>A move releases the old memory in steps of this size: a fetched state may fill all there is.</summary>
    private const int ReleasedPages = 512;

    private static readonly byte[] ZeroPage = new byte[PageBytes];

    private SparseMemory? _anonymous;
    private readonly SortedSet<long> _damaged = [];

    /// <param name="image">Null for anonymous memory.</param>
    public PageMemory(long pages, IPageMemory? image) => Attach(pages, image);

    public static ReadOnlySpan<byte> Zeros => ZeroPage;

    public byte* Start { get; private set; }

    public long PageCount { get; private set; }

    public IPageMemory? Image { get; private set; }

    /// <summary>Pages known not to match their digests, ascending. A copy: reading one may find more.</summary>
    public IReadOnlyCollection<long> Damaged => [.. _damaged];

    public bool IsDamaged => _damaged.Count > 0;

    public Span<byte> Page(long page) => new(Start + (page << PageBits), PageBytes);

    public bool HasDamageIn(long firstPage, long count) =>
        IsDamaged && count != 0 && _damaged.GetViewBetween(firstPage, firstPage + count - 1).Count != 0;

    public void MarkDamaged(long page) => _damaged.Add(page);

    public void MarkRepaired(long page) => _damaged.Remove(page);

    /// <summary>The digests now describe what the damaged pages hold.</summary>
    public void ClearDamage() => _damaged.Clear();

    /// <summary>Reads a page from the image. An unreadable page becomes zeros, also in memory.</summary>
    /// <returns>False if it was unreadable.</returns>
    public bool ReadOrZero(long page, Span<byte> content)
    {
        if (Image!.TryRead(page, content))
        {
            return true;
        }
        content.Clear();
        Image.ReplaceUnreadable(page);
        return false;
    }

    /// <summary>Continues in larger memory, with the same content.</summary>
    /// <param name="image">A new mapping of the same image; null for anonymous memory.</param>
    /// <param name="unsaved">The pages that may differ from the image.</param>
    /// <param name="isCleared">Whether a page is cleared lazily, so that its memory has no meaning.</param>
    public void MoveTo(long pages, IPageMemory? image, PageSet unsaved, Func<long, bool> isCleared)
    {
        using SparseMemory? oldMemory = _anonymous;
        using IPageMemory? oldImage = Image;
        byte* old = Start;
        Attach(pages, image);
        using var copied = new PageSet(pages);
        Span<byte> probe = stackalloc byte[PageBytes];
        for (long page = unsaved.Next(0), released = 0; page >= 0; page = unsaved.Next(page + 1))
        {
            long done = page - (page % ReleasedPages);
            if (done > released)
            {
                oldImage?.Release(released, done - released);
                released = done;
            }
            if (!isCleared(page))
            {
                image?.BeforeModifying(page, copied, copied);
            }
            if (image is not null && image.ShowsFile(page) && !oldImage!.ShowsFile(page))
            {
                // The old mapping may have covered a bad sector.
                ReadOrZero(page, probe);
            }
            if (!isCleared(page))
            {
                new ReadOnlySpan<byte>(old + (page << PageBits), PageBytes).CopyTo(Page(page));
                copied.Add(page);
            }
        }
    }

    public void Dispose()
    {
        _anonymous?.Dispose();
        Image?.Dispose();
    }

    private void Attach(long pages, IPageMemory? image)
    {
        _anonymous = image is null ? new SparseMemory(pages * PageBytes) : null;
        Start = image is null ? _anonymous!.Start : image.Memory;
        (PageCount, Image) = (pages, image);
    }
}
