using BfsSim.Mounts.Checks;

namespace BfsSim.Mounts;

/// <summary>A path that programs open: a name, or the file in the directory that the name leads to.</summary>
internal readonly record struct SharedPath(NameHistory Name, bool IsDirectory = false)
{
    public IEnumerable<DriveNode?> Since(long micros) =>
        IsDirectory ? Name.Since(micros).SelectMany(node => node?.Child!.Since(micros) ?? [null]) : Name.Since(micros);

    public override string ToString() => IsDirectory ? $"{Name.Path}/{SharedTree.ChildName}" : Name.Path;
}

/// <summary>What the programs of all mounts share: the names that they work on, the clock and the counters.</summary>
internal sealed class SharedTree(MountScenario scenario, EventQueue events, SimRandom random)
{
    public const string LogName = "log", Subdirectory = "d", ChildName = "f";

    private readonly Dictionary<ulong, DriveNode> _files = [];
    private int _unique;

    public MountScenario Scenario => scenario;

    public long NowMicros => events.NowMicros;

    public Tally Tally { get; } = new();

    public Action<string>? Trace { get; set; }

    /// <summary>Names of regular files.</summary>
    public NameHistory[] Names { get; } = [.. scenario.Names.Select(name => new NameHistory(name))];

    /// <summary>A symbolic link to one of those.</summary>
    public NameHistory Link { get; } = new("link");

    /// <summary>A symbolic link to a directory.</summary>
    public NameHistory LinkedDirectory { get; } = new("current");

    /// <summary>A directory that others take the place of.</summary>
    public NameHistory Directory { get; } = new("site");

    /// <summary>The names under which directories were made for those two.</summary>
    public List<NameHistory> TemporaryDirectories { get; } = [];

    public IEnumerable<NameHistory> MovedDirectories => TemporaryDirectories.Append(Directory);

    public SharedPath[] Paths => [.. Names.Select(name => new SharedPath(name)),
        .. ((SharedPath[])[new(Link), new(LinkedDirectory, true), new(Directory, true)])
            .Where(path => path.Name.Current is not null)];

    /// <summary>The directories that the run begins with.</summary>
    public string[] Directories { get; } =
        [Subdirectory, .. Enumerable.Range(0, scenario.AtHomePerMille > 0 ? scenario.Mounts.Count : 0)
            .Select(MountScenario.HomeOf)];

    /// <summary>The change that the first mount is repeating while the others open the path; null if none.</summary>
    public Step? Race { get; set; }

    /// <summary>Programs skip the steps that would create, rename, link or remove.</summary>
    public bool AreNamesFrozen { get; set; }

    /// <summary>How many programs are in such a step.</summary>
    public int NameChanges { get; set; }

    /// <summary>All that were ever opened.</summary>
    public IEnumerable<FileHistory> Files => _files.Values.Select(node => node.Content).OfType<FileHistory>();

    /// <summary>A number that was not given out before: for names, processes and the values of writes.</summary>
    public int Unique() => ++_unique;

    public DriveNode NewFile(string name) => new()
    {
        Content = new FileHistory(Unique(), name == LogName ? Discipline.Appends : random.Choose(scenario.Disciplines),
            Tally),
    };

    /// <summary>Null if no random program has opened that file.</summary>
    public FileHistory? HistoryOf(ulong id) => _files.GetValueOrDefault(id)?.Content;

    public bool HasName(FileHistory file) =>
        Paths.SelectMany(path => path.Since(NowMicros)).Any(node => node?.Content == file);

    /// <summary>The file that a call has reached, if it is among those expected. A new one gets its id here.</summary>
    public DriveNode? Identify(ulong id, IEnumerable<DriveNode?> expected)
    {
        if (_files.TryGetValue(id, out DriveNode? known))
        {
            return expected.Contains(known) ? known : null;
        }
        if (expected.FirstOrDefault(node => node is { Id: 0 }) is not { } created)
        {
            return null;
        }
        created.Id = id;
        return _files[id] = created;
    }
}
