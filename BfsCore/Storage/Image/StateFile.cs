using BfsCore.Hosting.Storage;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>What opening found on disk.</summary>
internal enum StateFileStatus
{
    /// <summary>Nothing: the state is blank.</summary>
    New,

    /// <summary>A checkpoint saved at a clean stop.</summary>
    CleanStop,

    /// <summary>A saved checkpoint, without what the process executed afterwards.</summary>
    UncleanStop,

    /// <summary>
    /// The files do not match their metadata or digests, so the state must not be trusted. Intact pages need not be
    /// fetched again.
    /// </summary>
    Damaged,
}

/// <summary>Options for opening a state.</summary>
/// <param name="Cluster">The cluster that the files must belong to; zero for any.</param>
/// <param name="ComparedBytes">The length of the prefix that is verified against its digests at once.</param>
/// <param name="ComputesDigests">Recomputes all digests, which reads the whole image.</param>
/// <param name="OnProgress">Called periodically with the number of pages read to compute digests.</param>
internal readonly record struct StateFileOptions(Digest Cluster = default, long ComparedBytes = 0,
    bool ComputesDigests = false, Action<long>? OnProgress = null);

/// <summary>
/// A replica's state on disk: always the image of a stable checkpoint. The image is mapped copy-on-write, so execution
/// never changes the file. <see cref="Save"/> moves it to a later stable checkpoint through a redo journal, so a crash
/// at any moment leaves one checkpoint or the other. A large state transfer saves partial states in the same way. Linux
/// only.
/// </summary>
internal sealed class StateFile : IDisposable
{
    /// <summary>The dirty bytes at which the state should be saved, to bound memory use.</summary>
    public const long LargeBytes = 64L << 20;

    /// <summary>
    /// Enough for a save that starts early, and for the image's growth after others have filled the disk.
    /// </summary>
    public const long ReserveBytes = 24 << 20;

    /// <summary>The most that the journal retains while the replica is idle.</summary>
    public const long UsualJournalBytes = 128 << 20;

    /// <summary>
    /// <see cref="JournalBytes"/> on a disk with free space; see <see cref="VoteLogFile.MaxRetainedBytes"/>.
    /// </summary>
    internal const long BusyJournalBytes = 256 << 20;

    private readonly IStateDisk _disk;
    private readonly JournalReserve _reserve;
    private readonly MetaFile _metaFile;
    private IImageMemory _image;
    private StoredDigests _digests;
    private StateMeta _meta;
    private ImageSave? _save;

    // A complete journal that is not fully applied, because an earlier save failed half way.
    private StateJournal? _pending;

    // The image was found not to match its checkpoint, and no save has succeeded since.
    private bool _isUnknown;

    // The last save has failed for lack of space.
    private bool _wasFull;

    private StateFile(IStateDisk disk, FoundImage found)
    {
        (_disk, _meta, PagesChecked) = (disk, found.Meta, found.PagesChecked);
        _reserve = new JournalReserve(disk);
        _metaFile = new MetaFile(disk, _reserve, found.Written);
        _image = disk.MapImage();
        try
        {
            _digests = disk.MapDigests();
        }
        catch
        {
            _image.Dispose();
            throw;
        }
        State = new PagedState(_meta.Layout, _meta.Checkpoint, _image, _digests) { Grower = Grow };
    }

    public PagedState State { get; }

    public StateFileStatus Status { get; private set; }

    /// <summary>The status in words, for the log and the operator.</summary>
    public string StatusText { get; private set; } = "";

    /// <summary>
    /// The number of used pages whose digests were computed at startup; zero if the stored digests were valid.
    /// </summary>
    public long PagesChecked { get; }

    /// <summary>The checkpoint that the image on disk holds.</summary>
    public SeqNum SavedCheckpoint => _meta.Checkpoint;

    /// <summary>Bytes modified in memory since the last completed save.</summary>
    public long UnsavedBytes => (State.Dirty.Count + State.Saving.Count - State.ClearedPages) * PagedState.PageBytes;

    /// <summary>
    /// Bytes zeroed since the last save. They take no memory, but occupy the disk until they are saved.
    /// </summary>
    public long ClearedBytes => State.ClearedPages * PagedState.PageBytes;

    /// <summary>The most that the journal retains between saves. Lowered when the disk is nearly full.</summary>
    public long JournalBytes { get => _reserve.MaxRetainedBytes; set => _reserve.MaxRetainedBytes = value; }

    /// <summary>The journal's size beyond its reserve; negative if the reserve could not be allocated.</summary>
    public long JournalExcessBytes => _reserve.ExcessBytes;

