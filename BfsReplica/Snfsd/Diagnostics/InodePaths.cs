using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Finds the paths of inodes in one breadth-first walk; of several paths, the shortest. Unreadable parts of a damaged
/// volume are skipped.
/// </summary>
internal sealed class InodePaths(Volume volume, Directory directories, VolumeLayout layout)
{
    /// <summary>Longer paths are truncated at the front, which bounds the output.</summary>
    private const int MaxPathLength = 4096;

    private const uint Root = 1;

    /// <summary>A visited directory, with its parent's index in the list and its name.</summary>
    private readonly record struct Node(uint Inode, int Parent, byte[] Name);

    private readonly Dictionary<uint, string?> _paths = [];
    private readonly List<Node> _tree = [];
    private readonly HashSet<uint> _entered = [];
    private readonly HashSet<(uint Block, int Level)> _read = [];
    private int _missing;
    private int _at;

    /// <summary>Requests the path of an allocated inode; call before <see cref="Find"/>.</summary>
    public void Want(uint number)
    {
        if (_paths.TryAdd(number, number == Root ? "/" : null) && number != Root)
        {
            _missing++;
        }
    }

    /// <summary>A path; null when the walk found none.</summary>
    public string? PathOf(uint number) => _paths[number];

    /// <summary>Walks until every requested inode has a path, or to the end.</summary>
    public void Find()
    {
        DirectoryVisitor onBlock = OnBlock;
        _tree.Add(new Node(Root, 0, []));
        _entered.Add(Root);
        for (_at = 0; _at < _tree.Count && _missing > 0; _at++)
        {
            ref readonly Inode directory = ref volume.GetInode(_tree[_at].Inode);
            if (!directory.IsDirectory)
            {
                continue;
            }
            if (directory.IsInline)
            {
                ReadNames(directory.Content);
            }
            else
            {
                directories.VisitBlocks(directory, onBlock);
            }
        }
    }

    private bool OnBlock(uint block, bool isIndex, int level)
    {
        // Damage can make many pointers lead to one block, which is read once in each role.
        if (!layout.HasBlock(block) || !_read.Add((block, isIndex ? level : -1)))
        {
            return false;
        }
        if (!isIndex)
        {
            ReadNames(volume.Block(block));
        }
        return isIndex;
    }

    private void ReadNames(ReadOnlySpan<byte> leaf)
    {
        for (int at = Leaf.HeaderBytes; Leaf.HasEntry(leaf, at); at = Leaf.Next(leaf, at))
        {
            ReadOnlySpan<byte> name = Leaf.Name(leaf, at);
            if (Leaf.Key(leaf, at) == NameHash.KeyOf(name))
            {
                OnName(Leaf.Inode(leaf, at), name);
            }
        }
    }

    private void OnName(uint number, ReadOnlySpan<byte> name)
    {
        if (number < 1 || number > layout.InodeCount)
        {
            return;
        }
        if (volume.GetInode(number).IsDirectory && _entered.Add(number))
        {
            _tree.Add(new Node(number, _at, name.ToArray()));
        }
        if (_paths.TryGetValue(number, out string? path) && path == null)
        {
            _paths[number] = MakePath(name);
            _missing--;
        }
    }

    /// <summary>The path of a name in the directory that is being read.</summary>
    private string MakePath(ReadOnlySpan<byte> name)
    {
        var parts = new List<string> { PrintableName.Of(name) };
        int length = parts[0].Length;
        int at = _at;
        for (; at != 0 && length < MaxPathLength; at = _tree[at].Parent)
        {
            parts.Add(PrintableName.Of(_tree[at].Name));
            length += parts[^1].Length + 1;
        }
        if (at != 0)
        {
            parts.Add("...");
        }
        parts.Reverse();
        return "/" + string.Join('/', parts);
    }
}
