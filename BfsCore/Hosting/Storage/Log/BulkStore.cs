using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>When bulk data is written once. The simulator's states are small, so it lowers these.</summary>
/// <param name="MinBlocks">Only bulk requests have so many, and earlier releases cannot execute those anyway.</param>
/// <param name="RegionPages">The unit of <see cref="ImageRegions"/>.</param>
internal sealed record BulkOptions(
    int MinBlocks = (Limits.MaxOperationBytes / PagedState.PageBytes) + 1, int RegionPages = 1 << 16);

/// <summary>
/// Knows where each payload is, moves it from the spool to the image or into the log, and logs the moves. It runs on
/// the replica's thread. The rules that comments cite are in docs/internals/state.md, "Bulk data".
/// </summary>
/// <param name="writeFailed">Called on any thread; <see cref="Reap"/> must follow.</param>
internal sealed class BulkStore(IStorageSystem system, BulkOptions options, VoteLogFile log, StateFile state,
    Spool spool, Action writeFailed) : IImageTenant, IDisposable
{
    private readonly SharedImage _image = state.Shared;
    private readonly Placer _placer = new(system, spool, state.Shared, writeFailed);
    private readonly int _regionPages = options.RegionPages;

    /// <summary>By request: the payloads that another record may refer to.</summary>
    private readonly Dictionary<Digest, Placement> _known = [];

    // Ascending by serial; those in the image; and of these, the ones that the save in progress releases.
    private readonly List<Placement> _staged = [];
    private readonly List<Placement> _placed = [];
    private readonly HashSet<Placement> _released = [];

    /// <summary>Reused, because it takes megabytes.</summary>
    private readonly PlacedPages _pages = new();

    /// <summary>The regions of earlier processes, which have strays until a save has ended.</summary>
    private PageRange[] _inherited = state.Shared.ReadRegions();
    private PageRange[] _regions = [];

    public long LastSerial { get; set; }

    /// <summary>The serial of the oldest payload that is only in the spool, and that nobody is writing.</summary>
    public long FirstStaged => _staged.Count > 0 ? _staged[0].Stub.Serial : long.MaxValue;

    /// <summary>The size of the payloads that a replay would read from the image.</summary>
    public long PlacedBytes => _placed.Sum(placement => (long)placement.Stub.PayloadBytes);

    /// <summary>What placements have taken of the disk since the last save began.</summary>
    public long BytesSinceSave { get; private set; }

    /// <summary>A payload that a start has found in the image.</summary>
    public void Restore(Placement placement)
    {
        _placed.Add(placement);
        _image.NoteUnsynced();
        if (placement.IsReliable)
        {
            _known[placement.Stub.Request] = placement;
        }
    }

    /// <summary>Prepares another stub for a known payload. The generation may be new, so it repeats the move.</summary>
    public bool TryRefer(SeqNum seq, in Digest request, ReadOnlySpan<byte> blocks, out BulkStub stub)
    {
        stub = default;
        if (!_known.TryGetValue(request, out Placement? placement))
        {
            return false;
        }
        placement.Stub = placement.Stub with { Seq = SeqNum.Max(seq, placement.Stub.Seq) };
        if (placement.Runs.Length > 0)
        {
            byte[] copy = placement.Runs.Any(run => run.Page == BlockRun.InLog) ? blocks.ToArray() : [];
            BulkMove.Append(log, placement.Stub.Serial, placement.Runs,
                (run, into) => copy.AsSpan(run.Offset, run.Bytes).CopyTo(into));
        }
        stub = placement.Stub with { Seq = seq };
        return true;
    }

    public bool TryStage(SeqNum seq, in Digest request, ReadOnlySpan<byte> blocks, ReadOnlySpan<Digest> digests,
        out BulkStub stub)
    {
        stub = default;
        Reap();
        if (!state.TryShare() || !spool.TryWrite(blocks, out int slot))
        {
            return false;
        }
        var known = new Digest[blocks.Length / PagedState.PageBytes];
        if (digests.IsEmpty)
        {
            PageDigests.Of(blocks, known);
        }
        digests.CopyTo(known);
        stub = new BulkStub(++LastSerial, seq, 0, slot, known.Length, request, BulkStub.ContentOf(known));
        _staged.Add(_known[request] = new Placement(stub, known));
        return true;
    }

    /// <summary>A request has been executed.</summary>
    /// <param name="pages">For each block, the vacant page that it was copied to, if any.</param>
    public void Place(in Digest request, ReadOnlySpan<long> pages)
    {
        if (!_known.TryGetValue(request, out Placement? placement) || placement.Runs.Length > 0)
        {
            return;
        }
        long[] places = pages.ToArray();
        for (int i = 0; i < places.Length; i++)
        {
            if (placement.Blocks[i].IsZero)
            {
                places[i] = BlockRun.Zeros;
            }
            else if (!state.MayPlace)
            {
                places[i] = BlockRun.InLog;
            }
        }
        BlockRun[] runs = BlockRun.Of(places);
        MoveFromSpool(placement, runs);
        _staged.Remove(placement);
        if (!runs.Any(run => run.Page >= 0))
        {
            Forget(placement);
            FreeSlot(placement);
            return;
        }
        placement.Runs = runs;
        _placed.Add(placement);
        BytesSinceSave += runs.Where(run => run.Page >= 0).Sum(run => run.Bytes);
        _placer.Enqueue(placement, RegionsFor(placement));
    }

    /// <summary>Copies the staged payloads up to a serial into the log.</summary>
    public void LogStaged(long through)
    {
        while (_staged.Count > 0 && FirstStaged <= through)
        {
            LogFromSpool(_staged[0]);
            FreeSlot(_staged[0]);
            _staged.RemoveAt(0);
        }
    }

    /// <summary>Frees the slots of payloads that are written (rule 1), and logs those that could not be.</summary>
    public void Reap() => _placer.Reap((placement, isWritten) =>
    {
        if (!isWritten)
        {
            LogFromSpool(placement);
            (placement.IsReliable, placement.IsEvacuated) = (false, true);
        }
        FreeSlot(placement);
    });

    /// <summary>Makes the pages durable that the log names so far; on any thread.</summary>
    /// <returns>False if some could not be written, and <see cref="Reap"/> has yet to log them.</returns>
    public bool TrySyncPlaced()
    {
        _placer.Flush();
        if (_placer.HasFailures)
        {
            return false;
        }
        _image.SyncPlaced();
        return true;
    }

    /// <summary>Leaves every payload durable in the image, or in the log. It blocks.</summary>
    public void Settle()
    {
        LogStaged(long.MaxValue);
        _placer.Flush();
        Reap();
        _image.SyncPlaced();
    }

    public void AwaitWrites() => _placer.Flush();

    /// <summary>Rule 4.</summary>
    public PlacedPages BeginSave(SeqNum checkpoint)
    {
        Placement[] leaving = [.. _placed.Where(placement => !MayStay(placement, checkpoint))];
        if (leaving.Any(placement => placement.Stub.Slot != Spool.NoSlot))
        {
            _placer.Flush();
            Reap();
        }
        Array.ForEach(leaving, Forget);
        Evacuate([.. leaving.Where(placement => placement.Stub.Seq > checkpoint && !placement.IsEvacuated)]);
        _released.UnionWith(leaving);
        _pages.Retained.Clear();
        _pages.Released.Clear();
        foreach (Placement placement in _placed)
        {
            bool stays = !_released.Contains(placement);
            foreach ((long page, Digest digest) in placement.Pages)
            {
                if (stays)
                {
                    _pages.Retained.Add(page);
                }
                else
                {
                    _pages.Released[page] = placement.IsReliable ? digest : default;
                }
            }
        }
        BytesSinceSave = 0;
        return _pages;
    }

    public void EndSave(bool saved)
    {
        if (saved)
        {
            _placed.RemoveAll(_released.Contains);
            _inherited = [];
        }
        foreach (Placement placement in _released)
        {
            // A failed save may have overwritten the pages, and the next one begins by completing it.
            placement.IsReliable = false;
        }
        _released.Clear();
    }

    public void Dispose() => _placer.Dispose();

    private bool MayStay(Placement placement, SeqNum checkpoint)
    {
        PagedState pages = state.State;
        return placement is { IsReliable: true, IsEvacuated: false } && placement.Stub.Seq > checkpoint
            && placement.Pages.All(at => pages.NodeDigestAt(checkpoint, pages.Levels - 1, at.Page).IsZero);
    }

    /// <summary>Durably copies payloads from the image into the log.</summary>
    private void Evacuate(Placement[] placements)
    {
        foreach (Placement placement in placements)
        {
            BlockRun[] runs = [.. placement.Runs.Where(run => run.Page >= 0)];
            BulkMove.Append(log, placement.Stub.Serial, [.. runs.Select(run => run with { Page = BlockRun.InLog })],
                (run, into) => _image.Read(runs.First(r => r.First == run.First).Page * PagedState.PageBytes, into));
        }
        if (placements.Length == 0)
        {
            return;
        }
        // With the payloads of all earlier records, or a cut could not be told from a loss.
        Settle();
        try
        {
            log.Sync();
        }
        catch (IOException e)
        {
            log.SyncFailed?.Invoke(e);
            throw;
        }
        Array.ForEach(placements, placement => placement.IsEvacuated = true);
    }

    private void LogFromSpool(Placement placement)
    {
        MoveFromSpool(placement, [new BlockRun(0, placement.Stub.Blocks, BlockRun.InLog)]);
        Forget(placement);
    }

    private void MoveFromSpool(Placement placement, BlockRun[] runs) => BulkMove.Append(log, placement.Stub.Serial,
        runs, (run, into) => spool.Read(Spool.OffsetOf(placement.Stub.Slot) + run.Offset, into));

    private void FreeSlot(Placement placement)
    {
        spool.Free(placement.Stub.Slot);
        placement.Stub = placement.Stub with { Slot = Spool.NoSlot };
    }

    private void Forget(Placement placement)
    {
        if (_known.GetValueOrDefault(placement.Stub.Request) == placement)
        {
            _known.Remove(placement.Stub.Request);
        }
    }

    /// <summary>Rule 5. The list changes only when it lacks a region, and then drops those without strays.</summary>
    private PageRange[] RegionsFor(Placement placement)
    {
        if (RegionsOf(placement).Any(region => !_regions.Contains(region)))
        {
            _regions = [.. _inherited.Concat(_placed.SelectMany(RegionsOf)).Distinct()];
        }
        return _regions;
    }

    private IEnumerable<PageRange> RegionsOf(Placement placement)
    {
        foreach (BlockRun run in placement.Runs.Where(run => run.Page >= 0))
        {
            for (long first = run.Page - (run.Page % _regionPages); first < run.Page + run.Count; first += _regionPages)
            {
                yield return new PageRange(first, first + _regionPages);
            }
        }
    }
}
