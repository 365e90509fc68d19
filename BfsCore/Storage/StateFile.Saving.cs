using BfsCore.State;

namespace BfsCore.Hosting.Storage;

// Saving: at once, or in three steps. The second may run on another thread, the others take a little time now and then.
public sealed unsafe partial class StateFile
{
    private ImageSave? _save;

    /// <summary>A save was begun and not ended.</summary>
    public bool IsSaving => _save != null;

    /// <summary>
    /// Brings the image to checkpoint <paramref name="stable"/>, which must be held, and gives back the memory of pages
    /// that are as saved. If it throws, the state in memory is as before, the image is that of an earlier checkpoint or
    /// can be completed from the journal, and saving may be tried again.
    /// </summary>
    /// <param name="cleanStop">Nothing will be executed after this: the next start may trust it.</param>
    /// <exception cref="StateFileException">I/O failed, for example on a full disk.</exception>
    public void Save(SeqNum stable, bool cleanStop = false)
    {
        BeginSave(stable, cleanStop);
        RunSave();
        EndSave();
    }

    /// <summary>
    /// The first step: what is to be saved is written, as of the checkpoint: pages behind all that the image has in use
    /// to their places, where nothing is lost by it, the others into the journal. Afterwards the state may go on to
    /// change, and the checkpoint may be discarded.
    /// </summary>
    /// <exception cref="StateFileException">As above; nothing was begun.</exception>
    public void BeginSave(SeqNum stable, bool cleanStop = false)
    {
        BeginWriting(stable, cleanStop);
        _ = TryWrite(int.MaxValue);
        ThrowIfFailed();
    }

    /// <summary>
    /// Begins the first step, which ends once <see cref="TryWrite"/> says so. Already now the state may go on to
    /// change, and the checkpoint may be discarded.
    /// </summary>
    /// <exception cref="StateFileException">As above; nothing was begun.</exception>
    internal void BeginWriting(SeqNum stable, bool cleanStop = false)
    {
        // Saving a damaged state would give it a right digest.
        BfsAssert.That(State.IsTrusted && !IsSaving);
        BfsAssert.That(State.HasCheckpoint(stable) && stable >= SavedCheckpoint);
        var target = new StateMeta(
            State.PageCount, stable, State.CheckpointDigest(stable), cleanStop, State.EndOfUse(stable), _meta.Cluster);
        try
        {
            FinishPending();
        }
        catch (IOException e)
        {
            throw CannotSave(target, e);
        }
        State.BeginSave(stable);
        _save = new ImageSave(target);
        if (State.Saving.Count > 0)
        {
            var journal = StateJournal.Of(State, target, end: _meta.Used);
            _save.Journal = journal;
            _save.Writing = journal.Write(_disk, State).Concat(WriteNewPages(stable)).GetEnumerator();
            State.BeginReading(stable, () => TryWrite(int.MaxValue));
        }
    }

    /// <summary>A part of the first step.</summary>
    /// <param name="pages">About so many are written.</param>
    /// <returns>Whether the step has ended. A failure is told by <see cref="EndSave"/>.</returns>
    internal bool TryWrite(int pages)
    {
        ImageSave save = _save!;
        try
        {
            for (; save.Writing is { } writing && pages > 0; pages -= writing.Current)
            {
                if (!writing.MoveNext())
                {
                    EndWriting(save);
                }
            }
        }
        catch (IOException e)
        {
            save.Failure = e;
            EndWriting(save);
        }
        return save.Writing is null;
    }

    private void EndWriting(ImageSave save)
    {
        save.Writing = null;
        State.EndReading();
    }

    /// <summary>
    /// The second step, on any thread: makes what was written durable, then brings the journal's pages to the image. A
    /// failure is told by <see cref="EndSave"/>.
    /// </summary>
    public void RunSave()
    {
        ImageSave save = _save!;
        if (save.Failure is not null)
        {
            return;
        }
        try
        {
            if (save.Journal is { } journal)
            {
                // First the pages that are in their places, and their digests: whoever finds the journal complete
                // counts on them.
                _disk.Sync(StatePart.Image);
                _disk.Sync(StatePart.Digests);
                journal.Complete(_disk);
                save.JournalIsDurable = true;
                SpendReserve(journal, () => journal.Apply(_disk, _meta.Used));
            }
            SpendReserve(save.Journal, () => WriteMeta(save.Target));
        }
        catch (IOException e)
        {
            save.Failure = e;
        }
    }

