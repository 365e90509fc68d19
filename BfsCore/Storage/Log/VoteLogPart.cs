using System.Buffers.Binary;
using BfsCore.Hosting.Storage;

namespace BfsCore.Storage.Log;

/// <summary>
/// One of the two files of a <see cref="VoteLogFile"/>, with the records of one generation. The
/// <see cref="VoteLogHeader"/> takes the first page. Records follow, aligned to 8 bytes: length u32, CRC-32C u32,
/// content. Each checksum is seeded with the previous one, and the first with the generation, so stale data after the
/// last record cannot pass for a record. The first bad checksum ends the log.
///
/// Each record is one write of whole pages. A mapping would fault on every page after every sync, and writing part of a
/// page would first read it if it is not cached.
/// </summary>
internal sealed class VoteLogPart : IDisposable
{
    /// <summary>Release 1.1.0 began its records of bulk data with this byte or a higher one.</summary>
    public const byte FirstBulkKind = 128;

    private const int PageBytes = 4096;
    private const int HeaderBytes = VoteLogPosition.FirstOffset;
    private const int RecordHeaderBytes = VoteLogPosition.RecordHeaderBytes;
    private const long StepBytes = 4L << 20;

    /// <summary>Far more than is logged between two checkpoints.</summary>
    private const long MaxBytes = 2L << 30;

    /// <summary>See <see cref="ZeroAhead"/>.</summary>
    private const int ZeroAheadBytes = 512 * 1024;

    private static readonly byte[] s_zeros = new byte[8 * PageBytes];

    private readonly IStorageFile _file;

    /// <summary>The written part of the tail page, followed by space for the next record.</summary>
    private byte[] _pages = new byte[2 * PageBytes];

    /// <summary>
    /// The offset of the tail page in <see cref="_pages"/>. The last record's other pages precede it.
    /// </summary>
    private int _tailPageAt;
    private int _reserved;
    private long _retainedBytes;
    private bool _isHeaderUnreadable;

    // How far this process has written the file in any generation, and the log's end at the last sync.
    private long _writtenTo;
    private long _endAtSync;

    private VoteLogPosition _next = VoteLogPosition.First(0);

    private VoteLogPart(IStorageFile file) => (_file, Length) = (file, file.Length);

    /// <summary>The header on disk. It names no generation during a rotation into this file.</summary>
    public VoteLogHeader Header { get; private set; }

    /// <summary>The generation being written, which may not be valid yet.</summary>
    public ulong Generation { get; private set; }

    /// <summary>An I/O error prevented reading the file to its end.</summary>
    public bool IsDamaged { get; private set; }

    /// <summary>See <see cref="ReservedFile"/>.</summary>
    public bool IsWrittenInPlace { get; private init; }

    /// <summary>The allocated size in bytes.</summary>
    public long Length { get; private set; }

    /// <summary><see cref="FindEnd"/> has met a record that release 1.1.0 wrote for its bulk data.</summary>
    public bool HasBulkRecords { get; private set; }

    public long End => _next.Offset;

    /// <summary>Truncating frees nothing.</summary>
    public bool IsSmallest => Length <= StepBytes;

    /// <summary>A power failure cut the generation's initial records.</summary>
    public bool IsTorn => End < Header.InitialEnd;

    public long Bytes => End - HeaderBytes;

    /// <param name="reserve">Bytes to preallocate for a new file; fewer if the disk is full.</param>
    public static VoteLogPart Open(IStorageSystem system, string path, long reserve)
    {
        bool inPlace = system.PrepareForOverwriting(path);
        IStorageFile file = system.Open(path, OpenMode.UpdatePrivate);
        var part = new VoteLogPart(file) { IsWrittenInPlace = inPlace };
        try
        {
            bool isNew = part.Length == 0;
            // An allocation that failed may have left part of a step.
            part.Grow(Math.Max(StepBytes, part.Length / StepBytes * StepBytes));
            if (isNew)
            {
                part.TryGrow(reserve);
            }
            part.TryRead(() => part.Header = VoteLogHeader.Read(file));
            part._isHeaderUnreadable = part.IsDamaged;
            part.Generation = part.Header.Generation;
            return part;
        }
        catch
        {
            part.Dispose();
            throw;
        }
    }