    public bool IsSaving => _save != null;

    /// <summary>A failed save has left a complete journal, which must be applied before any other save.</summary>
    internal bool HasPendingJournal => _pending is not null;

    /// <inheritdoc cref="StateMeta.IsPartial"/>
    internal bool IsPartial => _meta.IsPartial;

    /// <summary>
    /// Opens or creates the state in a directory, and completes an interrupted save. Pages are verified against their
    /// digests lazily, before their first use. The files are marked as in use until a save records a clean stop. A
    /// damaged state opens as untrusted (<see cref="PagedState.IsTrusted"/>), and its files stay unchanged until it has
    /// been repaired and saved.
    /// </summary>
    /// <param name="sizeBytes">A multiple of the page size; the size that the files were created with.</param>
    /// <param name="cluster">The cluster that the files must belong to; zero for any.</param>
    /// <exception cref="StateFileException">
    /// Another process has the files, they are of another size or cluster, or I/O fails.
    /// </exception>
    public static StateFile Open(string directory, long sizeBytes, Digest cluster = default) =>
        Open(directory, sizeBytes, new StateFileOptions(cluster));

    public static StateFile Open(string directory, long sizeBytes, in StateFileOptions options) =>
        Open(SystemStorage.Instance, directory, sizeBytes, options);

    internal static StateFile Open(IStorageSystem system, string directory, long sizeBytes, in StateFileOptions options)
    {
        IStateDisk? disk = null;
        try
        {
            disk = new StateDisk(system, directory);
            return Open(disk, sizeBytes, options);
        }
        catch (Exception e) when (e is not StateFileException and (IOException or UnauthorizedAccessException))
        {
            disk?.Dispose();
            throw new StateFileException($"cannot open the state in {directory}: {e.Message}", e);
        }
        catch
        {
            disk?.Dispose();
            throw;
        }
    }

    internal static StateFile Open(IStateDisk disk, long sizeBytes, in StateFileOptions options = default)
    {
        BfsAssert.That(sizeBytes > 0 && sizeBytes % PagedState.PageBytes == 0);
        var found = new FoundImage(disk, sizeBytes, options.Cluster);
        found.CheckPages(options);
        var file = new StateFile(disk, found);
        try
        {
            file.Load(found, options.ComparedBytes);
        }
        catch
        {
            file.State.Dispose();
            throw;
        }
        return file;
    }

    /// <summary>
    /// Brings the image to the retained checkpoint <paramref name="stable"/>, and releases the memory of pages that now
    /// equal the file. After an exception the state in memory is unchanged, the image holds an earlier checkpoint or
    /// can be completed from the journal, and the save may be retried.
    /// </summary>
    /// <param name="cleanStop">Nothing will be executed afterwards, so the next start may trust the image.</param>
    /// <exception cref="StateFileException">I/O failed, for example on a full disk.</exception>
    public void Save(SeqNum stable, bool cleanStop = false)
    {
        BeginSave(stable, cleanStop);
        RunSave();
        EndSave();
    }

    /// <summary>
    /// The first step: writes the dirty pages as of the checkpoint. Pages beyond the image's used range go directly to
    /// their place, the others to the journal. Afterwards the state may be modified and the checkpoint discarded.
    /// </summary>
    /// <exception cref="StateFileException">I/O failed; no save is in progress.</exception>
    public void BeginSave(SeqNum stable, bool cleanStop = false)
    {
        BeginWriting(stable, cleanStop);
        _ = TryWrite(int.MaxValue);
        ThrowIfFailed();
    }

    /// <summary>
    /// Starts the first step, which <see cref="TryWrite"/> continues. The state may be modified and the checkpoint
    /// discarded at once.
    /// </summary>
    /// <exception cref="StateFileException">I/O failed; no save is in progress.</exception>
    internal void BeginWriting(SeqNum stable, bool cleanStop = false)
    {
        // Saving a damaged state as a checkpoint would give it a valid digest.
        BfsAssert.That((State.IsTrusted || State.IsPartial) && !IsSaving);
        BfsAssert.That(State.HasCheckpoint(stable) && stable >= SavedCheckpoint);
        StateMeta target = _meta with
        {
            Checkpoint = stable,
            Root = State.CheckpointDigest(stable),
            CleanStop = cleanStop,
            Used = State.EndOfUse(stable),
            IsPartial = State.IsPartial,
        };
        try
        {
            FinishPending();
        }
        catch (IOException e)
        {
            throw CannotSave(target, e);
        }
        State.BeginSave(stable);
        _save = new ImageSave(_disk, _reserve, State, _meta, target);
        if (_wasFull && !_isUnknown && (target.IsPartial || _meta.IsPartial))
        {
            _meta = _meta with { IsPartial = true, Checkpoint = stable };
            _save.MakeRoom(_metaFile, _meta);
        }
        _save.Begin();
    }

