using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// One of the two files of a <see cref="VoteLogFile"/>, with the records of one generation. Behind a page for its
/// <see cref="VoteLogHeader"/> come the records, each at a multiple of 8 bytes: length u32, CRC-32C u32, content. A
/// checksum begins with the one before it, the first with the generation, so that nothing older that lies behind the
/// last record can look like the next one; a record whose checksum is wrong is the end.
///
/// Each record is written by a call, in whole pages. Through a mapping every page would cost a fault after each time
/// that it was brought to the disk, and part of a page would have to be read first where the system has forgotten it.
/// </summary>
internal sealed class VoteLogPart : IDisposable
{
    private const int PageBytes = 4096;
    private const int HeaderBytes = PageBytes;
    private const int RecordHeaderBytes = 8;
    private const long StepBytes = 4L << 20;

    /// <summary>Far more than there is between two checkpoints.</summary>
    private const long MostBytes = 2L << 30;

    /// <summary>So far ahead blocks are written, see <see cref="WriteAhead"/>.</summary>
    private const int AheadBytes = 512 * 1024;

    private static readonly byte[] s_zeros = new byte[8 * PageBytes];

    private readonly SafeFileHandle _file;

    /// <summary>The page that the next record begins in, as far as it is written, and room for the record.</summary>
    private byte[] _pages = new byte[16 * PageBytes];

    /// <summary>Where that page still lies in <see cref="_pages"/>: behind the last record's others.</summary>
    private int _begunAt;
    private int _reserved;
    private long _keptBytes;

    // How far this process has written the file in any generation, and where the records ended at the last sync.
    private long _writtenTo;
    private long _endAtSync;

    /// <summary>The checksum of the last record, which the next one's begins with.</summary>
    private uint _chain;

    private VoteLogPart(SafeFileHandle file, long length) => (_file, Length) = (file, length);

    /// <summary>What the file says of its generation; none while that is being begun.</summary>
    public VoteLogHeader Header { get; private set; }

    /// <summary>The number of the generation that is written here, though it may not count yet.</summary>
    public ulong Generation { get; private set; }

    /// <summary>The file could not be read to its end: the disk has lost some of it.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>See <see cref="ReservedFile"/>.</summary>
    public bool IsWrittenInPlace { get; private init; }

    /// <summary>Bytes that the file has on the disk.</summary>
    public long Length { get; private set; }

    /// <summary>Where the next record goes.</summary>
    private long End { get; set; } = HeaderBytes;

    /// <summary>The power failed before the disk had all that the generation began with.</summary>
    public bool IsTorn => End < Header.BegunTo;

    /// <summary>Bytes of records.</summary>
    public long Bytes => End - HeaderBytes;

