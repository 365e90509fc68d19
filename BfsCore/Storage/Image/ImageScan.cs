using System.Runtime.InteropServices;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>
/// Reads and hashes consecutive families of the image's pages. It shares nothing with the replica, so it runs on any
/// thread; what it finds may be torn by a save.
/// </summary>
internal sealed class ImageScan(IStorageSystem system, string directory)
{
    /// <summary>4 MB.</summary>
    public const int MaxFamilies = 16;

    private const int Fanout = TreeLayout.Fanout;
    private const int PageBytes = PagedState.PageBytes;

    private readonly string _imagePath = Path.Combine(directory, "state.image");
    private readonly string _digestsPath = Path.Combine(directory, "state.digests");
    private readonly Digest[] _found = new Digest[MaxFamilies * Fanout];
    private readonly Digest[] _stored = new Digest[MaxFamilies * Fanout];
    private byte[] _content = [];

    /// <summary>The digests of the pages of the last run's nth family. An unreadable page counts as zeros.</summary>
    public ReadOnlySpan<Digest> Found(int nth) => _found.AsSpan(nth * Fanout, Fanout);

    /// <summary>Whether state.digests held the same.</summary>
    public bool IsStored(int nth) => Found(nth).SequenceEqual(_stored.AsSpan(nth * Fanout, Fanout));

    public void Run(TreeLayout layout, long firstFamily, int families)
    {
        long first = firstFamily * Fanout;
        int count = (int)Math.Min(families * Fanout, layout.Pages - first);
        if (_content.Length < count * PageBytes)
        {
            _content = new byte[count * PageBytes];
        }
        Span<byte> content = _content.AsSpan(0, count * PageBytes);
        if (!TryRead(_imagePath, first * PageBytes, content))
        {
            for (int i = 0; i < count; i++)
            {
                _ = TryRead(_imagePath, (first + i) * PageBytes, content.Slice(i * PageBytes, PageBytes));
            }
        }
        Array.Clear(_found);
        PageDigests.Of(content, _found.AsSpan(0, count));
        _ = TryRead(_digestsPath, layout.OffsetOf(layout.PageLevel, first),
            MemoryMarshal.AsBytes(_stored.AsSpan(0, families * Fanout)));
        CacheNextParents(layout, firstFamily + families);
    }

    /// <summary>The replica's thread is about to read the digests of the next families.</summary>
    private void CacheNextParents(TreeLayout layout, long family)
    {
        long offset = layout.OffsetOf(layout.PageLevel - 1, family);
        Span<byte> parents = stackalloc byte[(int)Math.Min(TreeLayout.FamilyBytes, layout.SizeBytes - offset)];
        _ = TryRead(_digestsPath, offset, parents, caches: true);
    }

    /// <summary>Leaves zeros if it fails.</summary>
    private bool TryRead(string path, long offset, Span<byte> bytes, bool caches = false)
    {
        try
        {
            system.ReadAside(path, offset, bytes, caches);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            bytes.Clear();
            return false;
        }
    }
}
