using System.Runtime.InteropServices;

namespace BfsCore.State;

/// <summary>
/// The blocks of the current operation, whose digests were computed when it arrived (<see cref="ContentDigest"/>). A
/// page that is overwritten with one need not be hashed at the next checkpoint.
/// </summary>
internal sealed class OperationBlocks
{
    public const long NoPage = -1;

    private byte[] _memory = [];
    private int _start;
    private Digest[] _digests = [];
    private long[] _pages = [];
    private int _count;

    /// <summary>
    /// Told of an executed request, and for each block the vacant page of the image that it was copied to, or
    /// <see cref="NoPage"/>.
    /// </summary>
    public Action<Digest, ReadOnlySpan<long>>? Executed { get; set; }

    /// <param name="memory">Holds the blocks, contiguously.</param>
    /// <param name="end">Where the last one ends.</param>
    /// <param name="digests">The blocks' digests; the first <paramref name="count"/> are valid.</param>
    public void Set(byte[] memory, int end, Digest[] digests, int count)
    {
        (_memory, _digests, _count) = (memory, digests, count);
        _start = end - (count * ContentDigest.BlockBytes);
        BfsAssert.That(_start >= 0 && end <= memory.Length && count <= digests.Length);
        if (_pages.Length < count)
        {
            _pages = new long[count];
        }
        _pages.AsSpan(0, count).Fill(NoPage);
    }

    /// <summary>The operation has been executed.</summary>
    public void End(in Digest request)
    {
        if (_count > 0)
        {
            Executed?.Invoke(request, _pages.AsSpan(0, _count));
        }
        Clear();
    }

    public void Clear() => _count = 0;

    /// <summary>The digest of a span that is one of the blocks, by address and not by content.</summary>
    /// <param name="vacantPage">Where it is copied to, if that page is vacant; else <see cref="NoPage"/>.</param>
    public bool TryFind(ReadOnlySpan<byte> page, long vacantPage, out Digest digest)
    {
        digest = default;
        if (_count == 0 || page.Length != ContentDigest.BlockBytes)
        {
            return false;
        }
        nint offset = Unsafe.ByteOffset(ref _memory[_start], ref MemoryMarshal.GetReference(page));
        if (offset < 0 || offset >= _count * ContentDigest.BlockBytes || offset % ContentDigest.BlockBytes != 0)
        {
            return false;
        }
        nint block = offset / ContentDigest.BlockBytes;
        digest = _digests[block];
        _pages[block] = Math.Max(_pages[block], vacantPage);
        return true;
    }
}