    public void FindEnd()
    {
        _next = VoteLogPosition.First(Generation);
        var records = new VoteLogReader(_file, _next, Length);
        TryRead(() =>
        {
            while (Generation > 0 && records.MoveNext())
            {
                _next = records.Position;
                HasBulkRecords |= records.Current[0] >= FirstBulkKind;
            }
        });
        // Load the tail page even after a read error further on, because the next record rewrites this page.
        int begun = (int)(End % PageBytes);
        TryRead(() => records.Get(End - begun, begun).CopyTo(_pages));
    }

    /// <summary>
    /// Whether damage hides records after <see cref="FindEnd"/>: the log was longer at its clean stop, or an intact
    /// record follows the broken one, which neither a power failure nor a killed writer can explain.
    /// </summary>
    public bool HasLostRecords(Guid boot)
    {
        bool hasLost = Header.IsClean && End < Header.CleanEnd;
        // The rest of the tail page is zeroed; the next page may hold an earlier generation.
        if (!Header.IsClean && !Header.MayLackItsEnd(boot) && End % PageBytes != 0)
        {
            TryRead(() => hasLost = new VoteLogReader(_file, _next, Length).IsFollowedByRecord());
        }
        return hasLost || IsDamaged;
    }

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

    public void ReadAt(long offset, Span<byte> bytes) => _file.ReadExactly(offset, bytes);

    /// <param name="handler">Gets the offset of each record's content, and the content.</param>
    public void Read(Action<long, ReadOnlySpan<byte>> handler)
    {
        var records = new VoteLogReader(_file, VoteLogPosition.First(Generation), End);
        while (records.Position.Offset < End)
        {
            if (!records.MoveNext())
            {
                throw new StateFileException("the vote log has changed while it was read");
            }
            handler(records.CurrentOffset, records.Current);
        }
    }

    /// <summary>Returns space for the next record, which <see cref="Append"/> then writes.</summary>
    public Span<byte> Reserve(int bytes)
    {
        long end = End + VoteLogPosition.SizeOf(bytes) + RecordHeaderBytes;
        if (end > Length)
        {
            Extend(end);
        }
        int begun = (int)(End % PageBytes), at = begun + RecordHeaderBytes;
        _pages.AsSpan(_tailPageAt, begun).CopyTo(_pages);
        _tailPageAt = 0;
        if (_pages.Length < at + bytes + PageBytes)
        {
            Array.Resize(ref _pages, 2 * (at + bytes + PageBytes));
        }
        _reserved = bytes;
        return _pages.AsSpan(at, bytes);
    }

