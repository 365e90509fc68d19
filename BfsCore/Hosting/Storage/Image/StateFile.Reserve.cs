namespace BfsCore.Hosting.Storage;

// The journal's reserve: blocks that it retains between saves, which saves spend when others have filled the disk.
public sealed partial class StateFile
{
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

    private const long MinSpentBytes = 16 << 10;

    private bool _hasReserve;

    /// <summary>The most that the journal retains between saves. Lowered when the disk is nearly full.</summary>
    public long JournalBytes { get; set; } = BusyJournalBytes;

    /// <summary>The journal's size beyond its reserve; negative if the reserve could not be allocated.</summary>
    public long JournalExcessBytes =>
        _hasReserve ? Math.Max(0, _disk.Length(StatePart.Journal) - ReserveBytes) : -ReserveBytes;

    /// <summary>Truncates the space that only large saves need. Must not be called during a save.</summary>
    internal void TruncateIdleJournal()
    {
        if (_disk.Length(StatePart.Journal) > UsualJournalBytes)
        {
            TruncateJournal();
            KeepReserve();
        }
    }

    /// <summary>Preallocates the reserve if the disk has space. Must not be called during a save.</summary>
    public void KeepReserve()
    {
        if (_hasReserve)
        {
            return;
        }
        try
        {
            _disk.Reserve(StatePart.Journal, ReserveBytes);
            _hasReserve = true;
        }
        catch (IOException)
        {
            // The next call retries.
        }
    }

    /// <summary>Best effort: replaying an applied journal changes nothing.</summary>
    private void InvalidateJournal()
    {
        if (_meta.CleanStop)
        {
            TruncateJournal();
            return;
        }
        try
        {
            // A journal that is truncated loses its reserve.
            _hasReserve &= _disk.Length(StatePart.Journal) <= JournalBytes;
            StateJournal.Invalidate(_disk, JournalBytes);
        }
        catch (IOException)
        {
            // The next save reports the error.
        }
    }

    /// <summary>
    /// Retries a write on a full disk, each time after freeing more of the journal's unused blocks. Freeing all at once
    /// would let whatever filled the disk take the rest.
    /// </summary>
    /// <param name="journal">Is never truncated; as a last resort it loses the pages that the image has.</param>
    /// <param name="write">Must be idempotent.</param>
    private void SpendReserve(StateJournal? journal, Action write) =>
        SpendReserve(_disk, journal, write, onSpent: () => _hasReserve = false);

    private static void SpendReserve(IStateDisk disk, StateJournal? journal, Action write, Action? onSpent = null)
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
                    onSpent?.Invoke();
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

    /// <summary>Replaces state.meta after a journal was applied, or when there is none.</summary>
    private void CommitMeta(StateJournal? journal, StateMeta meta)
    {
        SpendReserve(journal, () => WriteMeta(meta));
        if (journal is { HasHoles: true })
        {
            TruncateJournal();
        }
    }

    /// <summary>Frees the journal's space, best effort: an applied or incomplete journal changes nothing.</summary>
    private void TruncateJournal(bool syncs = false)
    {
        _hasReserve = false;
        try
        {
            _disk.Resize(StatePart.Journal, 0);
            if (syncs)
            {
                _disk.Sync(StatePart.Journal);
            }
        }
        catch (IOException)
        {
            // The next save reports the error.
        }
    }
}
