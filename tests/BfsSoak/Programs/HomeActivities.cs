namespace BfsSoak.Programs;

/// <summary>
/// Each program works in a directory of its own, so that all mounts hold partial delegations at once. It visits those
/// of other mounts at a rate that does not depend on the machine's speed.
/// </summary>
internal sealed class HomeActivities(Workspace space, LockActivities locks)
{
    /// <summary>A name that is replaced, a file in which each program has a block, and one that is locked.</summary>
    private const string Note = "note", Data = "data", Ledger = "ledger";

    /// <summary>The prefix of names that are only added, so that a listing must have them all.</summary>
    private const string Mark = "mark-";

    /// <summary>If a run has fewer, a visitor creates a directory that nobody has.</summary>
    private const int Mounts = 3;

    private bool _hasMovedIn;
    private long _lastMillis = Environment.TickCount64;

    private string Own => HomeOf(space.Slot);

    /// <param name="visitMillis">The mean time between visits; 0 for none.</param>
    public void Work(int visitMillis)
    {
        if (!_hasMovedIn)
        {
            space.MakeDirectory(Own);
            _hasMovedIn = true;
        }
        long elapsed = Environment.TickCount64 - _lastMillis;
        _lastMillis += elapsed;
        // A slow call must not make each step a visit.
        if (visitMillis > 0 && space.Random.Next(visitMillis) < Math.Min(elapsed, visitMillis / 4))
        {
            int mount = ((space.Slot / RoundPlan.ProgramsPerMount) + space.Random.Next(1, Mounts)) % Mounts;
            Visit(HomeOf((mount * RoundPlan.ProgramsPerMount) + space.Random.Next(RoundPlan.ProgramsPerMount)));
        }
        else if (visitMillis > 0 && space.OneIn(16))
        {
            AddMark();
        }
        else
        {
            space.OneOf<Action<string>>(Publish, home => Write(home, $"{home}/{Data}"), Lock, ReadNote, ReadData)(Own);
        }
    }

    private static string HomeOf(int slot) => $"home{slot}";

    private void Visit(string home)
    {
        space.MakeDirectory(home);
        space.OneOf<Action<string>>(Publish, WriteThroughLink, Lock, Lock, ReadNote, ReadData, List)(home);
    }

    private void Lock(string home) => locks.Created($"{home}/{Ledger}");

    /// <summary>Writes a file at home, and renames it over a directory's note.</summary>
    private void Publish(string home)
    {
        int version = space.NextVersion();
        string note = $"{home}/{Note}", staged = $"{Own}/new-{version}";
        space.Recorder.Stage(space.NameOf(note), space.NameOf(staged), 1, version);
        space.Recorder.Rename(space.NameOf(note), version,
            () => Posix.Rename(space.PathOf(staged), space.PathOf(note)));
    }

    private void WriteThroughLink(string home)
    {
        string link = $"{Own}/link-{space.NextVersion()}";
        ReadData(home);
        Posix.Link(space.PathOf($"{home}/{Data}"), space.PathOf(link));
        Write(home, link);
        Posix.RemoveIfPresent(space.PathOf(link));
    }

    private void Write(string home, string name)
    {
        Descriptor file = space.Recorder.OpenFile(space.NameOf($"{home}/{Data}"), Posix.WriteOnly | Posix.Create,
            space.NameOf(name));
        file.Write(space.Slot, 1, space.NextVersion());
        file.Close();
    }

    private void ReadNote(string home) =>
        space.Recorder.Find(space.NameOf($"{home}/{Note}"), Posix.ReadOnly, statFirst: space.OneIn(4))?.Close();

    private void ReadData(string home)
    {
        Descriptor file = space.Recorder.OpenFile(space.NameOf($"{home}/{Data}"), Posix.ReadOnly | Posix.Create);
        file.Read(0, Order.MaxSlots, space.OneOf(Via.Call, Via.Size));
        file.Close();
    }

    private void AddMark()
    {
        int version = space.NextVersion();
        Descriptor directory = OpenMarks(Own);
        directory.Append(version, () => Posix.Symlink(Note, space.PathOf($"{Own}/{Mark}{version}")));
        directory.Close();
    }

    private void List(string home)
    {
        Descriptor directory = OpenMarks(home);
        directory.NoteRecords(Directory.GetFileSystemEntries(space.PathOf(home), $"{Mark}*")
            .Select(path => Path.GetFileName(path)[Mark.Length..]));
        directory.Close();
    }

    /// <summary>The history treats a directory's marks as the records of a log.</summary>
    private Descriptor OpenMarks(string home) =>
        space.Recorder.OpenFile(space.NameOf($"{home}/{Mark}*"), Posix.ReadOnly, space.NameOf(home));
}
