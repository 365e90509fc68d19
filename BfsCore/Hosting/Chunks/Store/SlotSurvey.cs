using BfsCore.Chunks;

namespace BfsCore.Hosting.Chunks;

/// <summary>The attached chunks of a group of slots whose fragments this replica lacks.</summary>
/// <param name="Bytes">Of their content.</param>
/// <param name="SinceMicros">Since when the group has lacked any, as far as this process knows.</param>
/// <param name="ChangedMicros">When the change that it was then examined for was noted.</param>
/// <param name="NewestNanos">The latest reservation among these chunks.</param>
internal readonly record struct Shortfall(int Chunks, long Bytes, long SinceMicros, long ChangedMicros,
    long NewestNanos);

/// <summary>
/// Compares the agreed table with the index, a group of slots at a time. It drops what no state can name any more, and
/// counts what is missing. Its memory has a few numbers for each group.
/// </summary>
/// <param name="families">The numbers of data fragments that this cluster's chunks can have.</param>
internal sealed class SlotSurvey(IChunkHost host, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    IndexCheck indexCheck, FragmentWriter writer, int[] families)
{
    public const int GroupSlots = 1024;

    /// <summary>Between groups, whose part of the table the engine's thread reads.</summary>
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

    // When the first of the changed groups was noted, and the first of those in the running round.
    private long _changedMicros = host.NowMicros;
    private long _roundMicros = long.MaxValue;

    // Examinations are numbered as they begin.
    private long _lastBegun;
    private long _lastEnded;

    public IReadOnlyDictionary<uint, Shortfall> Shortfalls => _shortfalls;

    /// <summary>All groups were examined since the start or the last state transfer.</summary>
    public bool IsComplete => !_isAllDue && !_isPassRunning;

    public ChunkTotals Totals { get; } = new();

    /// <summary>Is told each slot whose listed fragment was not on the disk, with its former entry.</summary>
    public Action<uint, IndexEntry>? Unlisted { get; set; }

    /// <summary>When the oldest change was noted that may not have been examined; or else the present.</summary>
    public long ExaminedMicros => Math.Min(host.NowMicros, Math.Min(_changedMicros, _roundMicros));

    public void NoteChange(uint slot) => NoteChange(slot / GroupSlots, host.NowMicros);

    /// <summary>A failed write or a damaged index also leaves fragments unlisted.</summary>
    public void SearchAgain(uint slot)
    {
        _searched.Remove(slot / GroupSlots);
        NoteChange(slot);
    }

    /// <summary>Files of the store were removed.</summary>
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
            // If it was overtaken, it may have replaced newer findings.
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
        // A reservation that a power failure has undone may be later than any batch since.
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

    /// <summary>A power failure may have undone the reservations of the last fragments.</summary>
    private uint StoredEnd()
    {
        try
        {
            return families.Max(family => Math.Max(index.EndSlot(family), files.EndFrom(slots.EndSlot, family)));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Examining any group reports it.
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

    /// <summary>The index may be unwritable, which must not keep the group from being examined.</summary>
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

    /// <summary>On another thread.</summary>
    /// <returns>The least time for which a fragment waits to be dropped.</returns>
    private long Compare(uint first, int dataFragments, SlotState[] states, long savedNanos, List<uint> missing)
    {
        IndexEntry[] entries = index.Read(dataFragments, first, states.Length);
        long earliest = long.MaxValue;
        for (int i = 0; i < states.Length; i++)
        {
            (uint slot, SlotState state, IndexEntry entry) = (first + (uint)i, states[i], entries[i]);
            bool isListed = entry == IndexEntry.Of(state) || entry == IndexEntry.Of(state).AsInconsistent();
            long dropNanos = entry == default ? long.MaxValue : state.DropNanosOf(entry.ReservedNanos, isListed);
            // A fragment that its Attach contradicts is dropped first: repair would replace its entry.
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
            // If the slot stays occupied, it has another fragment than the entry says.
            long? occupantNanos = files.Drop(slot, dataFragments, state, savedNanos);
            index.Replace(dataFragments, slot, entry, occupantNanos is null ? default : IndexEntry.Unverified);
            earliest = Math.Min(earliest, occupantNanos ?? long.MaxValue);
        }
        return earliest;
    }

    private void Record(uint group, SlotState[] missing, long dropNanos)
    {
        // Under a busy writer some fragment is often on its way, but never the same one.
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
