using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// Lets a service put whole pages of its region into a read-only result by reference. Their digests come from the
/// partition tree, so a page is read only by the replica that sends the result, or if it must be hashed; all other
/// replicas reply with the digest of a long result (§5.1.1). Copying instead is always correct. A reference saves work
/// only if the page is aligned with a block of <see cref="ContentDigest"/>, counted from the result's end.
/// </summary>
/// <remarks>
/// The tree holds the digest of what a page should contain. If the sending replica's memory is damaged, the content
/// does not match the digest; the client detects that and asks another replica.
/// </remarks>
public sealed class ResultPages
{
    private const int MaxReferences = Limits.MaxResultBytes / PagedState.PageBytes;
    private const long Zeros = -1;

    private readonly PagedState _pages;
    private readonly long _firstPage;
    private readonly (int ResultOffset, long Page)[] _references = new (int, long)[MaxReferences];
    private int _count;

    /// <param name="pages">All replicated memory.</param>
    /// <param name="startBytes">Where in it the service's region starts; a page's start.</param>
    internal ResultPages(PagedState pages, long startBytes)
    {
        BfsAssert.That(startBytes % PagedState.PageBytes == 0);
        _pages = pages;
        _firstPage = startBytes / PagedState.PageBytes;
    }

    internal long BlocksKnown { get; private set; }

    internal long BlocksHashed { get; private set; }

    /// <summary>
    /// The 4096 bytes of the result from <paramref name="resultOffset"/> are the page of the region at
    /// <paramref name="regionOffset"/>; the service does not write them. Asserts that the page is aligned and exists,
    /// that calls come in ascending order, and that the result is not too long.
    /// </summary>
    public void Place(int resultOffset, long regionOffset)
    {
        long page = _firstPage + (regionOffset / PagedState.PageBytes);
        BfsAssert.That(regionOffset >= 0 && regionOffset % PagedState.PageBytes == 0 && page < _pages.PageCount);
        Add(resultOffset, page);
    }

    /// <summary>
    /// The 4096 bytes of the result from <paramref name="resultOffset"/> are zeros; otherwise as <see cref="Place"/>.
    /// </summary>
    public void PlaceZeros(int resultOffset) => Add(resultOffset, Zeros);

    private void Add(int resultOffset, long page)
    {
        int free = _count == 0 ? 0 : _references[_count - 1].ResultOffset + PagedState.PageBytes;
        BfsAssert.That(resultOffset >= free && resultOffset <= Limits.MaxResultBytes - PagedState.PageBytes);
        _references[_count++] = (resultOffset, page);
    }

    internal void Clear() => _count = 0;

    /// <summary>Has the cold pages and digests loaded that <see cref="Complete"/> needs, all at once.</summary>
    /// <returns>False if the read is to be set aside until they have arrived.</returns>
    internal bool TryLoad(int resultBytes, bool whole)
    {
        if (_pages.Loader is not { } loader)
        {
            return true;
        }
        foreach ((int resultOffset, long page) in _references.AsSpan(0, _count))
        {
            if (page != Zeros)
            {
                bool isBlock = (resultBytes - resultOffset) % ContentDigest.BlockBytes == 0;
                loader.Want(page, withContent: whole || !isBlock);
            }
        }
        return loader.HasWanted();
    }

    /// <summary>Copies the referenced pages into the result, as far as they are needed.</summary>
    /// <param name="whole">
    /// Copy all, because the result is sent; otherwise only those whose digests are unknown.
    /// </param>
    /// <returns>The result's <see cref="ContentDigest"/>.</returns>
    internal Digest Complete(Span<byte> result, bool whole)
    {
        Span<Digest> blocks = stackalloc Digest[ContentDigest.BlocksIn(result.Length)];
        Span<long> unknown = stackalloc long[blocks.Length];
        int headBytes = ContentDigest.HeadOf(result).Length;
        int hashed = 0;
        int reference = 0;
        for (int i = 0; i < blocks.Length; i++)
        {
            int at = headBytes + (i * ContentDigest.BlockBytes);
            for (; reference < _count && _references[reference].ResultOffset < at; reference++)
            {
                Write(result, _references[reference]);
            }
            bool isPage = reference < _count && _references[reference].ResultOffset == at;
            bool known = isPage && TryFind(_references[reference].Page, out blocks[i]);
            if (isPage && (whole || !known))
            {
                Write(result, _references[reference]);
            }
            reference += isPage ? 1 : 0;
            if (!known)
            {
                unknown[hashed++] = i;
            }
        }
        for (; reference < _count; reference++)
        {
            Write(result, _references[reference]);
        }
        BlocksKnown += blocks.Length - hashed;
        BlocksHashed += hashed;
        HashBlocks(result[headBytes..], unknown[..hashed], blocks);
        return ContentDigest.Combine(result[..headBytes], blocks);
    }

    private void Write(Span<byte> result, (int ResultOffset, long Page) reference)
    {
        if (reference.ResultOffset >= result.Length)
        {
            // The result was truncated after the page was placed.
            return;
        }
        Span<byte> place = result[reference.ResultOffset..];
        place = place[..Math.Min(place.Length, PagedState.PageBytes)];
        if (reference.Page == Zeros)
        {
            place.Clear();
        }
        else
        {
            _pages.BeforeReading(reference.Page);
            _pages.Read(reference.Page * PagedState.PageBytes, place.Length).CopyTo(place);
        }
    }

    private static void HashBlocks(ReadOnlySpan<byte> content, ReadOnlySpan<long> unknown, Span<Digest> blocks)
    {
        Span<Digest> digests = stackalloc Digest[unknown.Length];
        PageDigests.Of(in MemoryMarshal.GetReference(content), unknown, digests);
        for (int i = 0; i < unknown.Length; i++)
        {
            blocks[(int)unknown[i]] = digests[i];
        }
    }

    private bool TryFind(long page, out Digest digest)
    {
        digest = default;
        return page == Zeros || _pages.TryGetDigest(page, out digest);
    }
}
