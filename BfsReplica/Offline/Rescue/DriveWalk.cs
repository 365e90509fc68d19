using System.Globalization;
using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Lists a drive or a snapshot that may be damaged, each directory before its entries. Every path occurs once, and only
/// directories have entries below them. Files that no path reaches follow in lost+found, named by their inodes.
/// </summary>
internal sealed class DriveWalk : IDisposable
{
    /// <summary>With one more name it stays within PATH_MAX, beyond which tar extracts nothing.</summary>
    private const int MaxDirectoryPathBytes = 4095 - 1 - FileLimits.MaxNameBytes - 16;

    private const uint Root = 1;

    private const string LostAndFound = "lost+found";
    private const int MaxNotes = 1000;

    private readonly DriveView _drive;
    private readonly Action<Damage> _onDamage;
    private readonly Workspace _workspace;
    private readonly InodeReader _reader;
    private readonly NameStack _names;
    private readonly LargeSet _visited;

    /// <summary>Holds the paths and problems of <see cref="_linked"/> and <see cref="_tooDeep"/>.</summary>
    private readonly ByteStrings _texts;

    /// <summary>By inode: the first entry of a file that has several names; zeros if there is none.</summary>
    private readonly LargeArray<(long Path, long Problems)> _linked;
    private readonly LargeList<(uint Inode, long Path)> _tooDeep;

    /// <summary>The root's names that lost+found must avoid.</summary>
    private readonly HashSet<string> _rootNames = [];
    private readonly List<string> _notes = [];
    private long _tooDeepDone;
    private bool _hasDamage;
    private byte[]? _lostAndFound;
    private (byte[] Path, uint Inode) _lastRead = ([], 0);

    /// <param name="readsRuns">False leaves out where the data of regular files is.</param>
    public DriveWalk(DriveView drive, IChunkPool pool, bool readsRuns, Action<Damage> onDamage)
    {
        (_drive, _onDamage, _workspace) = (drive, onDamage, new Workspace(pool));
        _reader = new InodeReader(drive.Volume, drive.IsDamagedAt, new SavedChunks(drive), _workspace, readsRuns);
        (_names, _visited, _texts) = (new(_workspace), new(_workspace), new(_workspace));
        (_linked, _tooDeep) = (new(_workspace), new(_workspace));
    }

    /// <summary>Intact files that are not where they were.</summary>
    public IReadOnlyList<string> Notes => _notes;

    /// <summary>The entries so far, by kind; further names of a file are not counted.</summary>
    public DriveTotals Totals { get; private set; }

    /// <summary>Can be enumerated once.</summary>
    public IEnumerable<DriveEntry> Entries()
    {
        // A caller must not get the concatenation itself: LINQ counts its parts in any order.
        foreach (DriveEntry entry in Tree([], Root).Concat(TooDeep()).Concat(Lost()))
        {
            yield return entry;
        }
    }

    /// <summary>
    /// Reports what was wrong with the data of the last entry, also for its further names. The entries stay the same as
    /// those of a walk that reads no data.
    /// </summary>
    public void AddProblem(string problem)
    {
        (byte[] path, uint number) = _lastRead;
        _onDamage(new Damage(path, number, problem));
        if (_linked[number] is { Path: > 0 } first)
        {
            string all = first.Problems == 0 ? problem : $"{TextAt(first.Problems)}; {problem}";
            _linked[number] = (first.Path, _texts.Add(Encoding.UTF8.GetBytes(all)));
        }
    }

    public void Dispose() => _workspace.Dispose();

    private IEnumerable<DriveEntry> Tree(byte[] path, uint number)
    {
        Stack<OpenDirectory> open = [];
        while (true)
        {
            NameStack.Mark below = _names.Top;
            if (Visit(path, number) is { } entry)
            {
                yield return entry;
            }
            if (_names.Count > below.Count)
            {
                open.Push(new OpenDirectory(path, below));
            }
            while (open.Count > 0 && open.Peek().Next == _names.Count)
            {
                _names.PopTo(open.Pop().Below);
            }
            if (!open.TryPeek(out OpenDirectory? directory))
            {
                yield break;
            }
            (path, number) = (Join(directory.Path, _names.NameAt(directory.Next)), _names.InodeAt(directory.Next));
            directory.Next++;
            if (directory.Path.Length == 0 && path.AsSpan().StartsWith("lost+found"u8))
            {
                _rootNames.Add(PrintableName.Of(path));
            }
        }
    }

