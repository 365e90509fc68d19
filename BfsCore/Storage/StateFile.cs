using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>What was found on disk.</summary>
public enum StateFileStatus
{
    /// <summary>Nothing: the state is blank.</summary>
    New,

    /// <summary>A saved checkpoint, after which the process ended in order.</summary>
    CleanStop,

    /// <summary>A saved checkpoint; what the process did after it is not here.</summary>
    UncleanStop,

    /// <summary>
    /// The files do not hold what they say: the state must not be trusted. What is right of it need not be fetched
    /// again.
    /// </summary>
    Damaged,
}

/// <summary>Files that cannot be used as they are or could not be written; the message says what to do.</summary>
public sealed class StateFileException : IOException
{
    public StateFileException() { }
    public StateFileException(string message) : base(message) { }
    public StateFileException(string message, Exception inner) : base(message, inner) { }
}

/// <summary>How a state is to be opened.</summary>
/// <param name="Cluster">What the files must have been made for; zero to take any.</param>
/// <param name="ComparedBytes">So many of the first bytes are compared with their digests at once.</param>
/// <param name="ComputesDigests">
/// All digests are computed anew from what is there, which takes as long as to read it: for a recovery.
/// </param>
/// <param name="OnProgress">Told now and then how many pages were read to compute digests.</param>
public readonly record struct StateFileOptions(Digest Cluster = default, long ComparedBytes = 0,
    bool ComputesDigests = false, Action<long>? OnProgress = null);

/// <summary>
/// A replica's state on disk: always the image of a stable checkpoint. The image is mapped copy-on-write, so that
/// execution never changes the file; <see cref="Save"/> brings it from one stable checkpoint to a later one through a
/// journal, so that a stop at any moment leaves the one or the other. Linux only. This part opens; .Saving saves.
/// </summary>
public sealed unsafe partial class StateFile : IDisposable
{
    /// <summary>Modified bytes from which the state is to be saved, so that they do not fill the memory.</summary>
    public const long LargeBytes = 64L << 20;

    private readonly IStateDisk _disk;
    private readonly IImageMemory _image;
    private readonly StoredDigests _digests;
    private StateMeta _meta;

    // What state.meta says; not yet _meta when a journal was replayed at the start.
    private StateMeta? _written;

    // A complete journal that the image does not hold yet: an earlier save failed half way, say on a full disk.
    private StateJournal? _pending;

    private StateFile(IStateDisk disk, StateMeta meta, StateMeta? written)
    {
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
        State = new PagedState(meta.Pages, meta.Checkpoint, _image, _digests);
    }

    public PagedState State { get; }

    public StateFileStatus Status { get; private set; }

    /// <summary>The status in words, for the log and the operator.</summary>
    public string StatusText { get; private set; } = "";

    /// <summary>
    /// Pages that the start found in use and computed the digests of; none when the digests were there.
    /// </summary>
    public long PagesChecked { get; private set; }

    /// <summary>The checkpoint that the image on disk holds.</summary>
    public SeqNum SavedCheckpoint => _meta.Checkpoint;

    /// <summary>Bytes modified in memory since the last save that has ended.</summary>
    public long UnsavedBytes => (State.Dirty.Count + State.Saving.Count - State.ClearedPages) * PagedState.PageBytes;

    /// <summary>What became zeros meanwhile without taking memory, and takes up the disk until it is saved.</summary>
    public long ClearedBytes => State.ClearedPages * PagedState.PageBytes;

    /// <summary>
    /// Opens or creates the state in a directory, and finishes a save that was interrupted. Pages are compared with
    /// their digests later, before they are first relied on. From here on the files count as in use, until a save says
    /// that the process ends. A damaged state opens too, as one that is not trusted
    /// (<see cref="PagedState.IsTrusted"/>): its files change only when it was made whole and is saved.
    /// </summary>
    /// <param name="sizeBytes">A multiple of the page size; must be what the files were made with.</param>
    /// <param name="cluster">What the files must have been made for; zero to take any.</param>
    /// <exception cref="StateFileException">
    /// Another process has the files, they are of another size or cluster, or I/O fails.
    /// </exception>
    public static StateFile Open(string directory, long sizeBytes, Digest cluster = default) =>
        Open(directory, sizeBytes, new StateFileOptions(cluster));