    /// <summary>Continues the first step.</summary>
    /// <param name="pages">The approximate number of pages to write.</param>
    /// <returns>Whether the step is complete. <see cref="EndSave"/> reports a failure.</returns>
    internal bool TryWrite(int pages) => _save!.TryWrite(pages);

    /// <summary>
    /// The second step, on any thread: syncs what was written, then applies the journal to the image.
    /// <see cref="EndSave"/> reports a failure.
    /// </summary>
    public void RunSave() => _save!.Commit(_metaFile);

    /// <summary>The last step: releases the memory of pages that now equal the file.</summary>
    /// <exception cref="StateFileException">The second step failed; see <see cref="Save"/>.</exception>
    public void EndSave()
    {
        while (!TryEndSave(int.MaxValue))
        {
        }
    }

    /// <summary>
    /// Continues the last step, which may take long. The state may be used and modified between calls.
    /// </summary>
    /// <param name="pages">The approximate number of pages to release.</param>
    /// <returns>Whether the step is complete.</returns>
    /// <exception cref="StateFileException">The second step failed; see <see cref="Save"/>.</exception>
    internal bool TryEndSave(int pages)
    {
        ThrowIfFailed();
        if (!_save!.TryRemap(_image, _digests, pages))
        {
            return false;
        }
        (_meta, _save) = (_save.Target, null);
        State.EndSave(saved: true);
        (_isUnknown, _wasFull) = (false, false);
        if (_meta.CleanStop)
        {
            _reserve.Truncate();
        }
        else
        {
            _reserve.Invalidate();
        }
        return true;
    }

    /// <summary>Preallocates the reserve if the disk has space. Must not be called during a save.</summary>
    public void KeepReserve() => _reserve.Keep();

    internal void TruncateIdleJournal() => _reserve.TruncateIdle();

    /// <summary>
    /// Disregards the saved checkpoint's number (§4.3.2), so that the next save may be of a lower one. Call it when the
    /// state in memory becomes untrusted. The files stay unchanged until that save.
    /// </summary>
    public void ForgetSaved()
    {
        BfsAssert.That(!State.IsTrusted && _save == null);
        _meta = StateMeta.OfUnknownContent(_meta.Layout) with { Used = _meta.Used, Cluster = _meta.Cluster };
        (_pending, _isUnknown) = (null, true);
    }

    /// <summary>An upper bound of the bytes below an offset that are data in the image, not holes.</summary>
    internal long DataBytesBelow(long limit)
    {
        if (_disk.SeekMayBlock)
        {
            return limit;
        }
        long bytes = 0, from = 0;
        while (from < limit && _disk.TryNextData(StatePart.Image, from, out long start, out from) && start < limit)
        {
            bytes += Math.Min(from, limit) - start;
        }
        return bytes;
    }

    /// <summary>Frees the memory; what was not saved is lost.</summary>
    public void Dispose()
    {
        State.Dispose();
        _disk.Dispose();
    }

    /// <param name="comparedBytes">See <see cref="StateFileOptions.ComparedBytes"/>.</param>
    private void Load(FoundImage found, long comparedBytes)
    {
        _image.ExpectRandomAccess();
        string? problem = found.Problem;
        if (problem == null && !_meta.IsPartial && !State.Compare(0, comparedBytes / PagedState.PageBytes))
        {
            problem = $"{State.Damaged.Count} of the first pages of state.image are not what was saved";
        }
        if (problem != null)
        {
            (Status, StatusText) = (StateFileStatus.Damaged, "the state is damaged: " + problem);
            Distrust(wasBlank: found.Written is { Checkpoint.Value: 0, Root.IsZero: true });
            return;
        }
        (Status, StatusText) = (found.Written, _meta.CleanStop) switch
        {
            (null, _) => (StateFileStatus.New, "a new, blank state"),
            _ when _meta.IsPartial => (StateFileStatus.UncleanStop, "partly fetched: the transfer continues"),
            (_, true) => (StateFileStatus.CleanStop, $"checkpoint {_meta.Checkpoint}, stopped cleanly"),
            _ => (StateFileStatus.UncleanStop,
                $"checkpoint {_meta.Checkpoint}, not stopped cleanly: later work is not saved here"),
        };
        _meta = _meta with { CleanStop = false, Used = State.EndOfUse(_meta.Checkpoint) };
        State.ExpectZerosFrom(_meta.Used);
        _image.ExpectHoleFrom(_meta.Used);
        if (_meta.IsPartial)
        {
            State.KeepPartial();
        }
        _metaFile.Commit(found.Replayed, _meta);
        StateJournal.Invalidate(_disk, JournalBytes);
        // Otherwise a stale header would match again when the same checkpoint is saved once more, before its new pages
        // are durable.
        _disk.Sync(StatePart.Journal);
    }

