using System.Buffers.Binary;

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
    private const int HeaderBytes = VoteLogPosition.FirstOffset;
    private const int RecordHeaderBytes = VoteLogPosition.RecordHeaderBytes;
    private const long StepBytes = 4L << 20;

    /// <summary>Far more than there is between two checkpoints.</summary>
    private const long MostBytes = 2L << 30;

    /// <summary>So far ahead blocks are written, see <see cref="WriteAhead"/>.</summary>
    private const int AheadBytes = 512 * 1024;

    private static readonly byte[] s_zeros = new byte[8 * PageBytes];

    private readonly IStorageFile _file;

    /// <summary>The page that the next record begins in, as far as it is written, and room for the record.</summary>
    private byte[] _pages = new byte[2 * PageBytes];

    /// <summary>Where that page still lies in <see cref="_pages"/>: behind the last record's others.</summary>
    private int _begunAt;
    private int _reserved;
    private long _keptBytes;

    // How far this process has written the file in any generation, and where the records ended at the last sync.
    private long _writtenTo;
    private long _endAtSync;

    /// <summary>Where the next record goes.</summary>
    private VoteLogPosition _next = VoteLogPosition.First(0);

    private VoteLogPart(IStorageFile file) => (_file, Length) = (file, file.Length);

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

    private long End => _next.Offset;

    /// <summary>The power failed before the disk had all that the generation began with.</summary>
    public bool IsTorn => End < Header.BegunTo;

    /// <summary>Bytes of records.</summary>
    public long Bytes => End - HeaderBytes;

    /// <summary>Opens a file, or makes it.</summary>
    /// <param name="reserve">Bytes that it should have on the disk; fewer if there is no room.</param>
    public static VoteLogPart Open(IStorageSystem system, string path, long reserve)
    {
        bool inPlace = system.PrepareForOverwriting(path);
        IStorageFile file = system.Open(path, OpenMode.UpdatePrivate);
        var part = new VoteLogPart(file) { IsWrittenInPlace = inPlace };
        try
        {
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
        _next = VoteLogPosition.First(Generation);
        var records = new VoteLogReader(_file, _next, Length);
        while (Generation > 0 && records.MoveNext())
        {
            _next = records.Position;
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
        var records = new VoteLogReader(_file, VoteLogPosition.First(Generation), End);
        while (records.Position.Offset < End)
        {
            if (!records.MoveNext())
            {
                throw new StateFileException("the vote log has changed while it was read");
            }
            handler(records.Current);
        }
    }

    /// <summary>Room for the next record, which counts once it was appended.</summary>
    public Span<byte> Reserve(int bytes)
    {
        long end = End + VoteLogPosition.SizeOf(bytes) + RecordHeaderBytes;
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
        VoteLogPosition next = _next.After(record);
        BinaryPrimitives.WriteInt32LittleEndian(_pages.AsSpan(begun), _reserved);
        BinaryPrimitives.WriteUInt32LittleEndian(_pages.AsSpan(begun + 4), next.Chain);
        int whole = (contentEnd + PageBytes - 1) / PageBytes * PageBytes;
        _pages.AsSpan(contentEnd, whole - contentEnd).Clear();
        _file.Write(End - begun, _pages.AsSpan(0, whole));
        _writtenTo = Math.Max(_writtenTo, End - begun + whole);
        _next = next;
        _begunAt = (begun + VoteLogPosition.SizeOf(_reserved)) / PageBytes * PageBytes;
        return record;
    }

    /// <summary>The file is no generation from now on.</summary>
    public void Invalidate() => WriteHeader(new VoteLogHeader { IsOverwritten = true });

    /// <summary>An invalid file takes the records of a generation, which counts once its header is written.</summary>
    public void Begin(ulong generation) =>
        (Generation, _next, _begunAt) = (generation, VoteLogPosition.First(generation), 0);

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
    public void Sync() => _file.Sync();

    /// <summary>Gives back what the file has on the disk beyond so many bytes, and does not need.</summary>
    /// <param name="bytes">So much it may take again when it grows.</param>
    public void Shorten(long bytes)
    {
        _keptBytes = bytes;
        long length = InSteps(Math.Max(bytes, End + RecordHeaderBytes));
        if (Length > length)
        {
            _file.Resize(length);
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
        try
        {
            _file.Reserve(length);
        }
        catch (IOException e)
        {
            throw new StateFileException($"cannot extend the vote log: {e.Message}: make room on the disk", e);
        }
        Length = length;
    }

    private void WriteZeros(long at, long end)
    {
        for (; at < end; at += s_zeros.Length)
        {
            _file.Write(at, s_zeros.AsSpan(0, (int)Math.Min(s_zeros.Length, end - at)));
        }
    }

    public void Dispose() => _file.Dispose();

    private static long InSteps(long bytes) => (bytes + StepBytes - 1) / StepBytes * StepBytes;
}