    /// <summary>The last step, when the second has ended: the memory of what is as saved is given back.</summary>
    /// <exception cref="StateFileException">The second step failed; see <see cref="Save"/>.</exception>
    public void EndSave()
    {
        while (!TryEndSave(int.MaxValue))
        {
        }
    }

    /// <summary>
    /// A part of the last step, which may take long; until it has ended, the state may be used and modified.
    /// </summary>
    /// <param name="pages">About so many pages are given back.</param>
    /// <returns>Whether the step has ended.</returns>
    /// <exception cref="StateFileException">As above.</exception>
    internal bool TryEndSave(int pages)
    {
        ThrowIfFailed();
        ImageSave save = _save!;
        save.Showing ??= _image.ShowFile(State.Saving, State.Dirty, page => State.CurrentPageDigest(page).IsZero)
            .Concat(_digests.ShowFile(State.Saving, State.Dirty)).GetEnumerator();
        for (; pages > 0; pages -= save.Showing.Current)
        {
            if (!save.Showing.MoveNext())
            {
                (_save, _meta) = (null, save.Target);
                State.EndSave(saved: true);
                VoidJournal();
                return true;
            }
        }
        return false;
    }

    private void ThrowIfFailed()
    {
        if (_save is not { Failure: { } failure } save)
        {
            return;
        }
        _save = null;
        State.EndSave(saved: false);
        if (save.JournalIsDurable)
        {
            _pending = save.Journal;
        }
        else
        {
            // Its header may have reached the disk, and the next save overwrites the new pages that it relies on.
            GiveJournalBack(syncs: true);
        }
        throw CannotSave(save.Target, failure);
    }

    private static StateFileException CannotSave(StateMeta target, IOException e) =>
        new($"cannot save the state at checkpoint {target.Checkpoint}: {e.Message}", e);

    /// <summary>
    /// What a stop leaves of this the next start takes away, unless the save came so far that it counts. So does this,
    /// where a save that failed left pages that are zero now.
    /// </summary>
    /// <returns>How many pages were written, each time that some were.</returns>
    private IEnumerable<int> WriteNewPages(SeqNum stable)
    {
        const int MostPages = 256;
        var digests = new DigestFile(_disk, State.PageCount);
        long run = 0;
        for (long page = State.Saving.Next(_meta.Used); page >= 0; page = State.Saving.Next(page + run))
        {
            run = 1;
            bool zero = IsZero(page);
            while (page + run < State.PageCount && (zero || run < MostPages) && State.Saving.Contains(page + run)
                && IsZero(page + run) == zero)
            {
                run++;
            }
            (long first, long count) = (page, run);
            SpendReserve(_save!.Journal, () => run = zero ? Clear(first, count) : Write(first, count));
            yield return zero ? 1 : (int)run;
        }

        long Clear(long page, long count)
        {
            _disk.Punch(StatePart.Image, page * PagedState.PageBytes, count * PagedState.PageBytes);
            digests.Clear(page, count);
            return count;
        }

        long Write(long page, long most)
        {
            ReadOnlySpan<byte> content = State.PagesAt(stable, page, most);
            int count = content.Length / PagedState.PageBytes;
            _disk.Write(StatePart.Image, page * PagedState.PageBytes, content);
            digests.Write(page, [.. Enumerable.Range(0, count).Select(i => DigestOf(page + i))]);
            return count;
        }

        Digest DigestOf(long page) => State.NodeDigestAt(stable, State.Levels - 1, page);
        bool IsZero(long page) => DigestOf(page).IsZero;
    }

    private void FinishPending()
    {
        if (_pending is { } pending)
        {
            SpendReserve(pending, () => pending.Apply(_disk, _meta.Used));
            SpendReserve(pending, () => WriteMeta(pending.Target));
            _meta = pending.Target;
            _pending = null;
        }
    }

    /// <summary>What a save under way brings the image to.</summary>
    private sealed class ImageSave(StateMeta target)
    {
        public StateMeta Target { get; } = target;

        /// <summary>How far the first step has come; null when it has ended.</summary>
        public IEnumerator<int>? Writing { get; set; }

        /// <summary>None when no page has changed.</summary>
        public StateJournal? Journal { get; set; }
        public bool JournalIsDurable { get; set; }
        public IOException? Failure { get; set; }

        /// <summary>How far the last step has come.</summary>
        public IEnumerator<int>? Showing { get; set; }
    }
}
