using System.Globalization;
using System.Text;
using BfsCore.FileProtocol;
using BfsReplica.Snfsd;

namespace BfsReplica.Rescue;

/// <summary>
/// Lists a drive or a snapshot that may be damaged, each directory before its entries. Every path occurs once, and only
/// directories have entries below them. Files that no path reaches follow in lost+found, named by their inodes.
/// </summary>
/// <param name="isDamagedAt">Whether the page at an offset of the region fails its digest.</param>
internal sealed class DriveWalk(Volume volume, UsedPages used, Func<long, bool> isDamagedAt) : IDisposable
{
    /// <summary>With one more name it stays within PATH_MAX, beyond which tar extracts nothing.</summary>
    private const int MaxDirectoryPathBytes = 4095 - 1 - FileLimits.MaxNameBytes - 16;

    private const uint Root = 1;

    private readonly InodeReader _reader = new(volume, isDamagedAt);
    private readonly HashSet<uint> _visited = [];
    private readonly Dictionary<uint, (byte[] Path, string? Problems)> _linked = [];
    private readonly Queue<(uint Inode, byte[] Path)> _tooDeep = [];
    private readonly HashSet<string> _rootNames = [];
    private readonly List<DamagedFile> _damaged = [];
    private readonly List<string> _notes = [];
    private byte[]? _lostAndFound;

    public IReadOnlyList<DamagedFile> Damaged => _damaged;

    /// <summary>Intact files that are not where they were.</summary>
    public IReadOnlyList<string> Notes => _notes;

    /// <summary>The entries so far, by kind; further names of a file are not counted.</summary>
    public (long Files, long Directories, long Bytes) Totals { get; private set; }

    /// <summary>Can be enumerated once. Of what is lost, subtrees come first, then cycles, then files.</summary>
    public IEnumerable<DriveEntry> Entries() => Tree([], Root).Concat(TooDeep())
        .Concat(Lost(inode => inode.IsDirectory && !IsLostDirectory(inode.Parent)))
        .Concat(Lost(inode => inode.IsDirectory)).Concat(Lost(_ => true));

    public void Dispose() => _reader.Dispose();

    private IEnumerable<DriveEntry> Tree(byte[] top, uint topInode)
    {
        var pending = new Stack<(byte[] Directory, byte[] Name, uint Inode)>([([], top, topInode)]);
        while (pending.TryPop(out (byte[] Directory, byte[] Name, uint Inode) next))
        {
            byte[] path = Join(next.Directory, next.Name);
            if (Visit(path, next.Inode, out List<(byte[] Name, uint Inode)> names) is not { } entry)
            {
                continue;
            }
            yield return entry;
            for (int i = names.Count - 1; i >= 0; i--)
            {
                pending.Push((path, names[i].Name, names[i].Inode));
                if (path.Length == 0)
                {
                    _rootNames.Add(PrintableName.Of(names[i].Name));
                }
            }
        }
    }

    private DriveEntry? Visit(byte[] path, uint number, out List<(byte[] Name, uint Inode)> names)
    {
        names = [];
        if (_linked.TryGetValue(number, out (byte[] Path, string? Problems) first))
        {
            Report(path, first.Problems);
            return new DriveEntry(path, _reader.Peek(number)) { LinkTo = first.Path };
        }
        if (_visited.Contains(number))
        {
            Report(path, $"left out: inode {number} has another name already, or is invalid");
            return null;
        }
        bool isDirectory = _reader.Peek(number).IsDirectory;
        if (number == Root && !isDirectory)
        {
            Report(path, "the root directory is lost");
            return null;
        }
        if (isDirectory && path.Length > MaxDirectoryPathBytes)
        {
            _tooDeep.Enqueue((number, path));
            return null;
        }
        _visited.Add(number);
        DriveEntry? entry = _reader.Read(path, number);
        if (entry is not null && isDirectory)
        {
            names = _reader.List(entry.Inode);
        }
        string? problems = _reader.TakeProblems();
        Report(path, problems);
        if (entry is null)
        {
            return null;
        }
        if (!isDirectory && entry.Inode.Nlink > 1)
        {
            _linked[number] = (path, problems);
        }
        Totals = (Totals.Files + (isDirectory ? 0 : 1), Totals.Directories + (isDirectory ? 1 : 0),
            Totals.Bytes + (entry.Inode.IsRegular ? (long)entry.Inode.Size : 0));
        return entry;
    }

    private IEnumerable<DriveEntry> TooDeep()
    {
        while (_tooDeep.TryDequeue(out (uint Inode, byte[] Path) deep))
        {
            if (_visited.Contains(deep.Inode))
            {
                Report(deep.Path, $"left out: inode {deep.Inode} has another name already");
                continue;
            }
            foreach (DriveEntry entry in Adopt(deep.Inode,
                path => _notes.Add(
                    $"{PrintableName.OfPath(deep.Path)} is too long a path, and is now {PrintableName.OfPath(path)}")))
            {
                yield return entry;
            }
        }
    }

    private IEnumerable<DriveEntry> Lost(Func<Inode, bool> isWanted) => MayBeLost()
        .Where(number => IsLost(number) && isWanted(_reader.Peek(number)))
        .SelectMany(number => Adopt(number, path => Report(path, "its name is lost")).Concat(TooDeep()));

    /// <summary>A snapshot is searched only after damage, and by number: its tables may fail for any page.</summary>
    private IEnumerable<uint> MayBeLost()
    {
        IEnumerable<uint> numbers = volume.SnapshotId == 0 ? used.Inodes()
            : Enumerable.Range(1, _damaged.Count > 0 ? (int)volume.LastInode : 0).Select(number => (uint)number);
        foreach (uint number in numbers)
        {
            yield return number;
        }
    }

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
                .Select(i => i == 0 ? "lost+found" : $"lost+found.{i}").First(name => !_rootNames.Contains(name)));
            // Only root may enter: the directories that protected these files are gone.
            yield return new DriveEntry(_lostAndFound, new Inode { Mode = ModeBits.Directory | 0b111_000_000 });
        }
        byte[] path = Join(_lostAndFound, Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture)));
        onPath(path);
        foreach (DriveEntry entry in Tree(path, number))
        {
            yield return entry;
        }
    }

    private static byte[] Join(byte[] directory, byte[] name) =>
        directory.Length == 0 ? name : [.. directory, (byte)'/', .. name];

    private void Report(byte[] path, string? problem)
    {
        if (problem is not null)
        {
            _damaged.Add(new DamagedFile(PrintableName.OfPath(path), problem));
        }
    }
}