    /// <summary>Of a directory, it also pushes the names.</summary>
    private DriveEntry? Visit(byte[] path, uint number)
    {
        if (_linked[number] is { Path: > 0 } first)
        {
            if (first.Problems != 0)
            {
                _onDamage(new Damage(path, number, TextAt(first.Problems)));
            }
            byte[] target = _texts[first.Path].ToArray();
            return new DriveEntry(path, _reader.Peek(number)) { Number = number, LinkTo = target };
        }
        if (_visited.Contains(number))
        {
            Report(path, number, $"left out: inode {number} has another name already, or is invalid");
            return null;
        }
        bool isDirectory = _reader.Peek(number).IsDirectory;
        if (number == Root && !isDirectory)
        {
            Report(path, number, "the root directory is lost");
            return null;
        }
        if (isDirectory && path.Length > MaxDirectoryPathBytes)
        {
            _tooDeep.Add((number, _texts.Add(path)));
            return null;
        }
        _visited.Add(number);
        _lastRead = (path, number);
        DriveEntry? entry = _reader.Read(path, number);
        if (entry is not null && isDirectory)
        {
            _reader.List(entry.Inode, _names);
        }
        string? problems = _reader.TakeProblems();
        Report(path, number, problems);
        if (entry is null)
        {
            return null;
        }
        if (!isDirectory && entry.Inode.Nlink > 1)
        {
            _linked[number] = (_texts.Add(path), problems is null ? 0 : _texts.Add(Encoding.UTF8.GetBytes(problems)));
        }
        long bytes = entry.Inode.IsRegular ? (long)entry.Inode.Size : 0;
        Totals = isDirectory
            ? Totals with { Directories = Totals.Directories + 1 }
            : Totals with { Files = Totals.Files + 1, Bytes = Totals.Bytes + bytes };
        return entry with { Number = number, IsDamaged = problems is not null };
    }

    private IEnumerable<DriveEntry> TooDeep()
    {
        while (_tooDeepDone < _tooDeep.Count)
        {
            (uint inode, long place) = _tooDeep[_tooDeepDone++];
            byte[] was = _texts[place].ToArray();
            if (_visited.Contains(inode))
            {
                Report(was, inode, $"left out: inode {inode} has another name already");
                continue;
            }
            foreach (DriveEntry entry in Adopt(inode, path => NoteMoved(was, path)))
            {
                yield return entry;
            }
        }
    }

    private void NoteMoved(byte[] from, byte[] to)
    {
        if (_notes.Count < MaxNotes)
        {
            _notes.Add($"{PrintableName.OfPath(from)} is too long a path, and is now {PrintableName.OfPath(to)}");
        }
        else if (_notes.Count == MaxNotes)
        {
            _notes.Add($"more paths are too long, and are now in {LostAndFound}");
        }
    }

    /// <summary>Subtrees come first, then cycles, then files.</summary>
    private IEnumerable<DriveEntry> Lost()
    {
        var lost = new LargeSet(_workspace);
        lost.AddAll(MayBeLost().Where(IsLost).Select(number => (long)number));
        IEnumerable<DriveEntry> entries = AdoptAll(inode => inode.IsDirectory && !IsLostDirectory(inode.Parent))
            .Concat(AdoptAll(inode => inode.IsDirectory)).Concat(AdoptAll(_ => true));
        foreach (DriveEntry entry in entries)
        {
            yield return entry;
        }

        IEnumerable<DriveEntry> AdoptAll(Func<Inode, bool> isWanted) => lost.Members.Select(number => (uint)number)
            .Where(number => IsLost(number) && isWanted(_reader.Peek(number)))
            .SelectMany(number => Adopt(number, path => Report(path, number, "its name is lost")).Concat(TooDeep()));
    }

    /// <summary>A snapshot is searched only after damage, and by number: its tables may fail for any page.</summary>
    private IEnumerable<uint> MayBeLost() => _drive.Volume.SnapshotId == 0 ? _drive.Used.Inodes(_visited.Contains)
        : Enumerable.Range(1, _hasDamage ? (int)_drive.Volume.LastInode : 0).Select(number => (uint)number);

    private bool IsLost(uint number) =>
        !_visited.Contains(number) && _reader.Peek(number) is { IsPlausible: true, Nlink: > 0 } inode
        && (number != Root || inode.IsDirectory);

    private bool IsLostDirectory(uint number) => IsLost(number) && _reader.Peek(number).IsDirectory;

    /// <summary>Lists an inode, and what is below it, in lost+found.</summary>
    private IEnumerable<DriveEntry> Adopt(uint number, Action<byte[]> onPath)
    {
        if (_lostAndFound is null)
        {
            _lostAndFound = Encoding.ASCII.GetBytes(Enumerable.Range(0, int.MaxValue)
                .Select(i => i == 0 ? LostAndFound : $"{LostAndFound}.{i}")
                .First(name => !_rootNames.Contains(name)));
            // Only root may enter: the directories that protected these files are gone.
            yield return new DriveEntry(_lostAndFound, new Inode { Mode = ModeBits.Directory | 0b111_000_000 })
            {
                IsLostAndFound = true,
            };
        }
        byte[] path = Join(_lostAndFound, Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture)));
        onPath(path);
        foreach (DriveEntry entry in Tree(path, number))
        {
            yield return entry;
        }
    }

    private string TextAt(long place) => Encoding.UTF8.GetString(_texts[place]);

    private static byte[] Join(byte[] directory, ReadOnlySpan<byte> name) =>
        directory.Length == 0 ? name.ToArray() : [.. directory, (byte)'/', .. name];

    private void Report(byte[] path, uint number, string? problem)
    {
        if (problem is not null)
        {
            _hasDamage = true;
            _onDamage(new Damage(path, number, problem));
        }
    }

    /// <param name="Below">The stack of names without this directory's.</param>
    private sealed record OpenDirectory(byte[] Path, NameStack.Mark Below)
    {
        public long Next { get; set; } = Below.Count;
    }
}
