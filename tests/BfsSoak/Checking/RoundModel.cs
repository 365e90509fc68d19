namespace BfsSoak.Checking;

/// <summary>
/// The files, names and locks of one round. It checks that locks exclude each other, that each read returns what the
/// manual promises, that lost locks fence their holders, and that only faults make calls fail. It does not check
/// whether a lock that was denied could have been granted, nor times, modes or link counts.
/// </summary>
/// <param name="excusesOf">What faults allow one mount at present.</param>
internal sealed class RoundModel(string directory, Func<string, Excuse> excusesOf)
{
    /// <summary>The version of a name that has no file.</summary>
    public const string Missing = "0";

    private readonly Dictionary<string, MountState> _mounts = [];
    private readonly Dictionary<string, Program> _programs = [];
    private readonly Dictionary<(string File, int Block), Register> _blocks = [];
    private readonly Dictionary<string, Register> _names = [];
    private readonly Dictionary<string, List<Update>> _logs = [];
    private Excuse _ofAll;

    public string Directory => directory;

    public int LostLocks { get; private set; }

    /// <summary>A mount was cut off and then killed or revoked: it cannot log that it lost its delegation.</summary>
    public bool MayHideLoss => _mounts.Values.Any(mount => mount.Has(Excuse.CutOff) && mount.Has(Excuse.Doomed));

    public bool WasCutOff(string mount) => _mounts.GetValueOrDefault(mount)?.Has(Excuse.CutOff) == true;

    public bool HasFailed(string actor) => _programs.GetValueOrDefault(actor)?.HasFailed == true;

    /// <summary>Takes note of the faults that are in effect now.</summary>
    /// <param name="all">What they allow every mount.</param>
    public void Allow(Excuse all)
    {
        _ofAll |= all;
        foreach ((string name, MountState mount) in _mounts)
        {
            mount.Excuses |= all | excusesOf(name);
        }
    }

    public Finding? Check(Line line)
    {
        Entry entry = line.Entry;
        Program program = Ensure(_programs, entry.Actor, () => new Program(MountOf(entry.Mount)));
        // A program makes one call at a time, so each line shows that the last call has ended.
        program.Writing?.Returned = entry.Step == Step.Failed ? null : line;
        program.Writing = null;
        Finding? finding = entry.Step switch
        {
            Step.Got => CheckBlocks(program, entry),
            Step.GotLog => CheckLog(program, entry),
            Step.Found => CheckName(program, entry),
            Step.Locked => CheckGrant(program, line),
            Step.Flushed => CheckFlush(program, line),
            Step.Failed => CheckError(program, line),
            _ => null,
        };
        Record(program, line);
        program.LastLine = line.Number;
        return program.Mount.Has(Excuse.Doomed) ? null : finding;
    }

    private static TValue Ensure<TKey, TValue>(Dictionary<TKey, TValue> all, TKey key, Func<TValue> create)
        where TKey : notnull => all.TryGetValue(key, out TValue? value) ? value : all[key] = create();

    private static Finding? CheckFlush(Program program, Line line)
    {
        List<Update> writes = program.FileOf(line.Entry).Unflushed;
        Update? refused = writes.Find(write => write.Fenced is not null);
        foreach (Update write in writes)
        {
            write.Flushed = line;
            write.Settle(line);
        }
        writes.Clear();
        return refused is null ? null : new Finding($"{line.Entry.Word(1)} acknowledged a write under a lost lock",
            refused.Fenced!.Entry, refused.Began.Entry);
    }

    private static Finding? CheckError(Program program, Line line)
    {
        // EFAULT stands for SIGBUS. FAILED is a listing, or the removal of the round's directory.
        Excuse enough = line.Entry.Word(0) switch
        {
            "EIO" or "ESTALE" or "EFAULT" => Excuse.CutOff | Excuse.Full,
            "EPERM" or "EACCES" when line.Entry.Word(1) == "link" => Excuse.Guest,
            "ENOSPC" or "FAILED" => Excuse.Full,
            _ => Excuse.None,
        };
        return program.Mount.Has(enough) ? null : new Finding($"no fault allows this error: {line.Entry.Detail}");
    }

    private MountState MountOf(string name) =>
        Ensure(_mounts, name, () => new MountState { Excuses = _ofAll | excusesOf(name) });

    private Register BlockOf(string file, int block) => Ensure(_blocks, (file, block), () => new Register(Blocks.Hole));

    private Register NameOf(Entry entry) => Ensure(_names, entry.Subject, () => new Register(Missing));

    private List<Update> LogOf(Entry entry) => Ensure(_logs, entry.Subject, () => []);

