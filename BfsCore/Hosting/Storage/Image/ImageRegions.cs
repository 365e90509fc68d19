using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace BfsCore.Hosting.Storage;

/// <summary>The pages from <paramref name="First"/> up to, but without, <paramref name="End"/>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct PageRange(long First, long End);

/// <summary>
/// state.regions: the ranges of the image that may have strays, so that a start need not search all of it. Each is two
/// numbers i64, and their SHA-256 ends the file.
/// </summary>
internal static class ImageRegions
{
    public const string Name = "state.regions";

    private const int MaxBytes = 16 << 20;

    public static byte[] Encode(PageRange[] regions)
    {
        ReadOnlySpan<byte> bytes = MemoryMarshal.AsBytes(regions.AsSpan());
        return [.. bytes, .. SHA256.HashData(bytes)];
    }

    /// <returns>None if the file is missing or damaged.</returns>
    public static PageRange[] Read(IStorageFile? file)
    {
        if (file is not { Length: >= SHA256.HashSizeInBytes and <= MaxBytes })
        {
            return [];
        }
        var bytes = new byte[file.Length];
        try
        {
            file.ReadExactly(0, bytes);
        }
        catch (IOException)
        {
            return [];
        }
        PageRange[] regions = MemoryMarshal.Cast<byte, PageRange>(bytes.AsSpan(..^SHA256.HashSizeInBytes)).ToArray();
        return Encode(regions).AsSpan().SequenceEqual(bytes) && regions.All(region => region.First >= 0) ? regions : [];
    }
}
