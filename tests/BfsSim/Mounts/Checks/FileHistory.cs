namespace BfsSim.Mounts.Checks;

/// <summary>How programs have agreed to write to a file. They may always read it without a lock.</summary>
internal enum Discipline
{
    Unlocked,
    Flock,
    RecordLocks,
    Appends,
}

/// <summary>A write of one record. Each has a value of its own, but truncations write 0.</summary>
internal sealed class FileWrite(Opening? by, long value, HeldLock? under, long beganMicros)
{
    /// <summary>Null for the zeros that a file begins with.</summary>
    public Opening? By => by;

    public long Value => value;

    public HeldLock? Under => under;

    public long BeganMicros => beganMicros;

    /// <summary>Never, if the call failed.</summary>
    public long EndedMicros { get; set; } = long.MaxValue;

    /// <summary>When a close or fsync of its descriptor succeeded.</summary>
    public long SyncedMicros { get; set; } = long.MaxValue;

    /// <summary>It began after its lock had gone to another mount: the replicas must refuse it.</summary>
    public bool IsFenced { get; } = under is { IsLost: true };

    /// <summary>Its mount may not have sent it before it stalled with the delegation: it may be refused.</summary>
    public bool IsInDoubt { get; set; }

    /// <summary>Its mount lost a change before it was synced. If it is dropped, close and fsync must fail.</summary>
    public bool MayBeCancelled { get; set; }

    /// <summary>Its call gave EROFS: it must never take effect.</summary>
    public bool IsRefused { get; set; }

    /// <summary>It was made under a lock, and a later holder did not see it: it must never take effect.</summary>
    public bool WasMissed { get; set; }

    /// <summary>Until then, sendfile and maps on its mount may miss it; see <see cref="FileHistory"/>.</summary>
    public long HiddenUntilMicros { get; set; } = long.MinValue;

    /// <summary>Whether the other one is sure to have taken effect later.</summary>
    public bool Precedes(FileWrite other) => SyncedMicros < other.BeganMicros
        || (by?.Mount == other.By?.Mount && EndedMicros < other.BeganMicros) || under?.Order < other.Under?.Order;

    public override string ToString() => by is null ? "nothing"
        : $"{(value == 0 ? "the truncation" : $"write {value}")} by {by.Owner} at {beganMicros}";
}

/// <summary>
/// The writes to one file, and the check of each read against them. A read may show any write that is not followed by
/// one which it must see: those closed before it opened the file, those under earlier locks if it holds one, and those
/// on its own mount. The one exception is an <em>overtaken</em> write (docs/reference/semantics.md): the kernel unlocks
/// its page before it sends it, so an open can drop that page, and a reader cache the old data. The relay cannot
/// invalidate the page before it replies, because the writer may hold its lock.
/// </summary>
internal sealed class FileHistory(int number, Discipline discipline, Tally tally)
{
    public const int Records = 6;

    private readonly List<FileWrite>[] _writes = [.. Enumerable.Range(0, Records).Select(_ =>
        new List<FileWrite> { new(null, 0, null, -1) { EndedMicros = -1, SyncedMicros = -1 } })];

    private readonly List<FileWrite> _overtaken = [];

    public Discipline Discipline => discipline;

    public bool IsLocked => discipline is Discipline.Flock or Discipline.RecordLocks;

    public LockHistory Locks { get; } = new(tally);

    /// <param name="record">For appends, 0.</param>
    public FileWrite BeginWrite(Opening? by, int record, long value, HeldLock? under, long nowMicros)
    {
        FileWrite write = new(by, value, under, nowMicros);
        _writes[record].Add(write);
        by?.Unsynced.Add(write);
        tally.Add("writes under a lost lock", write.IsFenced ? 1 : 0);
        return write;
    }

    /// <summary>A close or fsync has returned.</summary>
    public void EndSync(Opening by, bool succeeded, long nowMicros)
    {
        foreach (FileWrite write in by.Unsynced.Where(w => succeeded && w.EndedMicros <= nowMicros))
        {
            SimulationException.Require(!write.IsFenced,
                $"no error after a lost lock: {write} to {this} was reported as stored");
            write.SyncedMicros = write.IsInDoubt ? long.MaxValue : nowMicros;
        }
        by.Unsynced.Clear();
    }

    public void NoteOvertaken(FileWrite write)
    {
        write.HiddenUntilMicros = long.MaxValue;
        _overtaken.Add(write);
        tally.Add("writes overtaken by an open and a read");
    }

    /// <summary>An open, fstat, read or lock has succeeded, and has dropped pages that lack earlier writes.</summary>
    public void NoteRevalidated(Absences mount, long beganMicros, long nowMicros)
    {
        foreach (FileWrite write in _overtaken.Where(w => w.By!.Mount == mount && w.EndedMicros < beganMicros))
        {
            write.HiddenUntilMicros = Math.Min(write.HiddenUntilMicros, nowMicros);
        }
    }

