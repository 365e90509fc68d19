using System.Runtime.InteropServices;
using BfsCore.Platform;
using BfsCore.Storage.Image;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Storage;

/// <summary>
/// A sparse file of any length, stored in segments that every file system supports (ext4 allows 16 TB): name, name.1,
/// name.2 and so on. Locked for one process.
/// </summary>
internal sealed unsafe class LongFile : ISparseFile
{
    public const long UsualPieceBytes = 8L << 40;

    /// <summary>The unit of allocation and writeback.</summary>
    private const long StepBytes = 1 << 20;

    private static readonly byte[] Zeros = new byte[64 * 1024];

    private static long s_steps;

    private readonly string _path;
    private readonly long _segmentBytes;
    private readonly List<SafeFileHandle> _segments = [];

    /// <summary>The ranges written since the last <see cref="Sync"/>; several threads write the image.</summary>
    private readonly List<WrittenRange> _written = [];
    private readonly Lock _writtenLock = new();

    /// <param name="Bytes">How much of the range was written; it may have gaps.</param>
    private readonly record struct WrittenRange(long Offset, long End, long Bytes);

    /// <param name="pieceBytes">A multiple of the unit of mapping.</param>
    /// <exception cref="IOException">The file cannot be opened, for example because another process has it.</exception>
    public LongFile(string path, long pieceBytes = UsualPieceBytes)
    {
        (_path, _segmentBytes) = (path, pieceBytes);
        try
        {
            do
            {
                OpenSegment();
            }
            while (File.Exists(PathOf(_segments.Count)));
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    private LongFile(string path, List<SafeFileHandle> segments) =>
        (_path, _segmentBytes, _segments) = (path, UsualPieceBytes, segments);

    /// <summary>Opens a file without write access and without a lock, so another process may be using it.</summary>
    /// <returns>Null if it is missing.</returns>
    /// <exception cref="IOException">It cannot be opened, or is no regular file.</exception>
    public static LongFile? OpenReadOnly(string path)
    {
        var file = new LongFile(path, []);
        try
        {
            // A truncated segment ends the file: a mapping beyond its end would fault.
            for (int i = 0; File.Exists(file.PathOf(i)) && (i == 0 || file.Length == i * UsualPieceBytes); i++)
            {
                file._segments.Add(SmallFile.Open(file.PathOf(i)));
                _ = file.Length;
            }
            return file._segments.Count > 0 ? file : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or NotSupportedException)
        {
            file.Dispose();
            throw new IOException(e is NotSupportedException ? $"{path} is no regular file" : e.Message, e);
        }
    }

    /// <summary>In a file with recent writes, ZFS answers SEEK_DATA only after it has synced the pool.</summary>
    public bool? SeekMayBlock { get => field ??= LibC.IsOnZfs(_path); init; }

    bool ISparseFile.SeekMayBlock => SeekMayBlock == true;

    /// <summary>Counts this process's reads, writes and steps of syncs: it stands still if the disk does.</summary>
    public static long Steps => Volatile.Read(ref s_steps);

    public long Length => ((_segments.Count - 1) * _segmentBytes) + RandomAccess.GetLength(_segments[^1]);

    public void Resize(long bytes)
    {
        lock (_writtenLock)
        {
            _written.RemoveAll(written => written.Offset >= bytes);
        }
        while (_segments.Count > 1 && (_segments.Count - 1) * _segmentBytes >= bytes)
        {
            _segments[^1].Dispose();
            _segments.RemoveAt(_segments.Count - 1);
            File.Delete(PathOf(_segments.Count));
        }
        for (int segment = 0; segment == 0 || segment * _segmentBytes < bytes; segment++)
        {
            if (segment == _segments.Count)
            {
                OpenSegment();
                DurableFile.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(_path))!);
            }
            SetLength(segment, Math.Min(bytes - (segment * _segmentBytes), _segmentBytes));
        }
    }

    private void SetLength(int segment, long bytes)
    {
        try
        {
            RandomAccess.SetLength(_segments[segment], bytes);
        }
        catch (ArgumentOutOfRangeException e)
        {
            // This is how .NET reports EFBIG.
            throw new IOException($"{PathOf(segment)} cannot be {bytes} bytes long on this file system", e);
        }
    }