    /// <summary>Opens a file, or makes it.</summary>
    /// <param name="reserve">Bytes that it should have on the disk; fewer if there is no room.</param>
    public static VoteLogPart Open(string path, long reserve)
    {
        bool inPlace = ReservedFile.Prepare(path);
        SafeFileHandle file = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite);
        var part = new VoteLogPart(file, RandomAccess.GetLength(file)) { IsWrittenInPlace = inPlace };
        try
        {
            if (!OperatingSystem.IsWindows())
            {
                File.SetUnixFileMode(file, UnixFileMode.UserRead | UnixFileMode.UserWrite);
            }
            part.Grow(Math.Max(StepBytes, part.Length));
            part.TryGrow(reserve);
            part.TryRead(() => part.Header = VoteLogHeader.Read(file));
            part.Generation = part.Header.Generation;
            return part;
        }
        catch
        {
            part.Dispose();
            throw;
        }
    }

    /// <summary>Finds the last record.</summary>
    public void FindEnd() => TryRead(() =>
    {
        _chain = First(Generation);
        var records = new RecordReader(_file, Length);
        while (Generation > 0 && records.TryFind(End, _chain, out int length, out uint crc))
        {
            (End, _chain) = (Next(End, length), crc);
        }
        int begun = (int)(End % PageBytes);
        records.Get(End - begun, begun).CopyTo(_pages);
    });

    private void TryRead(Action read)
    {
        try
        {
            read();
        }
        catch (IOException)
        {
            IsDamaged = true;
        }
    }

    public void Read(LogRecordHandler handler)
    {
        var records = new RecordReader(_file, End);
        uint chain = First(Generation);
        for (long at = HeaderBytes; at < End;)
        {
            if (!records.TryFind(at, chain, out int length, out chain))
            {
                throw new StateFileException("the vote log has changed while it was read");
            }
            handler(records.Get(at + RecordHeaderBytes, length));
            at = Next(at, length);
        }
    }

    /// <summary>Room for the next record, which counts once it was appended.</summary>
    public Span<byte> Reserve(int bytes)
    {
        long end = Next(End, bytes) + RecordHeaderBytes;
        if (end > Length)
        {
            Extend(end);
        }
        int begun = (int)(End % PageBytes), at = begun + RecordHeaderBytes;
        _pages.AsSpan(_begunAt, begun).CopyTo(_pages);
        _begunAt = 0;
        if (_pages.Length < at + bytes + PageBytes)
        {
            Array.Resize(ref _pages, 2 * (at + bytes + PageBytes));
        }
        _reserved = bytes;
        return _pages.AsSpan(at, bytes);
    }

    /// <summary>The reserved record is written.</summary>
    /// <returns>Its content, until the next one is reserved.</returns>
    public ReadOnlySpan<byte> Append()
    {
        int begun = (int)(End % PageBytes), contentEnd = begun + RecordHeaderBytes + _reserved;
        ReadOnlySpan<byte> record = _pages.AsSpan(begun + RecordHeaderBytes, _reserved);
        uint crc = Checksum(_chain, record);
        BinaryPrimitives.WriteInt32LittleEndian(_pages.AsSpan(begun), _reserved);
        BinaryPrimitives.WriteUInt32LittleEndian(_pages.AsSpan(begun + 4), crc);
        int whole = (contentEnd + PageBytes - 1) / PageBytes * PageBytes;
        _pages.AsSpan(contentEnd, whole - contentEnd).Clear();
        RandomAccess.Write(_file, _pages.AsSpan(0, whole), End - begun);
        _writtenTo = Math.Max(_writtenTo, End - begun + whole);
        (End, _chain) = (Next(End, _reserved), crc);
        _begunAt = (begun + RecordHeaderBytes + Rounded(_reserved)) / PageBytes * PageBytes;
        return record;
    }

    /// <summary>
    /// The file is no generation from now on, and takes the records of the next one, which counts once its header is
    /// written.
    /// </summary>
    public void Begin(ulong generation)
    {
        WriteHeader(default);
        (Generation, End, _chain, _begunAt) = (generation, HeaderBytes, First(generation), 0);
    }

    /// <summary>From now on the file is its generation, which begins with what was appended so far.</summary>
    public void MakeValid(Guid boot) => WriteHeader(new VoteLogHeader(Generation, boot, IsClean: false, End));

    /// <summary>The generation goes on under another start of the system.</summary>
    public void Adopt(Guid boot) => WriteHeader(Header with { Boot = boot, IsClean = false });

    /// <summary>Nothing will be appended before the next start.</summary>
    public void MarkClean() => WriteHeader(Header with { IsClean = true });

    private void WriteHeader(in VoteLogHeader header)
    {
        header.Write(_file);
        Header = header;
    }

    /// <summary>
    /// Before a sync. Of a block that is written for the first time the file system has to note that too, in its
    /// journal, which takes longer than the block. So where syncs bring little each, one of them writes zeros into the
    /// blocks of the next ones.
    /// </summary>
    public void WriteAhead()
    {
        long added = End - _endAtSync;
        _endAtSync = End;
        long from = Math.Max(_writtenTo, (End + PageBytes - 1) / PageBytes * PageBytes);
        if (added is <= 0 or > AheadBytes / 4 || from >= End + added)
        {
            return;
        }
        _writtenTo = Math.Min(from + AheadBytes, Length);
        try
        {
            WriteZeros(from, _writtenTo);
        }
        catch (IOException)
        {
            // Nothing relies on them.
        }
    }

    /// <summary>Brings everything to the disk.</summary>
    /// <exception cref="IOException">The disk refuses. The system counts the data as written nevertheless, so that no
    /// later attempt tells.</exception>
    public void Sync() => DurableFile.FlushContent(_file, "the vote log");

    /// <summary>Gives back what the file has on the disk beyond so many bytes, and does not need.</summary>
    /// <param name="bytes">So much it may take again when it grows.</param>
    public void Shorten(long bytes)
    {
        _keptBytes = bytes;
        long length = InSteps(Math.Max(bytes, End + RecordHeaderBytes));
        if (Length > length)
        {
            RandomAccess.SetLength(_file, length);
            (Length, _writtenTo) = (length, Math.Min(_writtenTo, length));
        }
    }

    /// <summary>By more than is needed, as each time the file system's journal may have to be waited for.</summary>
    private void Extend(long end)
    {
        long most = Math.Min(_keptBytes, Length * 3 / 2);
        if (most > end)
        {
            TryGrow(most);
        }
        if (end > Length)
        {
            Grow(Math.Max(end, Length + StepBytes));
        }
    }

    private void TryGrow(long bytes)
    {
        try
        {
            Grow(Math.Max(bytes, Length));
        }
        catch (IOException)
        {
            // It grows when there is room.
        }
    }

    /// <summary>Allocates, so that a full disk is an error before anything relies on the record.</summary>
    private void Grow(long bytes)
    {
        long length = InSteps(bytes);
        if (length > MostBytes)
        {
            throw new StateFileException(
                $"the vote log has reached {MostBytes >> 20} MiB: no checkpoint became stable for too long");
        }
        if (LibC.Allocate(_file, 0, 0, length) != 0)
        {
            IOException error = LibC.Error("cannot extend the vote log");
            if (Marshal.GetLastPInvokeError() != LibC.Eopnotsupp)
            {
                throw new StateFileException(error.Message + ": make room on the disk");
            }
            // Not every file system allocates without writing.
            WriteZeros(RandomAccess.GetLength(_file), length);
        }
        Length = length;
    }

    private void WriteZeros(long at, long end)
    {
        for (; at < end; at += s_zeros.Length)
        {
            RandomAccess.Write(_file, s_zeros.AsSpan(0, (int)Math.Min(s_zeros.Length, end - at)), at);
        }
    }

    public void Dispose() => _file.Dispose();

    private static long InSteps(long bytes) => (bytes + StepBytes - 1) / StepBytes * StepBytes;

    private static int Rounded(int bytes) => (bytes + 7) & ~7;

    private static long Next(long at, int bytes) => at + RecordHeaderBytes + Rounded(bytes);

    private static uint First(ulong generation) => BitOperations.Crc32C(uint.MaxValue, generation);

    private static uint Checksum(uint chain, ReadOnlySpan<byte> content) =>
        Continue(BitOperations.Crc32C(chain, (uint)content.Length), content);

    /// <summary>The checksum of a record whose beginning, a multiple of 8 bytes, has this one.</summary>
    private static uint Continue(uint crc, ReadOnlySpan<byte> content)
    {
        for (; content.Length >= 8; content = content[8..])
        {
            crc = BitOperations.Crc32C(crc, BinaryPrimitives.ReadUInt64LittleEndian(content));
        }
        foreach (byte b in content)
        {
            crc = BitOperations.Crc32C(crc, b);
        }
        return crc;
    }

    /// <summary>Reads records one after the other.</summary>
    private sealed class RecordReader(SafeFileHandle file, long end)
    {
        private const int WindowBytes = 256 * 1024;

        private byte[] _window = new byte[WindowBytes];
        private long _from;
        private int _filled;

        /// <summary>Whether the record at a place is whole and follows the one before.</summary>
        public bool TryFind(long at, uint chain, out int length, out uint crc)
        {
            (length, crc) = (0, 0);
            if (at + RecordHeaderBytes > end)
            {
                return false;
            }
            ulong header = BinaryPrimitives.ReadUInt64LittleEndian(Get(at, RecordHeaderBytes));
            at += RecordHeaderBytes;
            if ((uint)header == 0 || (uint)header > end - at)
            {
                return false;
            }
            length = (int)(uint)header;
            crc = BitOperations.Crc32C(chain, (uint)length);
            // What looks like a length may be anything: no more is read at once than of most records.
            for (int done = 0; done < length; done += WindowBytes)
            {
                crc = Continue(crc, Get(at + done, Math.Min(WindowBytes, length - done)));
            }
            return crc == (uint)(header >> 32);
        }

        /// <summary>Bytes of the file, until the next call.</summary>
        public ReadOnlySpan<byte> Get(long at, int bytes)
        {
            if (at < _from || at + bytes > _from + _filled)
            {
                if (_window.Length < bytes)
                {
                    _window = new byte[bytes];
                }
                (_from, _filled) = (at, 0);
                while (_filled < bytes)
                {
                    int read = RandomAccess.Read(file, _window.AsSpan(_filled), at + _filled);
                    _filled += read > 0 ? read : throw new EndOfStreamException("the vote log ends too early");
                }
            }
            return _window.AsSpan((int)(at - _from), bytes);
        }
    }
}