    private void Record(Program program, Line line)
    {
        Entry entry = line.Entry;
        switch (entry.Step)
        {
            case Step.Opening:
                program.Files[entry.Word(0)] = new OpenFile(line);
                break;
            case Step.Writing:
                Update write = program.Write(line, entry.Word(3));
                Enumerable.Range(entry.Number(1), entry.Number(2)).ToList()
                    .ForEach(block => BlockOf(entry.Subject, block).Add(write));
                break;
            case Step.Appending:
                LogOf(entry).Add(program.Write(line, entry.Word(1)));
                break;
            case Step.Flushed when entry.Word(1) == "close":
                program.Files.Remove(entry.Word(0));
                break;
            case Step.Locking:
                program.Lock = new LockModel(program.Mount, line);
                break;
            case Step.Denied or Step.Unlocking:
                program.Release(line);
                break;
            case Step.Renaming:
                program.Rename = new Update(program.Mount, line, entry.Detail);
                NameOf(entry).Add(program.Rename);
                break;
            case Step.Renamed:
                (program.Rename!.Returned, program.Rename.Flushed) = (line, line);
                program.Rename.Settle(line);
                break;
            case Step.Failed:
                program.Fail(line);
                break;
        }
    }

    private Finding? CheckBlocks(Program program, Entry entry)
    {
        Viewpoint view = program.ViewOf(entry);
        int block = entry.Number(1);
        foreach (string version in entry.Detail.Split(' ')[3..])
        {
            if (BlockOf(entry.Subject, block).Judge(version, view) is { } found)
            {
                return found with { Problem = $"block {block} {found.Problem}" };
            }
            block++;
        }
        return null;
    }

    private Finding? CheckLog(Program program, Entry entry)
    {
        Viewpoint view = program.ViewOf(entry);
        string[] versions = entry.Detail.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1..];
        Dictionary<string, Update> unseen = LogOf(entry).ToDictionary(append => append.Version);
        foreach (string version in versions)
        {
            if (!unseen.Remove(version))
            {
                return new Finding($"record {version} is there twice, or nobody appended it");
            }
        }
        return unseen.Values.Select(append => append.PromiseTo(view)).FirstOrDefault(p => p is not null) is { } promise
            ? promise with { Problem = $"a record is missing: {promise.Problem}" } : null;
    }

    private Finding? CheckName(Program program, Entry entry)
    {
        OpenFile file = program.FileOf(entry);
        string version = entry.Word(1);
        if (program.Mount.Has(Excuse.Full) && !version.Contains(':'))
        {
            // Any part of the file may be lost; only another file's data is wrong.
            return null;
        }
        if (file.Found is { } first)
        {
            return version == first.Word(1) ? null : new Finding("an open file has changed", first);
        }
        file.Found = entry;
        return NameOf(entry).Judge(version, program.ViewOf(entry)) is { } found
            ? found with { Problem = $"its file {found.Problem}" } : null;
    }

    private Finding? CheckGrant(Program program, Line line)
    {
        LockModel granted = program.Lock!;
        granted.Granted = line;
        if (granted.Mount.Has(Excuse.CutOff | Excuse.Doomed))
        {
            // It may be lost already.
            return null;
        }
        foreach (LockModel held in _programs.Values.Select(p => p.Lock).OfType<LockModel>()
            .Where(held => held != granted && held.Lost is null && held.ConflictsWith(granted)))
        {
            if (!held.Mount.Has(Excuse.CutOff | Excuse.Doomed))
            {
                return new Finding($"it got a lock that {held.Requested.Entry.Actor} holds", held.Requested.Entry,
                    held.Granted!.Entry, granted.Requested.Entry);
            }
            held.Lose(line);
            LostLocks++;
        }
        return null;
    }

    /// <param name="Opened">Its reads see what was flushed before this line.</param>
    private sealed record OpenFile(Line Opened)
    {
        public List<Update> Unflushed { get; } = [];

        /// <summary>Which version of a replaced file it is.</summary>
        public Entry? Found { get; set; }
    }

    private sealed class Program(MountState mount)
    {
        public MountState Mount => mount;

        public Dictionary<string, OpenFile> Files { get; } = [];

        /// <summary>The one that it holds or waits for. Until it releases that, it uses no other file.</summary>
        public LockModel? Lock { get; set; }

        public Update? Writing { get; set; }

        public Update? Rename { get; set; }

        public int LastLine { get; set; }

        public bool HasFailed { get; private set; }

        public OpenFile FileOf(Entry entry) => Files[entry.Word(0)];

        public Viewpoint ViewOf(Entry entry) => new(mount, FileOf(entry).Opened, Lock?.ValidFrom, LastLine);

        public Update Write(Line line, string version)
        {
            Writing = new Update(mount, line, version) { Fenced = Lock?.Lost };
            FileOf(line.Entry).Unflushed.Add(Writing);
            Lock?.Writes.Add(Writing);
            return Writing;
        }

        public void Release(Line line)
        {
            foreach (Update write in Lock!.Writes)
            {
                write.Released = line;
                write.Settle(line);
            }
            Lock = null;
        }

        public void Fail(Line line)
        {
            Lock?.Writes.ForEach(write => write.Settle(line));
            Files.Clear();
            (Lock, HasFailed) = (null, true);
        }
    }
}
