using BfsCore.Engine.Core;
using BfsCore.Hosting.Storage;
using BfsCore.Storage.Log;

namespace BfsCore.Storage.Migrations;

/// <summary>
/// Copies a vote log of release 1.1.0 into its other file, with each stub replaced by the whole record. That release
/// synced the payloads of all earlier records with the log, so the copy ends at the first that is missing.
/// </summary>
internal sealed class BulkLogRewrite
{
    private readonly VoteLogFile _log;
    private readonly BulkIndex _index = new();
    private readonly BulkFiles _files;
    private readonly SeqNum _checkpoint;
    private readonly List<long> _pages = [];
    private bool _isImageUnreadable;

    /// <summary>The offset of the first stub whose payload is missing.</summary>
    private readonly long? _cut;

    /// <summary>Verifies the payloads, and changes nothing.</summary>
    /// <param name="log">Just opened. It must be opened again after <see cref="Write"/>.</param>
    /// <param name="checkpoint">The image's. Bulk batches up to it are left out.</param>
    public BulkLogRewrite(VoteLogFile log, IStorageFile? spool, ISparseFile image, SeqNum checkpoint,
        bool isImageUsable)
    {
        (_log, _checkpoint, MaxBytes) = (log, checkpoint, log.Bytes);
        _files = new BulkFiles(log.Parts.Current.ReadAt,
            (offset, bytes) => (spool ?? throw new IOException("there is no spool")).ReadExactly(offset, bytes),
            (offset, bytes) => ReadImage(image, offset, bytes));
        SeqNum first = ReadIndex();
        bool isOwnImage = isImageUsable && first <= checkpoint;
        foreach ((long offset, BulkStub stub) in _index.Above(checkpoint))
        {
            if (_index.Load(stub, _files) is null)
            {
                _cut = offset;
                LacksImage = !isOwnImage || _index.LackedImageAt(offset);
                break;
            }
            _pages.AddRange(isOwnImage ? _index.PagesOf(stub) : []);
            MaxBytes += stub.PayloadBytes;
        }
        bool isCutExplained = _cut is null || (log.MayHaveLostItsEnd && !LacksImage && !_isImageUnreadable);
        IsDamaged = log.HasLostRecords || _index.HasUnhandledDamage || !isCutExplained;
    }

    /// <summary>A payload is missing that another image, the log's own, may have.</summary>
    public bool LacksImage { get; }

    /// <summary>Records are lost, and no power failure explains that.</summary>
    public bool IsDamaged { get; }

    /// <summary>A bound for the size of the copy.</summary>
    public long MaxBytes { get; }

    /// <summary>The pages of the image whose content the copy has.</summary>
    public IReadOnlyList<long> Pages => _pages;

    /// <summary>The copy becomes the log with the write of its header, which says what the old one said.</summary>
    public void Write(Guid thisBoot, FaultModel tolerates)
    {
        (VoteLogPart old, VoteLogPart copy) = _log.Parts;
        // Its header stays meanwhile: it may be the only sign that a later generation is lost.
        copy.Begin(_log.NextGeneration());
        try
        {
            old.Read((offset, record) => Append(copy, Whole(offset, record)));
            if (IsDamaged)
            {
                AppendConsequence(copy, tolerates);
            }
        }
        catch (IOException e) when (DurableFile.IsDiskFull(e))
        {
            copy.Begin(generation: 0);
            copy.Truncate(VoteLogFile.ReserveBytes);
            throw;
        }
        copy.Sync();
        bool mayLackEnd = IsDamaged || _log.MayHaveLostItsEnd;
        bool isHeaderEnough = !mayLackEnd || old.Header.MayLackItsEnd(thisBoot);
        copy.MakeValid(isHeaderEnough ? old.Header.Boot : Guid.Empty, old.Header.IsClean && !mayLackEnd);
        copy.Sync();
        // Its stubs are about to lose their payloads, so no start may fall back on it.
        old.Invalidate();
        old.Sync();
    }

    /// <returns>The checkpoint that the log begins with.</returns>
    private SeqNum ReadIndex()
    {
        SeqNum first = default;
        _log.Parts.Current.Read((offset, record) =>
        {
            _index.Add(offset, record);
            if (VoteRecord.TryParse(record, out VoteRecord parsed) && parsed.Kind == VoteRecordKind.Base)
            {
                first = parsed.Seq;
            }
        });
        return first;
    }

    /// <returns>The record as the engine wrote it; empty if the copy leaves it out.</returns>
    private ReadOnlySpan<byte> Whole(long offset, ReadOnlySpan<byte> record)
    {
        if (offset >= _cut || _index.IsVoid(offset))
        {
            return [];
        }
        if (!BulkStub.TryParse(record, out BulkStub stub))
        {
            return record[0] < VoteLogPart.FirstBulkKind ? record : [];
        }
        return stub.Seq <= _checkpoint ? [] : stub.Join(record, _index.Load(stub, _files)
            ?? throw new StateFileException("the vote log's bulk data has changed while it was read"));
    }

    /// <summary>The copy hides the damage, so it says what a replica logs when it finds that.</summary>
    private static void AppendConsequence(VoteLogPart copy, FaultModel tolerates)
    {
        Span<byte> record = stackalloc byte[VoteRecord.HeaderBytes];
        if (tolerates != FaultModel.Byzantine)
        {
            VoteRecord.Write(record, VoteRecordKind.Blank, default, default, default);
            Append(copy, record);
        }
        VoteRecord.Write(record, VoteRecordKind.NonVoting, default, default, default);
        Append(copy, record);
    }

    private static void Append(VoteLogPart copy, ReadOnlySpan<byte> record)
    {
        if (!record.IsEmpty)
        {
            record.CopyTo(copy.Reserve(record.Length));
            _ = copy.Append();
        }
    }

    /// <summary>The log may name any page, also of a larger image that is lost.</summary>
    private void ReadImage(ISparseFile image, long offset, Span<byte> bytes)
    {
        if (offset > image.Length - bytes.Length)
        {
            throw new EndOfStreamException($"state.image has no {bytes.Length} bytes at {offset}");
        }
        try
        {
            image.Read(offset, bytes);
        }
        catch (IOException)
        {
            _isImageUnreadable = true;
            throw;
        }
    }
}
