namespace BfsCore.Storage.Image;

/// <summary>
/// The blocks that state.journal retains between saves, and that a save spends when others have filled the disk.
/// </summary>
internal sealed class JournalReserve(IStateDisk disk)
{
    private const long MinSpentBytes = 16 << 10;

    private bool _isAllocated;

    /// <inheritdoc cref="StateFile.JournalBytes"/>
    public long MaxRetainedBytes { get; set; } = StateFile.BusyJournalBytes;

    /// <inheritdoc cref="StateFile.JournalExcessBytes"/>
    public long ExcessBytes =>
        _isAllocated ? Math.Max(0, disk.Length(StatePart.Journal) - StateFile.ReserveBytes) : -StateFile.ReserveBytes;

    /// <inheritdoc cref="StateFile.KeepReserve"/>
    public void Keep()
    {
        if (!_isAllocated)
        {
            _isAllocated = Try(() => disk.Reserve(StatePart.Journal, StateFile.ReserveBytes));
        }
    }

    /// <summary>Truncates the space that only large saves need. Must not be called during a save.</summary>
    public void TruncateIdle()
    {
        if (disk.Length(StatePart.Journal) > StateFile.UsualJournalBytes)
        {
            Truncate();
            Keep();
        }
    }

    /// <summary>Best effort: replaying an applied journal changes nothing.</summary>
    public void Invalidate() => Try(() =>
    {
        // A journal that is truncated loses its reserve.
        _isAllocated &= disk.Length(StatePart.Journal) <= MaxRetainedBytes;
        StateJournal.Invalidate(disk, MaxRetainedBytes);
    });

    /// <summary>Frees the journal's space, best effort: an applied or incomplete journal changes nothing.</summary>
    public void Truncate(bool syncs = false) => Try(() =>
    {
        _isAllocated = false;
        disk.Resize(StatePart.Journal, 0);
        if (syncs)
        {
            disk.Sync(StatePart.Journal);
        }
    });

    /// <summary>
    /// Retries a write on a full disk, each time after freeing more of the journal's unused blocks. Freeing all at once
    /// would let whatever filled the disk take the rest.
    /// </summary>
    /// <param name="journal">
    /// The journal in use. It is never truncated; as a last resort, its pages that the image already has are freed.
    /// </param>
    /// <param name="write">Must be idempotent.</param>
    public void Spend(StateJournal? journal, Action write)
    {
        for (long bytes = MinSpentBytes; ;)
        {
            try
            {
                write();
                return;
            }
            catch (IOException e) when (DurableFile.IsDiskFull(e))
            {
                long kept = disk.Length(StatePart.Journal), needed = journal?.CountBytes() ?? 0;
                if (kept > needed)
                {
                    _isAllocated = false;
                    disk.Resize(StatePart.Journal, Math.Max(needed, kept - bytes));
                    bytes *= 4;
                }
                else if (journal?.TryFreeApplied(disk) != true)
                {
                    throw;
                }
            }
        }
    }

    /// <summary>A lasting error is reported by the next save.</summary>
    private static bool Try(Action change)
    {
        try
        {
            change();
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