    /// <summary>The image's intended content is known only if it was blank.</summary>
    private void Distrust(bool wasBlank)
    {
        _meta = StateMeta.OfUnknownContent(_meta.Layout) with { Cluster = _meta.Cluster };
        _isUnknown = true;
        State.GiveUpDamaged();
        State.Distrust();
        if (wasBlank && !State.Audit.IsLarge)
        {
            State.Blank();
        }
    }

    private void ThrowIfFailed()
    {
        if (_save is not { Failure: { } failure } save)
        {
            return;
        }
        (_save, _wasFull) = (null, DurableFile.IsDiskFull(failure));
        State.EndSave(saved: false);
        if (save.JournalIsDurable)
        {
            _pending = save.Journal;
        }
        else
        {
            // The journal's header may be on disk, and the next save overwrites the new pages that the journal relies
            // on. So remove the journal durably.
            _reserve.Truncate(syncs: true);
        }
        throw CannotSave(save.Target, failure);
    }

    private static StateFileException CannotSave(StateMeta target, IOException e) =>
        new($"cannot save the state at checkpoint {target.Checkpoint}: {e.Message}", e);

    private void FinishPending()
    {
        if (_pending is { } pending)
        {
            _reserve.Spend(pending, () => pending.Apply(_disk, _meta.Used));
            _metaFile.Commit(pending, pending.Target);
            _meta = pending.Target;
            _pending = null;
        }
    }

    /// <summary>
    /// Enlarges the files and maps them again (docs/internals/state.md, "Growing"). Replacing state.meta commits that;
    /// until then the files are only longer than it says. A save in progress must have completed its second step.
    /// </summary>
    internal void Grow(TreeLayout grown)
    {
        BfsAssert.That(_save is not { IsWriting: true });
        var digests = new DigestFile(_disk, _meta.Layout);
        _image = ExtendFiles(digests, grown);
        long used = _save is { Failure: null } save ? save.Target.Used : _meta.Used;
        // A failed save may have left pages beyond the used range.
        bool mayHaveMore =
            _disk.SeekMayBlock || _disk.TryNextData(StatePart.Image, used * PagedState.PageBytes, out _, out _);
        _image.ExpectHoleFrom(mayHaveMore ? _meta.Pages : used);
        _image.ExpectRandomAccess();
        _meta = _meta.In(grown);
        _save?.MoveTo(grown);
        State.MoveTo(grown, _image, () =>
        {
            digests.RemoveInterior();
            return _digests = _disk.MapDigests();
        });
    }

    /// <returns>
    /// The new mapping. It is made before the commit, to be sure that a later start can map the files too.
    /// </returns>
    private IImageMemory ExtendFiles(DigestFile digests, TreeLayout grown)
    {
        IImageMemory? image = null;
        try
        {
            if (_save is { Failure: { } failure, JournalIsDurable: true })
            {
                throw new IOException($"a save is incomplete: {failure.Message}", failure.HResult);
            }
            FinishPending();
            _disk.Resize(StatePart.Image, grown.Pages * PagedState.PageBytes);
            _disk.Sync(StatePart.Image);
            image = _disk.MapImage();
            _reserve.Spend(_save?.Journal, () => digests.Extend(grown, _digests));
            // Update state.meta as it is on disk. During a repair of the state, it differs from _meta or is unreadable.
            if (StateMeta.Decode(_disk.ReadMeta()) is { } written)
            {
                _reserve.Spend(_save?.Journal, () => _metaFile.Write(written.In(grown)));
            }
            return image;
        }
        catch (IOException e)
        {
            image?.Dispose();
            if (e is StateFileException || StateMeta.Decode(_disk.ReadMeta())?.Pages == grown.Pages)
            {
                throw;
            }
            _disk.Resize(StatePart.Image, _meta.Pages * PagedState.PageBytes);
            _disk.Resize(StatePart.Digests, _meta.Layout.SizeBytes);
            throw new StateGrowthException(
                $"cannot enlarge the state to {grown.Pages * PagedState.PageBytes} bytes: {e.Message}", e);
        }
    }
}