    /// <summary>See <see cref="IStateDisk.Reserve"/>; limited to the first segment.</summary>
    public void Reserve(long bytes)
    {
        // In steps, because a failed call may leave blocks allocated beyond the file's length.
        for (long length = Length; length < bytes; length += StepBytes)
        {
            if (LibC.Allocate(_segments[0], 0, length, Math.Min(StepBytes, bytes - length)) != 0
                && Marshal.GetLastPInvokeError() != LibC.Eopnotsupp)
            {
                throw LibC.Error("preallocating " + _path);
            }
        }
    }

    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            (SafeFileHandle segment, long at, long room) = Find(offset);
            int count = (int)Math.Min(room, bytes.Length);
            RandomAccess.Write(segment, bytes[..count], at);
            NoteWritten(new WrittenRange(offset, offset + count, count));
            offset += count;
            bytes = bytes[count..];
        }
    }

    /// <summary>Ascending small writes share a range, so that the kernel submits them to the disk together.</summary>
    private void NoteWritten(WrittenRange range)
    {
        Interlocked.Increment(ref s_steps);
        lock (_writtenLock)
        {
            if (_written is [.., WrittenRange last] && last.End <= range.Offset && last.Bytes + range.Bytes <= StepBytes
                && last.Offset / _segmentBytes == range.Offset / _segmentBytes)
            {
                _written[^1] = new WrittenRange(last.Offset, range.End, last.Bytes + range.Bytes);
            }
            else
            {
                _written.Add(range);
            }
        }
    }

    public int ReadSome(long offset, Span<byte> bytes)
    {
        (SafeFileHandle segment, long at, long room) = Find(offset);
        return RandomAccess.Read(segment, bytes[..(int)Math.Min(room, bytes.Length)], at);
    }

    public void Read(long offset, Span<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            int count = ReadSome(offset, bytes);
            if (count == 0)
            {
                throw new EndOfStreamException($"{_path} has no byte {offset}");
            }
            Interlocked.Increment(ref s_steps);
            offset += count;
            bytes = bytes[count..];
        }
    }

    public void Punch(long offset, long length)
    {
        while (length > 0)
        {
            (SafeFileHandle segment, long at, long room) = Find(offset);
            long count = Math.Min(room, length);
            if (LibC.Allocate(segment, LibC.FallocKeepSizePunchHole, at, count) != 0)
            {
                // Not every file system has holes.
                count = Math.Min(count, Zeros.Length);
                RandomAccess.Write(segment, Zeros.AsSpan(0, (int)count), at);
            }
            offset += count;
            length -= count;
        }
    }

    /// <summary>
    /// Syncs in small steps. Otherwise a small sync, such as the log's, would queue behind all of this writeback.
    /// </summary>
    public void Sync()
    {
        WrittenRange[] written;
        lock (_writtenLock)
        {
            written = [.. _written];
            _written.Clear();
        }
        int begun = 0;
        long bytes = 0;
        for (int i = 0; i < written.Length; i++)
        {
            bytes += written[i].Bytes;
            SyncRange(written[i], LibC.BeginWriting);
            if (bytes >= StepBytes || i == written.Length - 1)
            {
                for (; begun <= i; begun++)
                {
                    SyncRange(written[begun], LibC.AwaitWriting);
                }
                bytes = 0;
            }
        }
        for (int i = 0; i < _segments.Count; i++)
        {
            DurableFile.FlushContent(_segments[i], PathOf(i));
        }
    }

    private void SyncRange(WrittenRange written, uint what)
    {
        Interlocked.Increment(ref s_steps);
        (SafeFileHandle segment, long at, _) = Find(written.Offset);
        if (LibC.SyncRange(segment, at, written.End - written.Offset, what) != 0
            && Marshal.GetLastPInvokeError() is not (LibC.Enosys or LibC.Einval))
        {
            // The kernel reports a writeback error only once.
            throw LibC.Error("writing " + _path);
        }
    }

    /// <summary>Whether a range is known to be a hole within the file. It never waits for a sync.</summary>
    public bool IsHole(long offset, long length)
    {
        if (SeekMayBlock == true)
        {
            return false;
        }
        (SafeFileHandle segment, long at, _) = Find(offset);
        long data = LibC.Seek(segment, at, LibC.SeekData);
        if (data >= 0)
        {
            return data >= at + length;
        }
        long end = Marshal.GetLastPInvokeError() == LibC.Enxio ? RandomAccess.GetLength(segment) : 0;
        return end >= at + length;
    }

    public bool TryNextData(long from, out long start, out long end)
    {
        end = start = NextData(from);
        if (start < 0)
        {
            return false;
        }
        (SafeFileHandle segment, long at, _) = Find(start);
        long hole = LibC.Seek(segment, at, LibC.SeekHole);
        if (hole < 0)
        {
            throw LibC.Error("lseek in " + _path);
        }
        end += hole - at;
        return true;
    }

    public long NextData(long from)
    {
        for (int segment = (int)(from / _segmentBytes); segment < _segments.Count; segment++)
        {
            long first = segment * _segmentBytes;
            long start = LibC.Seek(_segments[segment], Math.Max(from - first, 0), LibC.SeekData);
            if (start >= 0)
            {
                return first + start;
            }
            if (Marshal.GetLastPInvokeError() != LibC.Enxio)
            {
                throw LibC.Error("lseek in " + PathOf(segment));
            }
        }
        return -1;
    }

    public IImageMemory MapImage() => new MappedImage(this, Length, MappedImage.UsualChunkPages);

    public StoredDigests MapDigests() => new MappedDigests(this);

    /// <summary>Maps a page-aligned range privately, replacing the mapping at the address.</summary>
    /// <returns>Whether it succeeded; if not, <see cref="LibC.Error"/> says why.</returns>
    public bool TryMap(byte* address, long bytes, long offset)
    {
        while (bytes > 0)
        {
            (SafeFileHandle segment, long at, long room) = Find(offset);
            long count = Math.Min(room, bytes);
            // No swap reservation: a sparse file may be larger than memory.
            if (LibC.Map(address, (nuint)count, LibC.ProtRead | LibC.ProtWrite, LibC.MapPrivate | LibC.MapNoReserve
                | LibC.MapFixed, segment, at) != address)
            {
                return false;
            }
            address += count;
            offset += count;
            bytes -= count;
        }
        return true;
    }

    public void Dispose() => _segments.ForEach(segment => segment.Dispose());

    private (SafeFileHandle Segment, long Offset, long Room) Find(long offset)
    {
        (long segment, long at) = Math.DivRem(offset, _segmentBytes);
        return (_segments[(int)segment], at, _segmentBytes - at);
    }

    private string PathOf(int segment) => segment == 0 ? _path : $"{_path}.{segment}";

    // FileShare.None locks the file against a second process of the same replica.
    private void OpenSegment() => _segments.Add(File.OpenHandle(PathOf(_segments.Count), FileMode.OpenOrCreate,
        FileAccess.ReadWrite, FileShare.None));
}
