using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Finds the paths of some files of an intact volume while the replica serves requests, so with bounded work: it reads
/// the directories above each file, and walks down from the root only for files that record no parent.
/// </summary>
internal sealed class FilePaths
{
    /// <summary>In directory entries; a few milliseconds.</summary>
    private const int Budget = 100_000;

    /// <summary>An inode counts as so many entries.</summary>
    private const int InodeCost = 8;

    private const uint OthersList = 0b000_101;
    private const uint GroupList = 0b101_000;

    private readonly Volume _volume;
    private readonly Directory _directories;
    private readonly ClientInfo? _asker;
    private readonly uint _top;
    private readonly Dictionary<uint, (uint Parent, string Name)> _names = [];
    private readonly HashSet<uint> _wanted = [];
    private readonly HashSet<uint> _scanned = [];
    private int _left = Budget;

    /// <param name="asker">Gets no names from directories that it may not list; null gets all.</param>
    /// <param name="top">The directory at which paths begin; a file elsewhere has none.</param>
    /// <param name="files">Inodes that have a name.</param>
    public FilePaths(Volume volume, Directory directories, ClientInfo? asker, uint top, IEnumerable<uint> files)
    {
        (_volume, _directories, _asker, _top) = (volume, directories, asker, top);
        List<uint> parents = [];
        bool needsWalk = false;
        foreach (uint file in files)
        {
            for (uint number = file; IsBelowTop(number) && _left > 0 && _wanted.Add(number); _left -= InodeCost)
            {
                ref readonly Inode inode = ref volume.PeekInode(number);
                number = inode.IsDirectory ? inode.Parent : inode.FirstParent;
                needsWalk |= number == 0;
                parents.Add(number);
            }
        }
        foreach (uint parent in parents.Where(parent => parent != 0 && _scanned.Add(parent)))
        {
            Scan(parent, below: null);
        }
        var queue = new Queue<uint>(needsWalk ? [top] : []);
        while (_left > 0 && _wanted.Count > 0 && queue.TryDequeue(out uint directory))
        {
            Scan(directory, queue);
        }
    }

    /// <returns>Null if it was not found within the budget, or is hidden from the asker.</returns>
    public string? PathOf(uint number)
    {
        List<string> names = [];
        while (number != _top)
        {
            if (names.Count > Reachability.MaxLevels || !_names.TryGetValue(number, out (uint Parent, string Name) at))
            {
                return null;
            }
            names.Add(at.Name);
            number = at.Parent;
        }
        names.Reverse();
        return "/" + string.Join('/', names);
    }

    private bool IsBelowTop(uint number) => number > FileHandle.Root.Inode && number != _top;

    /// <param name="below">Receives the subdirectories; null if they are not needed.</param>
    private void Scan(uint number, Queue<uint>? below)
    {
        ref readonly Inode directory = ref _volume.PeekInode(number);
        if (!directory.IsDirectory || !MayList(directory))
        {
            return;
        }
        _directories.Visit(directory, 0, ref number,
            (ref uint parent, ulong _, uint inode, scoped ReadOnlySpan<byte> name) =>
            {
                bool descends = below is not null && _volume.PeekInode(inode).IsDirectory;
                if (_wanted.Remove(inode) || descends)
                {
                    _names[inode] = (parent, PrintableName.Of(name));
                }
                if (descends)
                {
                    below!.Enqueue(inode);
                }
                _left -= below is null ? 1 : InodeCost;
                return _left > 0 && _wanted.Count > 0;
            });
    }

    /// <summary>A directory with an ACL counts as its owner's alone.</summary>
    private bool MayList(in Inode directory) => _asker is null || _asker.MayActAs(0) || _asker.MayActAs(directory.Uid)
        || (!directory.HasAcl && ((directory.Mode & OthersList) == OthersList
            || ((directory.Mode & GroupList) == GroupList && _asker.MayUseGroup(directory.Gid))));
}
