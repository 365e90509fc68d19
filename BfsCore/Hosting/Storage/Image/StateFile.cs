using System.ComponentModel;
using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>What opening found on disk.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum StateFileStatus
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
/// <param name="ComputesDigests">Recomputes all digests, which reads the whole image; for a recovery.</param>
/// <param name="OnProgress">Called periodically with the number of pages read to compute digests.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct StateFileOptions(Digest Cluster = default, long ComparedBytes = 0,
    bool ComputesDigests = false, Action<long>? OnProgress = null)
{
    /// <summary>The pages that the vote log refers to above a checkpoint, if it shares the image.</summary>
    internal Func<SeqNum, IEnumerable<long>>? LoggedPages { get; init; }
}

/// <summary>
/// A replica's state on disk: always the image of a stable checkpoint. The image is mapped copy-on-write, so execution
/// never changes the file. <see cref="Save"/> moves it to a later stable checkpoint through a redo journal, so a crash
/// at any moment leaves one checkpoint or the other. Linux only.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed unsafe partial class StateFile : IDisposable
{
    /// <summary>The dirty bytes at which the state should be saved, to bound memory use.</summary>
    public const long LargeBytes = 64L << 20;

    private readonly IStateDisk _disk;
    private IImageMemory _image;
    private StoredDigests _digests;
    private StateMeta _meta;

    // The content of state.meta, which lags _meta after a journal was replayed at startup.
    private StateMeta? _written;

    // A complete journal that is not fully applied, because an earlier save failed half way.
    private StateJournal? _pending;

    // No save has ended since the image was found not to be its checkpoint's.
    private bool _isUnknown;

    private StateFile(IStateDisk disk, StateMeta meta, StateMeta? written)
    {
        IsShared = written?.IsShared ?? false;
        _disk = disk;
        _meta = meta;
        _written = written;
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
        State = new PagedState(meta.Layout, meta.Checkpoint, _image, _digests) { Grower = Grow };
    }

    public PagedState State { get; }

    public StateFileStatus Status { get; private set; }

    /// <summary>The status in words, for the log and the operator.</summary>
    public string StatusText { get; private set; } = "";

    /// <summary>
    /// The number of used pages whose digests were computed at startup; zero if the stored digests were valid.
    /// </summary>
    public long PagesChecked { get; private set; }

    /// <summary>The checkpoint that the image on disk holds.</summary>
    public SeqNum SavedCheckpoint => _meta.Checkpoint;

    /// <summary>Bytes modified in memory since the last completed save.</summary>
    public long UnsavedBytes => (State.Dirty.Count + State.Saving.Count - State.ClearedPages) * PagedState.PageBytes;

    /// <summary>
    /// Bytes zeroed since the last save. They take no memory, but occupy the disk until they are saved.
    /// </summary>
    public long ClearedBytes => State.ClearedPages * PagedState.PageBytes;

    /// <inheritdoc cref="StateMeta.IsShared"/>
    internal bool IsShared { get; private set; }

    internal SharedImage Shared => _disk.Shared!;

    internal IImageTenant? Tenant { get; set; }

    /// <summary>Whether vacant pages may be written now.</summary>
    internal bool MayPlace => IsShared && State.IsTrusted && !_isUnknown;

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

    /// <summary>Opens or creates the state in a directory, with options.</summary>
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
        byte[] metaBytes = disk.ReadMeta();
        StateMeta? written = StateMeta.Decode(metaBytes);
        StateMeta? found = written;
        RefuseLaterVersion(metaBytes);
        RefuseForeignState(found, sizeBytes, options.Cluster);
        TreeLayout layout = found?.Layout ?? GuessLayout(disk, sizeBytes);
        long pages = layout.Pages;
        sizeBytes = pages * PagedState.PageBytes;
        string? problem = FirstProblem(disk, metaBytes, found, sizeBytes);
        var digests = new DigestFile(disk, layout);
        if (found != null && disk.Length(StatePart.Digests) > layout.SizeBytes)
        {
            // Growing was interrupted before it replaced state.meta.
            disk.Resize(StatePart.Digests, layout.SizeBytes);
        }
        StateJournal? journal = problem == null && found != null ? ReadJournal(disk)?.For(found.Value) : null;
        if (journal != null)
        {
            found = Replay(disk, journal, found!.Value);
        }
        StateMeta meta = (found ?? UnknownContent(layout)) with { Cluster = options.Cluster };
        // Even if the length is right: the first start may have been killed before it synced.
        if (found == null || disk.Length(StatePart.Image) != sizeBytes)
        {
            disk.Resize(StatePart.Image, sizeBytes);
            disk.Sync(StatePart.Image);
        }
        long computed = 0;
        bool hadDigests = problem == null && digests.Has(meta.Root);
        bool isShared = written is { IsShared: true } || disk.Shared is { HasRegions: true };
        using StraySearch? search = problem == null && isShared
            ? FindStrays(disk, meta, options, ref hadDigests) : null;
        PageSet? strays = search?.Strays;
        if (options.ComputesDigests || !hadDigests)
        {
            computed = digests.Build(meta.Used, options.OnProgress, strays);
            problem ??= digests.Root == meta.Root
                ? null : $"state.image does not have the digest of checkpoint {meta.Checkpoint}";
        }
        // An image that does not match its metadata may be a good image of another checkpoint, so remove nothing.
        if (hadDigests || problem == null)
        {
            for (long first = meta.Used, end; first < pages; first = end + 1)
            {
                end = strays?.Next(first) is >= 0 and long stray ? stray : pages;
                PunchUnused(disk, StatePart.Image, first * PagedState.PageBytes, end * PagedState.PageBytes);
            }
            PunchUnused(disk, StatePart.Digests, meta.Used * Digest.SizeBytes, pages * Digest.SizeBytes);
        }
        else if (meta.Used < pages && disk.TryNextData(StatePart.Image, meta.Used * PagedState.PageBytes, out _, out _))
        {
            computed = digests.Build(pages, options.OnProgress, strays);
        }
        var file = new StateFile(disk, meta, written) { PagesChecked = computed };
        try
        {
            for (long page = strays?.Next(0) ?? -1; page >= 0; page = strays!.Next(page + 1))
            {
                file.State.ClearStray(page);
            }
            file.Load(problem, isNew: found == null, options.ComparedBytes, journal);
        }
        catch
        {
            file.State.Dispose();
            throw;
        }
        return file;
    }

    /// <summary>
    /// Disregards the saved checkpoint's number (§4.3.2), so that the next save may be of a lower one. Call it when the
    /// state in memory becomes untrusted. The files stay unchanged until that save.
    /// </summary>
    public void ForgetSaved()
    {
        BfsAssert.That(!State.IsTrusted && _save == null);
        _meta = UnknownContent(_meta.Layout) with { Used = _meta.Used, Cluster = _meta.Cluster };
        (_pending, _isUnknown) = (null, true);
    }

    /// <summary>Lets the vote log share the image. The first time it blocks for the disk, between two saves.</summary>
    /// <returns><see cref="MayPlace"/>.</returns>
    internal bool TryShare()
    {
        if (!IsShared && State.IsTrusted && !_isUnknown && !IsSaving && _pending is null)
        {
            try
            {
                InvalidateJournalDurably();
                IsShared = true;
                WriteMeta(_meta);
            }
            catch (IOException)
            {
                IsShared = false;
            }
        }
        return MayPlace;
    }

    /// <summary>How much of the image below an offset may be no hole.</summary>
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

    /// <param name="hasDigests">Becomes false if they turn out to be damaged.</param>
    private static StraySearch FindStrays(IStateDisk disk, StateMeta meta, in StateFileOptions options,
        ref bool hasDigests)
    {
        var search = new StraySearch(disk, meta, options.LoggedPages?.Invoke(meta.Checkpoint).ToHashSet() ?? []);
        try
        {
            hasDigests = hasDigests && search.TryFindAll(disk.Shared?.ReadRegions() ?? []);
            if (!hasDigests)
            {
                search.FindLogged();
            }
            else if (options.ComputesDigests)
            {
                search.PunchUnlogged();
            }
            return search;
        }
        catch
        {
            search.Dispose();
            throw;
        }
    }

    /// <summary>Replaying an applied journal could erase a page that was placed since.</summary>
    private void InvalidateJournalDurably()
    {
        StateJournal.Invalidate(_disk, long.MaxValue);
        _disk.Sync(StatePart.Journal);
    }

    private static void RefuseLaterVersion(ReadOnlySpan<byte> meta)
    {
        uint version = StateMeta.VersionOf(meta);
        if (version > StateMeta.Version)
        {
            throw new StateFileException($"the saved state is of version {version}, and this release of BFS reads up "
                + $"to {StateMeta.Version}: start the replica with the release that saved it, or a later one");
        }
    }

    /// <summary>Refuses intact files of another size or cluster, without touching them.</summary>
    private static void RefuseForeignState(StateMeta? meta, long sizeBytes, Digest cluster)
    {
        if (meta is { } m && m.FoundingPages != sizeBytes / PagedState.PageBytes)
        {
            throw new StateFileException(
                $"the saved state was made with {m.FoundingPages * PagedState.PageBytes} bytes, the cluster file "
                + $"says {sizeBytes}: the size of a state cannot change by an edit");
        }
        if (meta is { Cluster.IsZero: false } other && !cluster.IsZero && other.Cluster != cluster)
        {
            throw new StateFileException(
                "the saved state was made for another cluster: its replicas have other keys, or another mode. "
                + "Move state.image, state.journal and state.meta away if they are not needed");
        }
    }

    /// <summary>Without metadata, an image that has content and is longer than at first must have grown.</summary>
    private static TreeLayout GuessLayout(IStateDisk disk, long foundingBytes)
    {
        long founding = foundingBytes / PagedState.PageBytes;
        long pages = disk.Length(StatePart.Image) / PagedState.PageBytes;
        bool hasGrown = pages > founding && pages <= TreeLayout.MaxPages
            && disk.TryNextData(StatePart.Image, 0, out _, out _);
        return new TreeLayout(hasGrown ? pages : founding, founding);
    }

    private static string? FirstProblem(IStateDisk disk, byte[] metaBytes, StateMeta? meta, long sizeBytes)
    {
        long imageBytes = disk.Length(StatePart.Image);
        bool blank = meta == null && metaBytes.Length == 0
            && !disk.TryNextData(StatePart.Image, 0, out _, out _);
        // An interrupted growth leaves only a hole there.
        if (imageBytes > sizeBytes && disk.TryNextData(StatePart.Image, sizeBytes, out _, out _))
        {
            throw new StateFileException($"state.image has {imageBytes} bytes instead of {sizeBytes}");
        }
        if (meta == null && metaBytes.Length > 0)
        {
            return "state.meta is damaged";
        }
        if (meta == null && !blank)
        {
            return "state.meta is missing beside a state.image that is not empty";
        }
        return meta != null && imageBytes < sizeBytes
            ? $"state.image has {imageBytes} bytes instead of {sizeBytes}"
            : null;
    }

    /// <summary>
    /// An unreadable journal counts as incomplete, like a damaged one. If it was partly applied, the digests show that.
    /// </summary>
    private static StateJournal? ReadJournal(IStateDisk disk)
    {
        try
        {
            return StateJournal.Read(disk);
        }
        catch (IOException)
        {
            // Changing part of a bad sector would have to read it.
            disk.Resize(StatePart.Journal, 0);
            return null;
        }
    }

    /// <summary>Completes a save whose journal is complete.</summary>
    private static StateMeta Replay(IStateDisk disk, StateJournal journal, StateMeta meta)
    {
        // The previous process may have crashed before it synced the journal.
        disk.Sync(StatePart.Journal);
        // Digests without a root were rejected or are half built: an update could give them the right one. Those of
        // an empty state have no root either, but are sound, and only they identify strays.
        var digests = new DigestFile(disk, meta.Layout);
        try
        {
            bool skipsDigests = digests.Exists && digests.Root.IsZero && meta.Used > 0;
            SpendReserve(disk, journal, () => journal.Apply(disk, meta.Used, skipsDigests));
        }
        catch (IOException e) when (digests.Exists && !DurableFile.IsDiskFull(e))
        {
            // The digests may have a bad sector, and can be rebuilt. Any other failure repeats itself.
            digests.Invalidate();
            SpendReserve(disk, journal, () => journal.Apply(disk, meta.Used, skipsDigests: true));
        }
        bool alreadyApplied = journal.Target.Checkpoint == meta.Checkpoint && journal.Target.Root == meta.Root;
        if (alreadyApplied)
        {
            return meta;
        }
        StateMeta target = journal.Target with { Cluster = meta.Cluster };
        if (meta.Used == 0)
        {
            // Before a rebuild can leave half-built digests, which would pass for those of the empty state.
            SpendReserve(disk, journal, () => disk.ReplaceMeta((target with { IsShared = meta.IsShared }).Encode()));
        }
        return target;
    }

    /// <summary>Metadata for an image of unknown content.</summary>
    private static StateMeta UnknownContent(TreeLayout layout) =>
        new StateMeta(layout.Pages, default, default, CleanStop: false, Used: layout.Pages).In(layout);

    /// <summary>
    /// Removes what an interrupted save left beyond the used range. A file system without holes has zeros there.
    /// </summary>
    private static void PunchUnused(IStateDisk disk, StatePart part, long from, long to)
    {
        const int MaxBytes = 1 << 20;
        byte[] piece = [];
        while (from < to && disk.TryNextData(part, from, out long start, out long end) && start < to)
        {
            int length = (int)Math.Min(MaxBytes, Math.Min(end, to) - start);
            piece = piece.Length < length ? new byte[length] : piece;
            if (!ReadsAsZeros(disk, part, start, piece.AsSpan(0, length)))
            {
                disk.Punch(part, start, length);
            }
            from = start + length;
        }
    }

    /// <summary>False for a bad sector too: in unused space it must not keep the replica from starting.</summary>
    private static bool ReadsAsZeros(IStateDisk disk, StatePart part, long offset, Span<byte> buffer)
    {
        try
        {
            disk.Read(part, offset, buffer);
            return !buffer.ContainsAnyExcept((byte)0);
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <param name="comparedBytes">See <see cref="StateFileOptions.ComparedBytes"/>.</param>
    /// <param name="replayed">The journal that this start has applied.</param>
    private void Load(string? problem, bool isNew, long comparedBytes, StateJournal? replayed)
    {
        _image.ExpectRandomAccess();
        if (problem == null && !State.Compare(0, comparedBytes / PagedState.PageBytes))
        {
            problem = $"{State.Damaged.Count} of the first pages of state.image are not what was saved";
        }
        Report(problem, isNew);
        if (problem == null)
        {
            _meta = _meta with { CleanStop = false, Used = State.EndOfUse(_meta.Checkpoint) };
            State.ExpectZerosFrom(_meta.Used);
            _image.ExpectHoleFrom(_meta.Used);
            CommitMeta(replayed, _meta);
            StateJournal.Invalidate(_disk, JournalBytes);
            // Otherwise a stale header would match again when the same checkpoint is saved once more, before its new
            // pages are durable.
            _disk.Sync(StatePart.Journal);
        }
        else
        {
            Distrust(wasBlank: _written is { Checkpoint.Value: 0, Root.IsZero: true });
        }
    }

    /// <summary>The image's intended content is known only if it was blank.</summary>
    private void Distrust(bool wasBlank)
    {
        _meta = UnknownContent(_meta.Layout) with { Cluster = _meta.Cluster };
        _isUnknown = true;
        State.GiveUpDamaged();
        State.Distrust();
        if (wasBlank)
        {
            State.Blank();
        }
    }

    private void Report(string? problem, bool isNew)
    {
        (Status, StatusText) = problem != null ? (StateFileStatus.Damaged, "the state is damaged: " + problem)
            : isNew ? (StateFileStatus.New, "a new, blank state")
            : _meta.CleanStop ? (StateFileStatus.CleanStop, $"checkpoint {_meta.Checkpoint}, stopped cleanly")
            : (StateFileStatus.UncleanStop,
                $"checkpoint {_meta.Checkpoint}, not stopped cleanly: later work is not saved here");
    }

    /// <summary>
    /// Enlarges the files and maps them again (docs/internals/state.md, "Growing"). Replacing state.meta commits that;
    /// until then the files are only longer than it says. A save in progress must have completed its second step.
    /// </summary>
    internal void Grow(TreeLayout grown)
    {
        BfsAssert.That(_save?.Writing is null);
        Tenant?.AwaitWrites();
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

    /// <returns>The new mapping. It precedes the commit, because a start must be able to map the files.</returns>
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
            SpendReserve(_save?.Journal, () => digests.Extend(grown, _digests));
            // While the state is being repaired, state.meta describes another content than _meta, or none.
            if (StateMeta.Decode(_disk.ReadMeta()) is { } written)
            {
                SpendReserve(_save?.Journal, () => WriteMeta(written.In(grown)));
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

    private void WriteMeta(StateMeta meta)
    {
        meta = meta with { IsShared = IsShared };
        if (meta != _written)
        {
            _written = null;
            _disk.ReplaceMeta(meta.Encode());
            _written = meta;
        }
    }
}
