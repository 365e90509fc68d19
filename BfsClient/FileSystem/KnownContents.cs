using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// What files hold, as far as it is known: a bounded number of bytes for the whole mount, those that were used last.
/// </summary>
/// <param name="mostBytes">Of all contents.</param>
internal sealed class KnownContents(long mostBytes)
{
    /// <summary>Longer files are read from the replicas, bytes: an opening does not bring more.</summary>
    public const int MostBytesOfFile = FileLimits.MaxTransferBytes;

    /// <summary>
    /// The same of files that are written and read by the same program, as assemblers and linkers do.
    /// </summary>
    public const int MostBytesOfOwn = 16 << 20;

    private const long LeastMostBytes = 32 << 20;
    private const long GreatestMostBytes = 64 << 20;
    private const int PartOfMemory = 64;

    /// <summary>Whose use is the longest ago comes first.</summary>
    private readonly LinkedList<KnownContent> _all = new();

    private long _bytes;

    /// <summary>What this machine has room for, bytes.</summary>
    public static long UsualMostBytes { get; } =
        Math.Clamp(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / PartOfMemory, LeastMostBytes, GreatestMostBytes);

    /// <summary>This is what the file holds.</summary>
    /// <param name="asked">When that was asked for.</param>
    public KnownContent Keep(KnownFile file, long ctimeNanos, in Asked asked, ReadOnlySpan<byte> data)
    {
        Drop(file);
        var content = new KnownContent(file) { CtimeNanos = ctimeNanos, Asked = asked };
        content.Place = _all.AddLast(content);
        file.Content = content;
        if (Reserve(content, data.Length))
        {
            content.Write(0, data);
        }
        return content;
    }

    /// <summary>Puts data where it belongs, if there is room for it; else the content is not known any more.</summary>
    /// <param name="mostBytesOfFile">A file that grows longer is not kept.</param>
    public void Write(KnownContent content, ulong offset, ReadOnlySpan<byte> data, int mostBytesOfFile)
    {
        if (offset + (ulong)data.Length > (ulong)mostBytesOfFile)
        {
            Drop(content.File);
        }
        else if (data.Length > 0 && Reserve(content, (int)offset + data.Length))
        {
            content.Write((int)offset, data);
        }
    }

    /// <summary>The file was made shorter or longer.</summary>
    public void Resize(KnownContent content, ulong bytes)
    {
        if (bytes > (ulong)Math.Max(content.Length, MostBytesOfFile))
        {
            Drop(content.File);
        }
        else if (Reserve(content, (int)bytes))
        {
            content.Resize((int)bytes);
        }
    }

    /// <summary>The file's content was read.</summary>
    public void Use(KnownContent content)
    {
        _all.Remove(content.Place!);
        _all.AddLast(content.Place!);
    }

    public void Drop(KnownFile file)
    {
        if (file.Content is { } content)
        {
            _all.Remove(content.Place!);
            _bytes -= content.CapacityBytes;
            content.Release();
            file.Content = null;
        }
    }

    public void DropAll()
    {
        while (_all.First is { } first)
        {
            Drop(first.Value.File);
        }
    }

    /// <returns>Whether there is room; if not, the content is not known any more.</returns>
    private bool Reserve(KnownContent content, int bytes)
    {
        int before = content.CapacityBytes;
        if (bytes > before)
        {
            content.Reserve(bytes);
            _bytes += content.CapacityBytes - before;
        }
        while (_bytes > mostBytes && _all.First is { } first && first.Value != content)
        {
            Drop(first.Value.File);
        }
        if (_bytes > mostBytes)
        {
            Drop(content.File);
        }
        return content.File.Content == content;
    }
}
