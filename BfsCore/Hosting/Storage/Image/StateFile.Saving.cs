using BfsCore.State;

namespace BfsCore.Hosting.Storage;

// A save has three steps: write, sync, release memory. The second may run on another thread; the others run
// incrementally on the replica's thread.
public sealed unsafe partial class StateFile
{
    private ImageSave? _save;

    /// <summary>A save is in progress.</summary>
    public bool IsSaving => _save != null;

    /// <summary>A failed save has left a complete journal, which must be applied before any other save.</summary>
    internal bool HasPendingJournal => _pending is not null;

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
        // Saving a damaged state would give it a valid digest.
        BfsAssert.That(State.IsTrusted && !IsSaving);
        BfsAssert.That(State.HasCheckpoint(stable) && stable >= SavedCheckpoint);
        StateMeta target = _meta with
        {
            Checkpoint = stable,
            Root = State.CheckpointDigest(stable),
            CleanStop = cleanStop,
            Used = State.EndOfUse(stable),
        };
        PlacedPages placed;
        try
        {
            FinishPending();
            placed = Tenant?.BeginSave(stable) ?? new PlacedPages();
        }
        catch (IOException e)
        {
            throw CannotSave(target, e);
        }
        State.BeginSave(stable);
        placed.Retained.ForEach(State.LeaveUnsaved);
        _save = new ImageSave(target);
        if (State.Saving.Count > 0)
        {
            var journal = StateJournal.Of(State, target, end: _meta.Used, placed.Released);
            _save.Journal = journal;
            _save.Writing = journal.Write(_disk, State).Concat(WriteNewPages(stable, placed)).GetEnumerator();
            State.BeginReading(stable, () => TryWrite(int.MaxValue));
        }
    }

    /// <summary>Continues the first step.</summary>
    /// <param name="pages">The approximate number of pages to write.</param>
    /// <returns>Whether the step is complete. <see cref="EndSave"/> reports a failure.</returns>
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
    /// The second step, on any thread: syncs what was written, then applies the journal to the image.
    /// <see cref="EndSave"/> reports a failure.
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
                // Pages written in place and their digests come first: the replay of a complete journal relies on them.
                _disk.Sync(StatePart.Image);
                _disk.Sync(StatePart.Digests);
                journal.Complete(_disk);
                save.JournalIsDurable = true;
                SpendReserve(journal, () => journal.Apply(_disk, _meta.Used));
            }
            CommitMeta(save.Journal, save.Target);
            if (IsShared)
            {
                InvalidateJournalDurably();
            }
        }
        catch (IOException e)
        {
            save.Failure = e;
        }
    }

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
        ImageSave save = _save!;
        save.Remapping ??= _image.RemapToFile(State.Saving, State.Dirty, page => State.CurrentPageDigest(page).IsZero)
            .Concat(_digests.RemapToFile(State.Saving, State.Dirty, State.PageCount)).GetEnumerator();
        for (; pages > 0; pages -= save.Remapping.Current)
        {
            if (!save.Remapping.MoveNext())
            {
                (_save, _meta) = (null, save.Target);
                State.EndSave(saved: true);
                _isUnknown = false;
                Tenant?.EndSave(saved: true);
                InvalidateJournal();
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
        Tenant?.EndSave(saved: false);
        if (save.JournalIsDurable)
        {
            _pending = save.Journal;
        }
        else
        {
            // Its header may have reached the disk, and the next save overwrites the new pages that it relies on.
            TruncateJournal(syncs: true);
        }
        throw CannotSave(save.Target, failure);
    }

    private static StateFileException CannotSave(StateMeta target, IOException e) =>
        new($"cannot save the state at checkpoint {target.Checkpoint}: {e.Message}", e);

    /// <summary>
    /// Writes the pages beyond the used range in place. After a crash the next start removes them, unless the journal
    /// was complete. Also clears pages that a failed save left and that are zero now.
    /// </summary>
    /// <returns>The number of pages written in each step.</returns>
    private IEnumerable<int> WriteNewPages(SeqNum stable, PlacedPages placed)
    {
        const int MaxPages = 256;
        var digests = new DigestFile(_disk, _meta.Layout);
        long run = 0;
        for (long page = State.Saving.Next(_meta.Used); page >= 0; page = State.Saving.Next(page + run))
        {
            run = 1;
            if (placed.Released.ContainsKey(page))
            {
                continue;
            }
            bool zero = IsZero(page);
            while (page + run < State.PageCount && (zero || run < MaxPages) && State.Saving.Contains(page + run)
                && IsZero(page + run) == zero && !placed.Released.ContainsKey(page + run))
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
            CommitMeta(pending, pending.Target);
            _meta = pending.Target;
            _pending = null;
        }
    }

    /// <summary>A save in progress.</summary>
    private sealed class ImageSave(StateMeta target)
    {
        public StateMeta Target { get; private set; } = target;

        /// <summary>The progress of the first step; null once it is complete.</summary>
        public IEnumerator<int>? Writing { get; set; }

        /// <summary>Null if no page has changed.</summary>
        public StateJournal? Journal { get; set; }
        public bool JournalIsDurable { get; set; }
        public IOException? Failure { get; set; }

        /// <summary>The progress of the last step.</summary>
        public IEnumerator<int>? Remapping { get; set; }

        /// <summary>The files have grown after the second step: the last starts again, in the new mappings.</summary>
        public void MoveTo(TreeLayout grown) => (Target, Remapping) = (Target.In(grown), null);
    }
}
