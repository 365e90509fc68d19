namespace BfsCore.Hosting.Storage;

// The blocks that the journal keeps between saves. When others have filled the disk, saves live on them.
public sealed partial class StateFile
{
    /// <summary>
    /// What the journal keeps of the disk: more than a save needs that begins before much has gathered, and than the
    /// image may grow by when others have filled the disk.
    /// </summary>
    public const long ReserveBytes = 24 << 20;

    /// <summary>What the journal keeps at most once there is nothing to do.</summary>
    public const long UsualJournalBytes = 128 << 20;

    /// <summary>
    /// What <see cref="JournalBytes"/> is on a disk with room, as <see cref="VoteLogFile.BusyBytes"/>.
    /// </summary>
    internal const long BusyJournalBytes = 256 << 20;

    private const long LeastSpentBytes = 16 << 10;

    private bool _hasReserve;

    /// <summary>
    /// So much of its blocks the journal keeps at most; without room on the disk less is better.
    /// </summary>
    public long JournalBytes { get; set; } = BusyJournalBytes;

    /// <summary>What the journal takes of the disk beyond its reserve; negative if that could not be kept.</summary>
    public long JournalExcessBytes =>
        _hasReserve ? Math.Max(0, _disk.Length(StatePart.Journal) - ReserveBytes) : -ReserveBytes;

    /// <summary>There is nothing to do: what only large saves need is given back. Not while one is under way.</summary>
    internal void GiveBack()
    {
        if (_disk.Length(StatePart.Journal) > UsualJournalBytes)
        {
            GiveJournalBack();
            KeepReserve();
        }
    }

    /// <summary>Keeps room for the next save, if the disk has any. Not while one is under way.</summary>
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
            // Later, perhaps.
        }
    }

    /// <summary>If the disk lets us: a journal that was applied changes nothing.</summary>
    private void VoidJournal()
    {
        if (_meta.CleanStop)
        {
            GiveJournalBack();
            return;
        }
        try
        {
            // What was spent was given to the image.
            _hasReserve &= _disk.Length(StatePart.Journal) <= JournalBytes;
            StateJournal.Void(_disk, JournalBytes);
        }
        catch (IOException)
        {
            // Whoever saves next finds out.
        }
    }

    /// <summary>
    /// If the disk is full, again with more and more of what the journal has kept and does not need. Not with all at
    /// once: whoever has filled the disk would take the rest.
    /// </summary>
    /// <param name="journal">Stays whole.</param>
    /// <param name="write">May be repeated.</param>
    private void SpendReserve(StateJournal? journal, Action write)
    {
        for (long bytes = LeastSpentBytes; ; bytes *= 4)
        {
            try
            {
                write();
                return;
            }
            catch (IOException e) when (DurableFile.IsDiskFull(e))
            {
                long kept = _disk.Length(StatePart.Journal), needed = journal?.CountBytes() ?? 0;
                if (kept <= needed)
                {
                    throw;
                }
                _hasReserve = false;
                _disk.Resize(StatePart.Journal, Math.Max(needed, kept - bytes));
            }
        }
    }

    /// <summary>
    /// Its space, if the disk still lets us: a journal that was applied or is not complete changes nothing.
    /// </summary>
    private void GiveJournalBack(bool syncs = false)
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
            // Whoever saves next finds out.
        }
    }
}
