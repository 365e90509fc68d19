namespace BfsSim.Mounts.Checks;

/// <summary>How programs have agreed to write to a file. They may always read it without a lock.</summary>
internal enum Discipline
{
    Unlocked,
    Flock,
    RecordLocks,
    Appends,
}

/// <summary>A file that a mount has reported to hold its version of another.</summary>
/// <param name="Id">The relay's identifier.</param>
/// <param name="Mount">Stands for the mount.</param>
internal sealed record ConflictFile(string Path, ulong Id, Absences Mount, long ReportedMicros)
{
    /// <summary>
    /// If programs move the directory of its path: all that this name has led to between the mount's return and the
    /// report. Otherwise null.
    /// </summary>
    public DriveNode[]? Directories { get; init; }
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

    /// <summary>A close or fsync of its descriptor has succeeded, even if it has not arrived yet.</summary>
    public bool IsAcknowledged { get; set; }

    /// <summary>Its mount is away, and may not have sent it. It must arrive when the mount is back.</summary>
    public bool IsLate { get; set; }

    /// <summary>It began while its mount was away, and has not reached its file since.</summary>
    public bool IsUnsent { get; set; }

    /// <summary>It went through a map, so the kernel chooses when it is sent, and through which descriptor.</summary>
    public bool IsStore { get; set; }

    /// <summary>The conflict file that may have it in place of its own file.</summary>
    public ConflictFile? DivertedTo { get; set; }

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
/// its page before it sends it, so an open or a stat can drop that page, and a reader cache the old data. The relay
/// cannot invalidate the page before it replies, because the writer may hold its lock.
/// </summary>
internal sealed class FileHistory(int number, Discipline discipline, Tally tally)
{
    public const int Records = 6;

    private readonly List<FileWrite>[] _writes = [.. Enumerable.Range(0, Records).Select(_ =>
        new List<FileWrite> { new(null, 0, null, -1) { EndedMicros = -1, SyncedMicros = -1 } })];

    private readonly List<FileWrite> _overtaken = [];
    private readonly List<ConflictFile> _conflictFiles = [];

    public Discipline Discipline => discipline;

    public bool IsLocked => discipline is Discipline.Flock or Discipline.RecordLocks;

    public LockHistory Locks { get; } = new(tally);

    public IReadOnlyList<ConflictFile> ConflictFiles => _conflictFiles;

    /// <param name="record">For appends, 0.</param>
    public FileWrite BeginWrite(Opening? by, int record, long value, HeldLock? under, long nowMicros)
    {
        FileWrite write = new(by, value, under, nowMicros)
        {
            IsLate = by is { Mount.DefersWrites: true },
            IsUnsent = by is { Mount.DefersWrites: true },
            DivertedTo = _conflictFiles.Find(copy => copy.Mount == by?.Mount && copy.ReportedMicros >= by.BeganMicros
                && !IsLockedSince(copy, under)),
        };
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
            write.IsAcknowledged = true;
            NoteArrival(write, nowMicros);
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

    /// <summary>The kernel may write the page back through a descriptor that was open during a conflict.</summary>
    public void NoteStore(FileWrite write)
    {
        write.IsStore = true;
        write.DivertedTo ??=
            _conflictFiles.FindLast(copy => copy.Mount == write.By!.Mount && !IsLockedSince(copy, write.Under));
    }

    /// <summary>A mount goes away with the delegation. What it has closed since a moment may be unsent.</summary>
    public void DeferWrites(Absences mount, long sinceMicros)
    {
        foreach (FileWrite write in WritesOf(mount).Where(w => w.SyncedMicros >= sinceMicros))
        {
            (write.IsLate, write.SyncedMicros) = (true, long.MaxValue);
        }
    }

    /// <summary>The mount's late and buffered writes may go there, and so may those of its open descriptors.</summary>
    public void NoteConflict(ConflictFile copy)
    {
        _conflictFiles.Add(copy);
        foreach (FileWrite write in WritesOf(copy.Mount).Where(w => w.SyncedMicros == long.MaxValue))
        {
            write.DivertedTo ??= copy;
        }
    }

    /// <summary>A mount is back with an empty queue. Late writes without a conflict are now like others.</summary>
    public void NoteDelivery(Absences mount, long nowMicros)
    {
        foreach (FileWrite write in WritesOf(mount).Where(w => w.IsLate))
        {
            write.IsLate = false;
            tally.Add("late writes", write.IsUnsent ? 1 : 0);
            write.IsUnsent &= write.DivertedTo is not null;
            NoteArrival(write, nowMicros);
        }
    }

    /// <summary>
    /// A conflict file has only what somebody wrote, and each acknowledged write that was diverted or a later one.
    /// </summary>
    /// <param name="values">What it has in the record; of appends, all.</param>
    public void CheckConflictFile(ConflictFile copy, int record, List<long> values)
    {
        List<FileWrite> writes = _writes[record];
        SimulationException.Require(values.TrueForAll(value => writes.Exists(w => w.Value == value)),
            $"data that nobody wrote is in record {record} of {copy.Path}");
        List<FileWrite> shown = writes.FindAll(w => values.Contains(w.Value));
        foreach (FileWrite write in writes.Where(w => w.DivertedTo == copy && w.IsAcknowledged && !w.IsStore))
        {
            bool isDiverted = write.BeganMicros > copy.ReportedMicros
                ? write.By!.EndedMicros < copy.ReportedMicros : write.IsUnsent;
            if ((!isDiverted || write.Under is not null) && write.EndedMicros > copy.ReportedMicros)
            {
                // Its open, its lock or its call has overlapped with the conflict.
                continue;
            }
            // One that was sent in time is in the original, where another mount may have replaced it.
            bool isThere = shown.Contains(write) || (discipline == Discipline.Appends ? !isDiverted
                : shown.Exists(w => !w.Precedes(write) && (!isDiverted || w.By?.Mount == copy.Mount))
                    || (!isDiverted && values is [0]));
            SimulationException.Require(isThere,
                $"a conflict file lacks {write}: it has {string.Join(' ', values)} in record {record}; {copy.Path}");
            tally.Add("writes found in conflict files", shown.Contains(write) ? 1 : 0);
        }
    }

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

    /// <summary>Writes under such a lock go to the file itself again.</summary>
    private static bool IsLockedSince(ConflictFile copy, HeldLock? under) =>
        under?.RequestedMicros > copy.ReportedMicros;

    private void NoteArrival(FileWrite write, long nowMicros)
    {
        if (write is { IsAcknowledged: true, IsLate: false, DivertedTo: null })
        {
            SimulationException.Require(!write.IsFenced,
                $"no error after a lost lock: {write} to {this} was reported as stored");
            write.SyncedMicros = nowMicros;
        }
    }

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
            _ when !isSynced && (write.DivertedTo is not null || write.By!.MayFail) => null,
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
