using BfsCore.Hosting.Storage;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>What a start finds in a state's files, once it has completed or undone an interrupted save.</summary>
internal sealed class FoundImage
{
    private readonly IStateDisk _disk;
    private readonly DigestFile _digests;

    /// <param name="cluster">See <see cref="StateFileOptions.Cluster"/>.</param>
    public FoundImage(IStateDisk disk, long sizeBytes, Digest cluster)
    {
        byte[] metaBytes = disk.ReadMeta();
        StateMeta? found = Written = StateMeta.Decode(metaBytes);
        RefuseLaterVersion(metaBytes);
        RefuseForeignState(found, sizeBytes, cluster);
        TreeLayout layout = found?.Layout ?? GuessLayout(disk, sizeBytes);
        Problem = FirstProblem(disk, metaBytes, found, layout.Pages * PagedState.PageBytes);
        (_disk, _digests) = (disk, new DigestFile(disk, layout));
        if (found != null && disk.Length(StatePart.Digests) > layout.SizeBytes)
        {
            // Growing was interrupted before it replaced state.meta.
            disk.Resize(StatePart.Digests, layout.SizeBytes);
        }
        if (Problem == null && found != null && ReadJournal(disk)?.For(found.Value) is { } journal)
        {
            Replayed = journal;
            found = Replay(disk, journal, found.Value);
        }
        Meta = (found ?? StateMeta.OfUnknownContent(layout)) with { Cluster = cluster };
    }

    /// <summary>What state.meta held; null if it was missing or damaged.</summary>
    public StateMeta? Written { get; }

    /// <summary>What the image should hold now.</summary>
    public StateMeta Meta { get; }

    /// <summary>The journal that this start has applied.</summary>
    public StateJournal? Replayed { get; }

    /// <summary>Why the image must not be trusted; null if it may.</summary>
    public string? Problem { get; private set; }

    /// <inheritdoc cref="StateFile.PagesChecked"/>
    public long PagesChecked { get; private set; }

    /// <summary>Gives the image its length, builds the digests if necessary, and clears the unused range.</summary>
    public void CheckPages(in StateFileOptions options)
    {
        (long usedBytes, long sizeBytes) = (Meta.Used * PagedState.PageBytes, Meta.Pages * PagedState.PageBytes);
        // Even if the length is right: the first start may have been killed before it synced.
        if (Written == null || _disk.Length(StatePart.Image) != sizeBytes)
        {
            _disk.Resize(StatePart.Image, sizeBytes);
            _disk.Sync(StatePart.Image);
        }
        bool hadDigests = Problem == null && _digests.Has(Meta.Root);
        if (options.ComputesDigests || !hadDigests)
        {
            PagesChecked = _digests.Build(Meta.Used, options.OnProgress);
            if (Problem == null && _digests.Root != Meta.Root)
            {
                Problem = $"state.image does not have the digest of checkpoint {Meta.Checkpoint}";
            }
        }
        // An image that does not match its metadata may be a good image of another checkpoint, so remove nothing.
        if (hadDigests || Problem == null)
        {
            PunchUnused(_disk, StatePart.Image, usedBytes, sizeBytes);
            PunchUnused(_disk, StatePart.Digests, Meta.Used * Digest.SizeBytes, Meta.Pages * Digest.SizeBytes);
        }
        else if (usedBytes < sizeBytes && _disk.TryNextData(StatePart.Image, usedBytes, out _, out _))
        {
            PagesChecked = _digests.Build(Meta.Pages, options.OnProgress);
        }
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
        bool hasGrown = pages > founding && pages <= TreeLayout.MaxPages && disk.NextData(StatePart.Image, 0) >= 0;
        return new TreeLayout(hasGrown ? pages : founding, founding);
    }

    private static string? FirstProblem(IStateDisk disk, byte[] metaBytes, StateMeta? meta, long sizeBytes)
    {
        long imageBytes = disk.Length(StatePart.Image);
        bool blank = meta == null && metaBytes.Length == 0 && disk.NextData(StatePart.Image, 0) < 0;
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
        // an empty state have no root either, but are sound.
        var digests = new DigestFile(disk, meta.Layout);
        var reserve = new JournalReserve(disk);
        try
        {
            bool skipsDigests = digests.Exists && digests.Root.IsZero && meta.Used > 0;
            reserve.Spend(journal, () => journal.Apply(disk, meta.Used, skipsDigests));
        }
        catch (IOException e) when (digests.Exists && !DurableFile.IsDiskFull(e))
        {
            // The digests may have a bad sector, and can be rebuilt. Any other failure repeats itself.
            digests.Invalidate();
            reserve.Spend(journal, () => journal.Apply(disk, meta.Used, skipsDigests: true));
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
            reserve.Spend(journal, () => disk.ReplaceMeta(target.Encode()));
        }
        return target;
    }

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
            if (piece.Length < length)
            {
                piece = new byte[length];
            }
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
}
