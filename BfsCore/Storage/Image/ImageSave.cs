using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>
/// A save in progress. It has three steps: write, sync, release memory. The second may run on another thread; the
/// others run incrementally on the replica's thread.
/// </summary>
/// <param name="before">What the image holds at the start.</param>
internal sealed class ImageSave(IStateDisk disk, JournalReserve reserve, PagedState state, StateMeta before,
    StateMeta target)
{
    // The progress of the first step (null once it is complete) and of the last. Each iterator yields the number of
    // pages that it has handled.
    private IEnumerator<int>? _writing;
    private IEnumerator<int>? _remapping;

    public StateMeta Target { get; private set; } = target;

    public bool IsWriting => _writing is not null;

    /// <summary>Null if no page has changed.</summary>
    public StateJournal? Journal { get; private set; }

    public bool JournalIsDurable { get; private set; }

    /// <summary>The failure of the first or the second step.</summary>
    public IOException? Failure { get; private set; }

    /// <summary>
    /// Call before <see cref="Begin"/> on a full disk. Frees the cleared pages in the image before the save commits, to
    /// gain their space. That is safe only for a partial image: after a crash those pages do not match their digests,
    /// and are cleared or fetched again.
    /// </summary>
    /// <param name="partial">Describes the image as it is, as partial.</param>
    public void MakeRoom(MetaFile meta, StateMeta partial)
    {
        try
        {
            meta.Commit(journal: null, partial);
            for (long first = state.Saving.Next(0), end; first >= 0; first = state.Saving.Next(end + 1))
            {
                end = first;
                while (end < state.PageCount && state.Saving.Contains(end) && state.IsCleared(end))
                {
                    end++;
                }
                if (end > first)
                {
                    disk.Punch(StatePart.Image, first * PagedState.PageBytes, (end - first) * PagedState.PageBytes);
                }
            }
            // Freed blocks may be available only after a sync.
            disk.Sync(StatePart.Image);
        }
        catch (IOException e)
        {
            Failure = e;
        }
    }

    public void Begin()
    {
        if (state.Saving.Count > 0 && Failure is null)
        {
            Journal = StateJournal.Of(state, Target, end: before.Used);
            _writing = Journal.Write(disk, state).Concat(WriteNewPages(Target.Checkpoint)).GetEnumerator();
            state.BeginReading(Target.Checkpoint, () => TryWrite(int.MaxValue));
        }
    }

    /// <inheritdoc cref="StateFile.TryWrite"/>
    public bool TryWrite(int pages)
    {
        try
        {
            for (; _writing is { } writing && pages > 0; pages -= writing.Current)
            {
                if (!writing.MoveNext())
                {
                    EndWriting();
                }
            }
        }
        catch (IOException e)
        {
            Failure = e;
            EndWriting();
        }
        return !IsWriting;
    }

    /// <inheritdoc cref="StateFile.RunSave"/>
    public void Commit(MetaFile meta)
    {
        if (Failure is not null)
        {
            return;
        }
        try
        {
            if (Journal is { } journal)
            {
                // Pages written in place and their digests come first: the replay of a complete journal relies on them.
                disk.Sync(StatePart.Image);
                disk.Sync(StatePart.Digests);
                journal.Complete(disk);
                JournalIsDurable = true;
                reserve.Spend(journal, () => journal.Apply(disk, before.Used));
            }
            meta.Commit(Journal, Target);
        }
        catch (IOException e)
        {
            Failure = e;
        }
    }

    /// <summary>Continues the last step for about so many pages, and returns whether it is complete.</summary>
    public bool TryRemap(IImageMemory image, StoredDigests digests, int pages)
    {
        _remapping ??= image.RemapToFile(state.Saving, state.Dirty, page => state.CurrentPageDigest(page).IsZero)
            .Concat(digests.RemapToFile(state.Saving, state.Dirty, state.PageCount)).GetEnumerator();
        for (; pages > 0; pages -= _remapping.Current)
        {
            if (!_remapping.MoveNext())
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>
    /// Restarts the last step in the new mappings, because the files have grown after the second step.
    /// </summary>
    public void MoveTo(TreeLayout grown) => (Target, _remapping) = (Target.In(grown), null);

    private void EndWriting()
    {
        _writing = null;
        state.EndReading();
    }

    /// <summary>
    /// Writes the pages beyond the used range in place. After a crash the next start removes them, unless the journal
    /// was complete. Also clears pages that a failed save left and that are zero now.
    /// </summary>
    /// <returns>The number of pages written in each step.</returns>
    private IEnumerable<int> WriteNewPages(SeqNum stable)
    {
        const int MaxPages = 256;
        var digests = new DigestFile(disk, before.Layout);
        long run = 0;
        for (long page = state.Saving.Next(before.Used); page >= 0; page = state.Saving.Next(page + run))
        {
            run = 1;
            bool zero = IsZero(page);
            while (page + run < state.PageCount && (zero || run < MaxPages) && state.Saving.Contains(page + run)
                && IsZero(page + run) == zero)
            {
                run++;
            }
            (long first, long count) = (page, run);
            reserve.Spend(Journal, () => run = zero ? Clear(first, count) : Write(first, count));
            yield return zero ? 1 : (int)run;
        }

        long Clear(long page, long count)
        {
            disk.Punch(StatePart.Image, page * PagedState.PageBytes, count * PagedState.PageBytes);
            digests.Clear(page, count);
            return count;
        }

        long Write(long page, long most)
        {
            ReadOnlySpan<byte> content = state.PagesAt(stable, page, most);
            int count = content.Length / PagedState.PageBytes;
            disk.Write(StatePart.Image, page * PagedState.PageBytes, content);
            digests.Write(page, [.. Enumerable.Range(0, count).Select(i => DigestOf(page + i))]);
            return count;
        }

        Digest DigestOf(long page) => state.NodeDigestAt(stable, state.Levels - 1, page);
        bool IsZero(long page) => DigestOf(page).IsZero;
    }
}
