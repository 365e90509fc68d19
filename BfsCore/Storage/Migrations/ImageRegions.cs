using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace BfsCore.Storage.Migrations;

/// <summary>The pages from <paramref name="First"/> up to, but without, <paramref name="End"/>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct PageRange(long First, long End);

/// <summary>
/// state.regions of release 1.1.0: the ranges of the image that may have <see cref="Strays"/>. Each is two numbers i64,
/// and their SHA-256 ends the file.
/// </summary>
internal static class ImageRegions
{
    public const string Name = "state.regions";

    private const int MaxBytes = 16 << 20;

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
        ReadOnlySpan<byte> list = bytes.AsSpan(..^SHA256.HashSizeInBytes);
        PageRange[] regions = MemoryMarshal.Cast<byte, PageRange>(list).ToArray();
        return bytes.AsSpan().EndsWith(SHA256.HashData(list)) && regions.All(region => region.First >= 0)
            ? regions : [];
    }
}