    /// <summary>The same, with more to say.</summary>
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
        long pages = sizeBytes / PagedState.PageBytes;
        byte[] metaBytes = disk.ReadMeta();
        StateMeta? written = StateMeta.Decode(metaBytes);
        StateMeta? found = written;
        RefuseLater(metaBytes);
        RefuseOthers(found, sizeBytes, options.Cluster);
        string? problem = FirstProblem(disk, metaBytes, found, sizeBytes);
        var digests = new DigestFile(disk, pages);
        if (problem == null && found != null)
        {
            found = Replay(disk, found.Value);
        }
        StateMeta meta = (found ?? Nothing(pages)) with { Cluster = options.Cluster };
        // Also if the length is right: a first start may have been killed before it was synced.
        if (found == null || disk.Length(StatePart.Image) != sizeBytes)
        {
            disk.Resize(StatePart.Image, sizeBytes);
            disk.Sync(StatePart.Image);
        }
        long computed = 0;
        bool hadDigests = problem == null && digests.Has(meta.Root);
        if (options.ComputesDigests || !hadDigests)
        {
            computed = digests.Build(meta.Used, options.OnProgress);
            problem ??= digests.Root == meta.Root
                ? null : $"state.image does not have the digest of checkpoint {meta.Checkpoint}";
        }
        // An image that is not the one described may be a good one of another checkpoint: nothing of it is removed.
        if (hadDigests || problem == null)
        {
            PunchUnused(disk, StatePart.Image, meta.Used * PagedState.PageBytes, sizeBytes);
            PunchUnused(disk, StatePart.Digests, meta.Used * Digest.SizeBytes, pages * Digest.SizeBytes);
        }
        else if (meta.Used < pages && disk.TryNextData(StatePart.Image, meta.Used * PagedState.PageBytes, out _, out _))
        {
            computed = digests.Build(pages, options.OnProgress);
        }
        var file = new StateFile(disk, meta, written) { PagesChecked = computed };
        try
        {
            file.Load(problem, isNew: found == null, options.ComparedBytes);
        }
        catch
        {
            file.State.Dispose();
            throw;
        }
        return file;
    }

    /// <summary>
    /// What was saved was of no checkpoint, whatever number it had (§4.3.2): the next save may be of a lower one. To be
    /// called when the state in memory is distrusted. The files stay as they are until then.
    /// </summary>
    public void ForgetSaved()
    {
        BfsAssert.That(!State.IsTrusted && _save == null);
        _meta = Nothing(_meta.Pages) with { Used = _meta.Used, Cluster = _meta.Cluster };
        _pending = null;
    }

    /// <summary>Frees the memory; what was not saved is lost.</summary>
    public void Dispose()
    {
        State.Dispose();
        _disk.Dispose();
    }

    private static void RefuseLater(ReadOnlySpan<byte> meta)
    {
        uint version = StateMeta.VersionOf(meta);
        if (version > StateMeta.Version)
        {
            throw new StateFileException($"the saved state is of version {version}, and this release of BFS reads up "
                + $"to {StateMeta.Version}: start the replica with the release that saved it, or a later one");
        }
    }

    /// <summary>Files that are whole but not this replica's are left alone.</summary>
    private static void RefuseOthers(StateMeta? meta, long sizeBytes, Digest cluster)
    {
        if (meta is { } m && m.Pages != sizeBytes / PagedState.PageBytes)
        {
            throw new StateFileException(
                $"the saved state has {m.Pages * PagedState.PageBytes} bytes, the cluster file "
                + $"says {sizeBytes}: the size of a state cannot change");
        }
        if (meta is { Cluster.IsZero: false } other && !cluster.IsZero && other.Cluster != cluster)
        {
            throw new StateFileException(
                "the saved state was made for another cluster: its replicas have other keys, or another mode. "
                + "Move state.image, state.journal and state.meta away if they are not needed");
        }
    }

    private static string? FirstProblem(IStateDisk disk, byte[] metaBytes, StateMeta? meta, long sizeBytes)
    {
        long imageBytes = disk.Length(StatePart.Image);
        bool blank = meta == null && metaBytes.Length == 0
            && !disk.TryNextData(StatePart.Image, 0, out _, out _);
        if (imageBytes > sizeBytes && !blank)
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
    /// Finishes a save whose journal is complete: an older journal changes nothing, since it was applied.
    /// </summary>
    private static StateMeta Replay(IStateDisk disk, StateMeta meta)
    {
        StateJournal? journal = StateJournal.Read(disk);
        if (journal == null || journal.Target.Pages != meta.Pages || journal.Target.Checkpoint < meta.Checkpoint)
        {
            return meta;
        }
        // The last process may have ended before it synced the journal.
        disk.Sync(StatePart.Journal);
        // Digests without a root were rejected or are half built: an update could give them the right one.
        var digests = new DigestFile(disk, meta.Pages);
        try
        {
            journal.Apply(disk, meta.Used, skipsDigests: digests.Exists && digests.Root.IsZero);
        }
        catch (IOException e) when (digests.Exists && !DurableFile.IsDiskFull(e))
        {
            // The digests may have a bad sector, and can be rebuilt. Any other failure repeats itself.
            digests.Invalidate();
            journal.Apply(disk, meta.Used, skipsDigests: true);
        }
        bool alreadyApplied = journal.Target.Checkpoint == meta.Checkpoint && journal.Target.Root == meta.Root;
        return alreadyApplied ? meta : journal.Target with { Cluster = meta.Cluster };
    }

    /// <summary>No checkpoint, in an image of which nothing is known.</summary>
    private static StateMeta Nothing(long pages) => new(pages, default, default, CleanStop: false, Used: pages);

    /// <summary>What a save left that did not come to its end. A file system without holes has zeros there.</summary>
    private static void PunchUnused(IStateDisk disk, StatePart part, long from, long to)
    {
        const int MostBytes = 1 << 20;
        byte[] piece = [];
        while (from < to && disk.TryNextData(part, from, out long start, out long end) && start < to)
        {
            int length = (int)Math.Min(MostBytes, Math.Min(end, to) - start);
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
    private void Load(string? problem, bool isNew, long comparedBytes)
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
            WriteMeta(_meta);
            StateJournal.Void(_disk, JournalBytes);
            // The header of an incomplete journal would fit again when the same checkpoint is saved once more, before
            // its new pages are on the disk.
            _disk.Sync(StatePart.Journal);
        }
        else
        {
            Distrust(wasBlank: _written is { Checkpoint.Value: 0, Root.IsZero: true });
        }
    }

    /// <summary>What the image was meant to be is known only if it was blank.</summary>
    private void Distrust(bool wasBlank)
    {
        _meta = Nothing(_meta.Pages) with { Cluster = _meta.Cluster };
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

    private void WriteMeta(StateMeta meta)
    {
        if (meta != _written)
        {
            _written = null;
            _disk.ReplaceMeta(meta.Encode());
            _written = meta;
        }
    }
}
