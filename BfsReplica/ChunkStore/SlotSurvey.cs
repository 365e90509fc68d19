using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>The attached chunks of a group of slots whose fragments this replica lacks.</summary>
/// <param name="Bytes">The size of these chunks' content.</param>
/// <param name="SinceMicros">
/// When the survey first found this shortfall. It restarts once all chunks that were missing have arrived.
/// </param>
/// <param name="ChangedMicros">When we learned of the change that revealed this shortfall.</param>
/// <param name="NewestNanos">The latest reservation among these chunks.</param>
internal readonly record struct Shortfall(int Chunks, long Bytes, long SinceMicros, long ChangedMicros,
    long NewestNanos);

/// <summary>
/// Compares the agreed table with the index, one group of slots at a time. It drops the fragments that no state can
/// name any more, and counts the missing ones for <see cref="FragmentRepair"/>. It keeps only a few numbers for each
/// group in memory. A round examines the groups that have changed; a pass is a round over all groups.
///
/// Invariants:
/// - A changed group stays due until an examination that began after the change has succeeded. Until then,
///   <see cref="ExaminedMicros"/> does not advance beyond the time at which the change was noted.
/// - One round runs at a time, but repair may call <see cref="Examine"/> during it. If an examination ends after one
///   that began later, its group is due again.
/// - Fragments are freed only through <see cref="FragmentFiles.Drop"/>, which reads the label on disk. So a wrong index
///   cannot destroy a fragment.
/// </summary>
/// <param name="families">The numbers of data fragments that this cluster's chunks can have.</param>
internal sealed class SlotSurvey(IChunkHost host, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    IndexCheck indexCheck, FragmentWriter writer, int[] families)
{
    public const int GroupSlots = 1024;

    /// <summary>
    /// The pause between two groups. It leaves time to the engine, whose thread reads each group's part of the table.
    /// </summary>
    private const long PauseMicros = 5_000;

    /// <summary>The least time between two requests for a save.</summary>
    private const long SaveMicros = 3_000_000;

    private readonly SortedSet<uint> _changed = [];
    private readonly Queue<uint> _due = new();
    private readonly SortedDictionary<uint, Shortfall> _shortfalls = [];

    /// <summary>For each group with fragments to drop, the least time that a saved checkpoint must reach.</summary>
    private readonly SortedDictionary<uint, long> _awaitingSave = [];

    /// <summary>The groups whose index was compared with the files.</summary>
    private readonly HashSet<uint> _searched = [];
    private bool _isAllDue = true;
    private bool _isRunning;
    private bool _isPassRunning;
    private long _nextSaveMicros;

    // When the oldest change was noted that waits for the next round, and the oldest that the running round covers.
    private long _changedMicros = host.NowMicros;
    private long _roundMicros = long.MaxValue;

    // Examinations are numbered as they begin.
    private long _lastBegun;
    private long _lastEnded;

    public IReadOnlyDictionary<uint, Shortfall> Shortfalls => _shortfalls;

    /// <summary>
    /// True once a pass has ended since the start, the last rollback or state transfer, and the last removal of files.
    /// A group whose examination failed in that pass is still due.
    /// </summary>
    public bool IsComplete => !_isAllDue && !_isPassRunning;

    public ChunkTotals Totals { get; } = new();

    /// <summary>Called for each slot whose listed fragment was not on the disk, with the former entry.</summary>
    public Action<uint, IndexEntry>? Unlisted { get; set; }

    /// <summary>All changes that were noted before this time have been examined.</summary>
    public long ExaminedMicros => Math.Min(host.NowMicros, Math.Min(_changedMicros, _roundMicros));

    public void NoteChange(uint slot) => NoteChange(slot / GroupSlots, host.NowMicros);

    /// <summary>
    /// Has the index of a slot's group compared with the files again, because a failed write or a damaged index can
    /// leave fragments unlisted.
    /// </summary>
    public void SearchAgain(uint slot)
    {
        _searched.Remove(slot / GroupSlots);
        NoteChange(slot);
    }

    /// <summary>Has the whole index compared with the files again, because files of the store were removed.</summary>
    public void SearchAllAgain()
    {
        _searched.Clear();
        NoteAllChanged();
    }

    public void NoteAllChanged()
    {
        _isAllDue = true;
        _changedMicros = Math.Min(_changedMicros, host.NowMicros);
    }

    public void OnSecond()
    {
        long nowNanos = slots.NowNanos;
        if (nowNanos == 0)
        {
            return;
        }
        ReviewDrops(nowNanos);
        if (!_isRunning)
        {
            BeginRound();
        }
    }

    /// <summary>Examines a group now.</summary>
    /// <param name="ended">Gets the slots whose fragments are missing; null if that could not be found out.</param>
    public void Examine(uint group, Action<List<uint>?> ended)
    {
        long savedNanos = slots.SavedNanos;
        if (slots.Read(group * GroupSlots, GroupSlots) is not { } states)
        {
            NoteChange(group, ExaminedMicros);
            ended(null);
            return;
        }
        (List<uint> missing, long dropNanos, long number) = ([], long.MaxValue, ++_lastBegun);
        writer.Run(() =>
        {
            foreach (int dataFragments in families)
            {
                long earliest = Compare(group * GroupSlots, dataFragments, states, savedNanos, missing);
                dropNanos = Math.Min(dropNanos, earliest);
            }
        }, isDone =>
        {
            if (isDone)
            {
                Totals.Set(group, states);
                Record(group, [.. missing.Select(slot => states[slot % GroupSlots])], dropNanos);
            }
            // Examine again after a failure, or if a later examination ended first: we may have overwritten its result.
            if (!isDone || number < _lastEnded)
            {
                NoteChange(group, ExaminedMicros);
            }
            _lastEnded = Math.Max(_lastEnded, number);
            ended(isDone ? missing : null);
        });
    }

