using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>
/// Finds the paths of inodes in one breadth-first walk; of several paths, the shortest. Unreadable parts of a damaged
/// volume are skipped.
/// </summary>
internal sealed class InodePaths(Volume volume, Workspace workspace)
{
    /// <summary>Longer paths are truncated at the front, which bounds the output.</summary>
    private const int MaxPathLength = 4096;

    private const uint Root = 1;

    /// <summary>A visited directory, with its parent's index in the list and the place of its name.</summary>
    private readonly record struct Node(uint Inode, long Parent, long Name);

    private readonly Dictionary<uint, string?> _paths = [];
    private readonly Directory _directories = new(volume);
    private readonly LargeList<Node> _tree = new(workspace);
    private readonly ByteStrings _names = new(workspace);
    private readonly LargeSet _entered = new(workspace);
    private readonly ReadBlocks _read = new(workspace);
    private int _missing;
    private long _at;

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
        _tree.Add(new Node(Root, 0, 0));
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
                _directories.VisitBlocks(directory, onBlock);
            }
        }
    }

    private bool OnBlock(uint block, bool isIndex, int level)
    {
        PageKind kind = isIndex ? PageKind.DirectoryIndex : PageKind.DirectoryLeaf;
        if (!volume.Layout.HasBlock(block) || !_read.Add(block, kind, isIndex ? level : 0))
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
        if (number < 1 || number > volume.Layout.InodeCount)
        {
            return;
        }
        if (volume.GetInode(number).IsDirectory && _entered.Add(number))
        {
            _tree.Add(new Node(number, _at, _names.Add(name)));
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
        long at = _at;
        for (; at != 0 && length < MaxPathLength; at = _tree[at].Parent)
        {
            parts.Add(PrintableName.Of(_names[_tree[at].Name]));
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
