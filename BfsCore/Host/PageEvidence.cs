using System.Buffers.Binary;
using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Preserves damaged pages for analysis, in a file that holds each page's number (8 bytes, little-endian) and content.
/// Bounded and best effort: a full disk must not stop a replica.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class PageEvidence(string directory, string cause, ILogger logger)
{
    /// <summary>For each incident.</summary>
    public const int MaxPages = 4096;

    /// <summary>Beyond so many pages, one that is found twice counts twice.</summary>
    private const int MaxSeen = 1 << 16;

    private readonly List<long> _pages = [];
    private readonly HashSet<long> _seen = [];
    private FileStream? _file;
    private bool _failed;

    /// <summary>The first <see cref="MaxPages"/> pages, in the order in which they were found.</summary>
    public IReadOnlyList<long> Pages => _pages;

    public long Count { get; private set; }

    /// <summary>Further pages are only counted, so their content need not be read.</summary>
    public bool IsFull => _pages.Count >= MaxPages;

    /// <summary>How they were found, in a word.</summary>
    public string Cause => cause;

    /// <summary>The file; null if there are no pages.</summary>
    public string? Path { get; private set; }

    /// <summary>Adds a page, once.</summary>
    public void Add(long page, ReadOnlySpan<byte> content)
    {
        if (_seen.Contains(page))
        {
            return;
        }
        Count++;
        if (_seen.Count < MaxSeen)
        {
            _seen.Add(page);
        }
        if (IsFull)
        {
            return;
        }
        _pages.Add(page);
        if (_failed)
        {
            return;
        }
        try
        {
            _file ??= Create();
            Span<byte> number = stackalloc byte[sizeof(long)];
            BinaryPrimitives.WriteInt64LittleEndian(number, page);
            _file.Write(number);
            _file.Write(content[..PagedState.PageBytes]);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _failed = true;
            logger.LogError("damaged pages cannot be kept for analysis: {Message}", e.Message);
        }
    }

    public void Close()
    {
        try
        {
            _file?.Dispose();
        }
        catch (IOException e)
        {
            logger.LogError("damaged pages cannot be kept for analysis: {Message}", e.Message);
        }
        _file = null;
    }

    private FileStream Create()
    {
        Directory.CreateDirectory(directory);
        string time = DateTime.UtcNow.ToString("yyyyMMdd-HHmmss-fff",
            System.Globalization.CultureInfo.InvariantCulture);
        Path = System.IO.Path.Combine(directory, $"pages-{time}-{cause}.bin");
        return new FileStream(Path, new FileStreamOptions
        {
            Mode = FileMode.Create,
            Access = FileAccess.Write,
            UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
        });
    }
}