    private void NoteChange(uint group, long micros)
    {
        _changed.Add(group);
        _changedMicros = Math.Min(_changedMicros, micros);
    }

    private void ReviewDrops(long nowNanos)
    {
        long savedNanos = slots.SavedNanos;
        _changed.UnionWith(_awaitingSave.Where(group => group.Value <= savedNanos).Select(group => group.Key));
        // Ask for a save only if it can reach the time that a drop waits for. A reservation that a power failure has
        // undone may be later than the present state.
        if (host.NowMicros >= _nextSaveMicros && _awaitingSave.Values.Any(due => due > savedNanos && due <= nowNanos))
        {
            _nextSaveMicros = host.NowMicros + SaveMicros;
            slots.SaveSoon();
        }
    }

    private void BeginRound()
    {
        if (_isAllDue)
        {
            (_isAllDue, _isPassRunning) = (false, true);
            uint end = Math.Max(slots.EndSlot, StoredEnd());
            for (uint group = 0; (long)group * GroupSlots < end; group++)
            {
                _changed.Add(group);
            }
            _changed.UnionWith(Totals.Groups);
        }
        foreach (uint group in _changed)
        {
            _due.Enqueue(group);
        }
        _changed.Clear();
        (_roundMicros, _changedMicros) = (ExaminedMicros, long.MaxValue);
        ExamineNext();
    }

    /// <summary>
    /// The slot at which the stored fragments end. That may be beyond the table's end, because a power failure may have
    /// undone the last reservations.
    /// </summary>
    private uint StoredEnd()
    {
        try
        {
            return families.Max(family => Math.Max(index.EndSlot(family), files.EndFrom(slots.EndSlot, family)));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The examination of any group will report the error.
            return 0;
        }
    }

    private void ExamineNext()
    {
        _isRunning = _due.TryDequeue(out uint group);
        _isPassRunning &= _isRunning;
        if (_isRunning)
        {
            Search(group, () => Examine(group, _ => host.After(PauseMicros, ExamineNext)));
        }
        else
        {
            _roundMicros = long.MaxValue;
        }
    }

    /// <summary>
    /// Compares a group's index with the files, unless that is done already. It calls back even after a failure,
    /// because an unwritable index must not keep the group from being examined.
    /// </summary>
    private void Search(uint group, Action ended)
    {
        if (!_searched.Add(group))
        {
            ended();
            return;
        }
        List<(uint Slot, IndexEntry Entry)> unlisted = [];
        writer.Run(() =>
        {
            foreach (int dataFragments in families)
            {
                indexCheck.UnlistAbsent(group * GroupSlots, GroupSlots, dataFragments, unlisted);
                indexCheck.ListOccupied(group * GroupSlots, GroupSlots, dataFragments);
            }
        }, isDone =>
        {
            unlisted.ForEach(one => Unlisted?.Invoke(one.Slot, one.Entry));
            if (!isDone)
            {
                SearchAgain(group * GroupSlots);
            }
            ended();
        });
    }

    /// <summary>
    /// Collects the slots whose fragments are missing, and drops dead fragments. Runs on a worker thread.
    /// </summary>
    /// <returns>The earliest time that a saved checkpoint must reach before another fragment can be dropped.</returns>
    private long Compare(uint first, int dataFragments, SlotState[] states, long savedNanos, List<uint> missing)
    {
        IndexEntry[] entries = index.Read(dataFragments, first, states.Length);
        long earliest = long.MaxValue;
        for (int i = 0; i < states.Length; i++)
        {
            (uint slot, SlotState state, IndexEntry entry) = (first + (uint)i, states[i], entries[i]);
            bool isListed = entry == IndexEntry.Of(state) || entry == IndexEntry.Of(state).AsInconsistent();
            long dropNanos = entry == default ? long.MaxValue : state.DropNanosOf(entry.ReservedNanos, isListed);
            // If the writer attached another chunk than it stored, report the slot as missing only once the stored
            // fragment can be dropped. Repair would overwrite that fragment's index entry.
            bool isKept = entry.ReservedNanos == state.ReservedNanos && dropNanos > savedNanos;
            if (state.Use == SlotUse.Attached && state.Chunk.DataFragments == dataFragments && !isKept)
            {
                missing.Add(slot);
            }
            if (dropNanos > savedNanos)
            {
                earliest = Math.Min(earliest, dropNanos);
                continue;
            }
            // If Drop keeps the occupant, the entry did not describe it: mark the slot as unverified.
            long? occupantNanos = files.Drop(slot, dataFragments, state, savedNanos);
            index.Replace(dataFragments, slot, entry, occupantNanos is null ? default : IndexEntry.Unverified);
            earliest = Math.Min(earliest, occupantNanos ?? long.MaxValue);
        }
        return earliest;
    }

    private void Record(uint group, SlotState[] missing, long dropNanos)
    {
        // A shortfall continues only if an old chunk is still missing. Under a busy writer, some new fragment is nearly
        // always in transit.
        bool lasts = _shortfalls.Remove(group, out Shortfall before)
            && missing.Any(state => state.ReservedNanos <= before.NewestNanos);
        if (missing.Length > 0)
        {
            long sinceMicros = lasts ? before.SinceMicros : host.NowMicros;
            long changedMicros = lasts ? before.ChangedMicros : ExaminedMicros;
            _shortfalls[group] = new Shortfall(missing.Length, missing.Sum(state => (long)state.Chunk.Bytes),
                sinceMicros, changedMicros, missing.Max(state => state.ReservedNanos));
        }
        _awaitingSave.Remove(group);
        if (dropNanos < long.MaxValue)
        {
            _awaitingSave[group] = dropNanos;
        }
    }
}