    /// <summary>A mount stalls with the delegation. What it has closed since a moment may be unsent.</summary>
    public void DoubtWrites(Absences mount, long sinceMicros)
    {
        foreach (FileWrite write in WritesOf(mount).Where(w => w.SyncedMicros >= sinceMicros))
        {
            (write.IsInDoubt, write.SyncedMicros) = (true, long.MaxValue);
        }
    }

    /// <summary>A mount has lost a change, so it sends none of its buffered overwrites.</summary>
    public void NoteStop(Absences mount)
    {
        foreach (FileWrite write in WritesOf(mount).Where(w => w.SyncedMicros == long.MaxValue))
        {
            write.MayBeCancelled = true;
        }
    }

    /// <summary>Refused writes are reported also to descriptors that are opened later.</summary>
    public bool MayReportLoss(Absences mount) => WritesOf(mount).Any(w => w.IsInDoubt || w.MayBeCancelled);

    /// <param name="value">0 also if the file ends before the record.</param>
    public void CheckRead(FileRead read, int record, long value)
    {
        List<FileWrite> writes = _writes[record];
        string problem = $"data that nobody wrote there ({value})";
        foreach (FileWrite seen in writes.Where(w => w.Value == value))
        {
            if (seen.IsFenced && seen.By!.Mount != read.By.Mount)
            {
                problem = $"a write under a lost lock: {seen}";
            }
            else if (seen.IsRefused && seen.By!.Mount != read.By.Mount)
            {
                problem = $"a write that gave EROFS: {seen}";
            }
            else if (seen.WasMissed && seen.By!.Mount != read.By.Mount)
            {
                problem = $"a write that an earlier holder of the lock missed: {seen}";
            }
            else if (writes.FindLast(w => seen.Precedes(w) && WhyVisible(w, read, record) is not null) is { } later)
            {
                problem = $"stale data {WhyVisible(later, read, record)}: {seen} instead of {later}";
            }
            else if (read.Under is { MayBeLost: false } held && seen.By is { } writer && writer.Mount != read.By.Mount
                && value != 0 && held.Covers(record) && held.Seen.GetValueOrDefault(record, value) != value)
            {
                problem = $"a change by another mount during a lock: {seen}";
            }
            else
            {
                read.Under?.Seen[record] = value;
                NoteMissed(read, record, value);
                tally.Add("records read and checked");
                return;
            }
        }
        throw new SimulationException($"{read.How} shows {problem}; {read.By.Owner}, record {record} of {this}");
    }

    /// <summary>Of a file that is only appended to: no record is there twice, and none is missing.</summary>
    public void CheckAppended(FileRead read, List<long> values)
    {
        HashSet<long> seen = [];
        SimulationException.Require(!values.Contains(0), $"zeros that nobody appended: {read.By.Owner}, {this}");
        SimulationException.Require(values.TrueForAll(seen.Add), $"an append is there twice: {read.By.Owner}, {this}");
        foreach (FileWrite write in _writes[0].Skip(1).Where(w => !seen.Remove(w.Value)))
        {
            SimulationException.Require(WhyVisible(write, read, 0) is null,
                $"an append is missing {WhyVisible(write, read, 0)}: {write}; {read.By.Owner}, {this}");
        }
        SimulationException.Require(seen.Count == 0, $"data that nobody appended: {read.By.Owner}, {this}");
        tally.Add("records read and checked", values.Count);
    }

    public override string ToString() => $"file {number} ({discipline})";

    private void NoteMissed(FileRead read, int record, long value)
    {
        if (read.Under is not { MayBeLost: false } held || !held.Covers(record))
        {
            return;
        }
        List<FileWrite> shown = _writes[record].FindAll(w => w.Value == value);
        foreach (FileWrite write in _writes[record].Where(w => w.Under?.Order < held.Order))
        {
            write.WasMissed |= write.By!.Mount != read.By.Mount && shown.TrueForAll(w => w.Precedes(write));
        }
    }

    private IEnumerable<FileWrite> WritesOf(Absences mount) =>
        _writes.SelectMany(writes => writes).Where(w => w.By?.Mount == mount);

    /// <summary>The guarantee by which a read must see a write or a later one; null if there is none.</summary>
    private static string? WhyVisible(FileWrite write, FileRead read, int record)
    {
        bool isSynced = write.SyncedMicros < read.BeganMicros;
        return write switch
        {
            _ when write.SyncedMicros < read.By.BeganMicros => "after close and open",
            _ when read.TrustsPages && write.By?.Mount == read.By.Mount && read.BeganMicros < write.HiddenUntilMicros =>
                null,
            _ when write.EndedMicros >= read.BeganMicros => null,
            _ when !isSynced && (write.MayBeCancelled || write.By!.MayFail) => null,
            { Under: not null } when read.Under is { MayBeLost: false } held && held.Covers(record) => "under a lock",
            _ when write.By!.Mount == read.By.Mount => "on the writer's mount",
            _ => null,
        };
    }
}

/// <param name="How">The call, in words.</param>
/// <param name="TrustsPages">The kernel serves it without checking the attributes: sendfile, or a map.</param>
internal readonly record struct FileRead(Opening By, HeldLock? Under, long BeganMicros, string How,
    bool TrustsPages = false);
