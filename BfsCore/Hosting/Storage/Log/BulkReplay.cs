using BfsCore.Replication;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// The vote log at a start: verifies the payloads that the replay needs, cuts the log where one is missing
/// (docs/internals/state.md, "Bulk data", rule 3), and gives the engine its records whole.
/// </summary>
internal sealed class BulkReplay
{
    private readonly VoteLogFile _log;
    private readonly BulkIndex _index = new();

    /// <summary>The records that are void at this start.</summary>
    private readonly List<BulkCut> _cuts = [];
    private BulkFiles _files = null!;
    private SeqNum _base;
    private SeqNum _checkpoint;
    private bool _isImageUnreadable;

    /// <summary>Only reads the log.</summary>
    public BulkReplay(VoteLogFile log)
    {
        _log = log;
        if (log.HasBulkRecords)
        {
            log.ReadWithOffsets((offset, record) =>
            {
                _index.Add(offset, record);
                bool isBase = VoteRecord.TryParse(record, out VoteRecord parsed) && parsed.Kind == VoteRecordKind.Base;
                if (isBase)
                {
                    _base = parsed.Seq;
                }
            });
        }
    }

    /// <summary>Payloads are missing that another image, the log's own, may have.</summary>
    public bool LacksImage { get; private set; }

    /// <summary>
    /// The pages of the image that a replay from a checkpoint reads. The start may remove all others, so this syncs the
    /// log: after a process crash, the one on the disk may still refer to more.
    /// </summary>
    public IEnumerable<long> PagesAbove(SeqNum checkpoint)
    {
        _log.SyncAsFound();
        return _index.PagesAbove(checkpoint);
    }

    /// <summary>Hands the payloads in the image to the store, and copies volatile ones into the log.</summary>
    public void Restore(StateFile state, Spool spool, BulkStore store)
    {
        _files = new BulkFiles(_log.ReadAt, spool.Read, (offset, bytes) => ReadImage(state, offset, bytes));
        (_checkpoint, store.LastSerial) = (state.SavedCheckpoint, _index.LastSerial);
        bool isOwnImage = state.IsShared && (state.State.IsTrusted || state.State.IsPartial) && _checkpoint >= _base;
        // A sync has failed, so the page cache may have what the disk lacks.
        bool isReliable = !_log.WasTailMarkedAsLost;
        bool explainsLoss = isOwnImage && _log.MayHaveLostItsEnd;
        if (_index.HasUnhandledDamage)
        {
            _log.DistrustTail(isDamaged: true);
        }
        var placements = new Dictionary<long, Placement>();
        foreach ((long offset, BulkStub stub) in _index.Above(_checkpoint).ToList())
        {
            if (_cuts.Exists(cut => cut.Contains(offset)))
            {
                continue;
            }
            if (placements.TryGetValue(stub.Serial, out Placement? known))
            {
                known.Stub = known.Stub with { Seq = SeqNum.Max(known.Stub.Seq, stub.Seq) };
            }
            else if (_index.Load(stub, _files) is not { } payload)
            {
                CutAt(offset, isOwnImage, isDamage: !explainsLoss || _isImageUnreadable);
            }
            else
            {
                placements[stub.Serial] = Keep(stub, payload, payload.IsFromSpool || (isOwnImage && !isReliable));
            }
        }
        foreach (Placement placement in placements.Values.OrderBy(p => p.Stub.Serial).Where(p => p.Pages.Any()))
        {
            placement.IsReliable = isReliable && placement.Pages.All(at => state.State.IsCleared(at.Page));
            store.Restore(placement);
        }
    }

    public void Read(LogRecordHandler handler) => _log.ReadWithOffsets((offset, record) =>
    {
        if (BulkIndex.IsHiddenFromEngine(record) || _index.IsVoid(offset) || _cuts.Exists(cut => cut.Contains(offset)))
        {
            return;
        }
        if (!BulkStub.TryParse(record, out BulkStub stub))
        {
            handler(record);
        }
        else if (stub.Seq > _checkpoint)
        {
            handler(stub.Join(record, _index.Load(stub, _files)?.Bytes
                ?? throw new StateFileException("the vote log's bulk data has changed while it was read")));
        }
    });

    private void ReadImage(StateFile state, long offset, Span<byte> bytes)
    {
        try
        {
            state.Shared.Read(offset, bytes);
        }
        catch (IOException)
        {
            _isImageUnreadable = true;
            throw;
        }
    }

    /// <param name="isVolatile">No sync makes it durable where it is.</param>
    private Placement Keep(in BulkStub stub, Payload payload, bool isVolatile)
    {
        var placement = new Placement(stub with { Slot = Spool.NoSlot }, payload.Blocks);
        if (isVolatile)
        {
            BulkMove.Append(_log, stub.Serial, [new BlockRun(0, stub.Blocks, BlockRun.InLog)],
                (_, into) => payload.Bytes.CopyTo(into));
        }
        else
        {
            placement.Runs = BlockRun.Of(_index.PagesOf(stub));
        }
        return placement;
    }

    /// <summary>Within a tentative cut, what later processes have appended still counts.</summary>
    private void CutAt(long offset, bool isOwnImage, bool isDamage)
    {
        BulkCut earlier = _index.Cuts.FirstOrDefault(cut => cut.Contains(offset));
        var cut = new BulkCut(offset, earlier.IsTentative ? earlier.To : _log.End, IsTentative: !isOwnImage,
            IsDamage: isDamage && !earlier.IsTentative);
        _cuts.Add(cut);
        LacksImage |= cut.IsTentative;
        // If this start is killed, the next must take the log neither for whole, nor damage for a lost tail.
        if (cut.IsDamage)
        {
            cut.Append(_log);
        }
        _log.DistrustTail(cut.IsDamage);
        if (!cut.IsDamage && !(cut.IsTentative && earlier.IsTentative))
        {
            cut.Append(_log);
        }
    }
}
