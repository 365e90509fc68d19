using System.Runtime.InteropServices;
using BfsCore.Model;

namespace BfsCore.State;

/// <summary>
/// The part of the replicated state that belongs to a service: a fixed number of bytes, initially zero. The only way to
/// a writable span is <see cref="Modify(long, int)"/>, which first records the pages for copy-on-write (§5.3, §6.2), so
/// no write can bypass the checkpoints. Spans are valid for one execution only.
/// </summary>
public sealed class StateRegion
{
    private readonly PagedState _pages;
    private readonly long _start;

    internal StateRegion(PagedState pages, long start, long sizeBytes)
    {
        _pages = pages;
        _start = start;
        SizeBytes = FoundingBytes = sizeBytes;
    }

    public long SizeBytes { get; }

    /// <summary>Its size before it was first enlarged.</summary>
    internal long FoundingBytes { get; init; }

    /// <summary>Its first bytes, for a service that wraps another.</summary>
    internal StateRegion Prefix(long sizeBytes) => new(_pages, _start, sizeBytes);

    /// <summary>All but its first bytes, for a service that wraps another and may be enlarged.</summary>
    internal StateRegion Suffix(long offset) =>
        new(_pages, _start + offset, SizeBytes - offset) { FoundingBytes = FoundingBytes - offset };

    /// <summary>The bytes from <paramref name="offset"/>; asserts that they lie inside the region.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ReadOnlySpan<byte> Read(long offset, int length)
    {
        BfsAssert.That(offset >= 0 && length >= 0 && offset <= SizeBytes - length);
        return _pages.Read(_start + offset, length);
    }

    /// <summary>
    /// The bytes from <paramref name="offset"/>, to be changed: their pages are recorded first. Asserts that they lie
    /// inside the region and that the execution is not read-only.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public Span<byte> Modify(long offset, int length)
    {
        BfsAssert.That(offset >= 0 && length >= 0 && offset <= SizeBytes - length);
        return _pages.Modify(_start + offset, length);
    }

    /// <summary>
    /// Overwrites the page at <paramref name="offset"/> with 4096 bytes, like a copy into <see cref="Modify(long,
    /// int)"/>. If the content is a block of the current operation, counted from its end, the page reuses that block's
    /// digest and is not hashed at the next checkpoint (§5.3.1).
    /// </summary>
    public void SetPage(long offset, ReadOnlySpan<byte> content)
    {
        BfsAssert.That(offset >= 0 && offset <= SizeBytes - PagedState.PageBytes);
        _pages.SetPage(_start + offset, content);
    }

    /// <summary>
    /// Zeroes the page at <paramref name="offset"/>. It then takes no space on the replicas' disks, and is not hashed.
    /// </summary>
    public void ClearPage(long offset)
    {
        BfsAssert.That(offset >= 0 && offset <= SizeBytes - PagedState.PageBytes);
        _pages.ClearPage(_start + offset);
    }

    /// <summary>
    /// The digest of the page at <paramref name="offset"/>, without reading the page. Whether it is known differs
    /// between replicas, so it may only serve as a shortcut.
    /// </summary>
    internal bool TryGetDigest(long offset, out Digest digest)
    {
        BfsAssert.That(offset >= 0 && offset <= SizeBytes - PagedState.PageBytes);
        (long page, long within) = Math.DivRem(_start + offset, PagedState.PageBytes);
        BfsAssert.That(within == 0);
        return _pages.TryGetDigest(page, out digest);
    }

    /// <summary>Within <see cref="IService.Preload"/>: the page at this offset is likely to be needed.</summary>
    internal void Preload(long offset)
    {
        BfsAssert.That(offset >= 0 && offset < SizeBytes);
        _pages.Loader?.Want((_start + offset) / PagedState.PageBytes, withContent: true);
    }

    /// <summary>A structure inside the region, to read.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ref readonly T Get<T>(long offset) where T : unmanaged =>
        ref MemoryMarshal.AsRef<T>(Read(offset, Unsafe.SizeOf<T>()));

    /// <summary>A structure inside the region, to change: its pages are recorded first.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ref T Modify<T>(long offset) where T : unmanaged =>
        ref MemoryMarshal.AsRef<T>(Modify(offset, Unsafe.SizeOf<T>()));
}
