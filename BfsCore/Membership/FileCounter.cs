using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership;

/// <summary>
/// A persistent monotonic counter (§4.2). Values are reserved in blocks before use, so a crash skips some and repeats
/// none. The file holds the end of the reserved block, then its complement as a check. Without a file the counter
/// starts from the clock, so that a principal that lost its disk continues above all its earlier values.
/// </summary>
internal sealed class FileCounter
{
    private const ulong BlockSize = 1024;
    private const int FileBytes = 16;
    private const int RandomStep = 4096;

    /// <summary>The counter advances far less than 2^16 per second.</summary>
    private const int BitsPerSecond = 16;

    private readonly string _path;
    private ulong _last;
    private ulong _reserved;

    /// <exception cref="ClusterFileException">The file is damaged.</exception>
    public FileCounter(string path)
        : this(path, Load(path))
    {
    }

    private FileCounter(string path, ulong last) => (_path, _last, _reserved) = (path, last, last);

    private static ulong ClockValue => (ulong)DateTimeOffset.UtcNow.ToUnixTimeSeconds() << BitsPerSecond;

    /// <summary>
    /// A damaged file counts as a lost one, so that the replica starts. If its clock is behind the old counter, the
    /// others refuse its keys, which is safe.
    /// </summary>
    internal static FileCounter OfReplica(string path) => new(path, TryRead(path) ?? ClockValue);

    /// <summary>Returns a value greater than all earlier ones, across restarts.</summary>
    /// <exception cref="IOException">A new block cannot be reserved.</exception>
    public ulong Next()
    {
        if (_last == _reserved)
        {
            ulong end = checked(_reserved + BlockSize);
            Span<byte> content = stackalloc byte[FileBytes];
            BinaryPrimitives.WriteUInt64LittleEndian(content, end);
            BinaryPrimitives.WriteUInt64LittleEndian(content[8..], ~end);
            Store(content);
            _reserved = end;
        }
        return ++_last;
    }

    /// <summary>
    /// Advances to the clock for a new client session, so that the latest session wins even if key and counter were
    /// copied or restored. If the clock is behind, a random step keeps two copies from choosing the same session, in
    /// which they would receive each other's results.
    /// </summary>
    internal void SkipToClock() => SkipTo(Math.Max(_last + (ulong)RandomNumberGenerator.GetInt32(RandomStep),
        (ulong)Math.Max(0, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()) * (1 << BitsPerSecond) / 1000));

    /// <summary>Durably skips past a value used elsewhere, with a margin for several days of further use.</summary>
    internal void SkipPast(ulong used)
    {
        SkipTo(Math.Min(used, ulong.MaxValue / 2) + (1 << BitsPerSecond));
        _ = Next();
    }

    private void SkipTo(ulong value) => _last = _reserved = Math.Max(_reserved, value);

    private void Store(ReadOnlySpan<byte> content)
    {
        try
        {
            DurableFile.Replace(_path, content);
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e) && File.Exists(_path))
        {
            // Key changes must continue on a full disk. A sector write is atomic, and the check detects one that is
            // not.
            using FileStream file = File.OpenWrite(_path);
            file.Write(content);
            DurableFile.Flush(file);
            DurableFile.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(_path))!);
        }
    }

    private static ulong Load(string path)
    {
        if (!File.Exists(path))
        {
            return ClockValue;
        }
        return TryRead(path) ?? throw new ClusterFileException($"{path}: this counter is damaged; it must never go "
            + "back, so it cannot be guessed: make new keys for this principal, or restore the file from a copy that "
            + "is not older than it");
    }

    /// <returns>Null if the file is missing or damaged.</returns>
    private static ulong? TryRead(string path)
    {
        if (!File.Exists(path) || SmallFile.TryRead(path, FileBytes) is not { Length: FileBytes } content)
        {
            return null;
        }
        ulong end = BinaryPrimitives.ReadUInt64LittleEndian(content);
        return end == ~BinaryPrimitives.ReadUInt64LittleEndian(content.AsSpan(8)) ? end : null;
    }
}