    /// <returns>Its content, valid until the next <see cref="Reserve"/>.</returns>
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
        _tailPageAt = (begun + VoteLogPosition.SizeOf(_reserved)) / PageBytes * PageBytes;
        return record;
    }

    /// <summary>Marks the file as holding no valid generation.</summary>
    public void Invalidate() => WriteHeader(new VoteLogHeader { IsOverwritten = true });

    /// <summary>Starts a generation in an invalidated file. It becomes valid with <see cref="MakeValid"/>.</summary>
    public void Begin(ulong generation) =>
        (Generation, _next, _tailPageAt) = (generation, VoteLogPosition.First(generation), 0);

    /// <summary>Writes the header. The records appended so far are the generation's initial ones.</summary>
    public void MakeValid(Guid boot, bool isClean = false) =>
        WriteHeader(new VoteLogHeader(Generation, boot, isClean, End) { CleanEnd = isClean ? End : 0 });

    /// <summary>Stamps the generation with another boot id.</summary>
    public void Adopt(Guid boot) => WriteHeader(Header with { Boot = boot, IsClean = false });

    public void MarkClean() => WriteHeader(Header with { IsClean = true, CleanEnd = End });

    private void WriteHeader(in VoteLogHeader header)
    {
        if (_isHeaderUnreadable)
        {
            // Changing part of a bad sector would have to read it.
            WriteZeros(0, HeaderBytes);
            _isHeaderUnreadable = false;
        }
        header.Write(_file);
        Header = header;
    }

    /// <summary>
    /// Zeroes the blocks ahead of the tail, before a sync. The first write to a preallocated block also needs a commit
    /// of the file system's journal, which takes longer than the block itself. When syncs are small, one of them pays
    /// that for many later ones.
    /// </summary>
    public void ZeroAhead()
    {
        long added = End - _endAtSync;
        _endAtSync = End;
        long from = Math.Max(_writtenTo, (End + PageBytes - 1) / PageBytes * PageBytes);
        if (added is <= 0 or > ZeroAheadBytes / 4 || from >= End + added)
        {
            return;
        }
        _writtenTo = Math.Min(from + ZeroAheadBytes, Length);
        try
        {
            WriteZeros(from, _writtenTo);
        }
        catch (IOException)
        {
            // Only an optimisation.
        }
    }

    /// <exception cref="IOException">
    /// The sync failed. The kernel marks the pages clean anyway, so a retry reports no error.
    /// </exception>
    public void Sync() => _file.Sync();

    /// <summary>Truncates unused space beyond a size.</summary>
    /// <param name="bytes">The size to retain, and up to which the file later grows in large steps.</param>
    public void Truncate(long bytes)
    {
        _retainedBytes = bytes;
        long length = RoundUpToStep(Math.Max(bytes, End + RecordHeaderBytes));
        if (Length > length)
        {
            _file.Resize(length);
            (Length, _writtenTo) = (length, Math.Min(_writtenTo, length));
        }
    }

    /// <summary>Grows by more than is needed, because each allocation may wait for the file system's journal.</summary>
    private void Extend(long end)
    {
        long most = Math.Min(_retainedBytes, Length * 3 / 2);
        if (most > end)
        {
            TryGrow(most);
        }
        if (end > Length)
        {
            Grow(Math.Max(end, Length + StepBytes));
        }
    }

    /// <returns>Whether the file has room for the votes of a few checkpoint periods.</returns>
    public bool TryMakeRoom()
    {
        long wanted = End + (StepBytes / 2);
        TryGrow(wanted);
        return Length >= wanted;
    }

    /// <summary>Preallocates up to a length, if the disk has space.</summary>
    public void TryGrow(long bytes)
    {
        try
        {
            if (bytes > Length)
            {
                Grow(bytes);
            }
        }
        catch (IOException)
        {
            // Retried when the space is needed.
        }
    }

    /// <summary>Preallocates, so that a full disk fails before anything relies on the record.</summary>
    private void Grow(long bytes)
    {
        long length = RoundUpToStep(bytes);
        if (length > MaxBytes)
        {
            throw new StateFileException(
                $"the vote log has reached {MaxBytes >> 20} MiB: no checkpoint became stable for too long");
        }
        try
        {
            _file.Reserve(length);
        }
        catch (IOException e)
        {
            if (_file.Length > Length)
            {
                // Give back what the failed allocation took, because other files may need the space.
                _file.Resize(Length);
            }
            throw new StateFileException($"cannot extend the vote log: {e.Message}: make room on the disk", e);
        }
        Length = Math.Max(Length, length);
    }

    private void WriteZeros(long at, long end)
    {
        for (; at < end; at += s_zeros.Length)
        {
            _file.Write(at, s_zeros.AsSpan(0, (int)Math.Min(s_zeros.Length, end - at)));
        }
    }

    public void Dispose() => _file.Dispose();

    private static long RoundUpToStep(long bytes) => (bytes + StepBytes - 1) / StepBytes * StepBytes;
}
