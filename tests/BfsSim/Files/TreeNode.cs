using BfsCore.State;
using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>
/// A file, or a directory with everything below it, as plain data. A node that occurs under several names has hard
/// links. Names are bytes, held as Latin-1.
/// </summary>
internal sealed class TreeNode
{
    private const int BlockBytes = PagedState.PageBytes;

    /// <summary>Recent blocks by their hash. Tests read the same content many times.</summary>
    private static readonly byte[]?[] s_recent = new byte[8192][];

    /// <summary>The blocks that are not all zero. An array is never changed, so copies share it.</summary>
    private SortedDictionary<ulong, byte[]> _blocks = [];

    public FileAttributes Attributes { get; set; }
    public SortedDictionary<string, byte[]> Xattrs { get; private init; } = new(StringComparer.Ordinal);
    public SortedDictionary<string, TreeNode> Names { get; } = new(StringComparer.Ordinal);

    public FileHandle Handle => Attributes.Handle;
    public bool IsDirectory => (Attributes.Mode & ModeBits.TypeMask) == ModeBits.Directory;
    public bool IsRegular => (Attributes.Mode & ModeBits.TypeMask) == ModeBits.Regular;
    public bool IsSymlink => (Attributes.Mode & ModeBits.TypeMask) == ModeBits.Symlink;

    /// <summary>Changes the content, and not the size.</summary>
    public void Write(ulong offset, ReadOnlySpan<byte> data)
    {
        while (!data.IsEmpty)
        {
            (ulong index, int at) = (offset / BlockBytes, (int)(offset % BlockBytes));
            int length = Math.Min(data.Length, BlockBytes - at);
            _blocks.Remove(index, out byte[]? old);
            ReadOnlySpan<byte> block = data[..length];
            if (length < BlockBytes)
            {
                byte[] whole = old is null ? new byte[BlockBytes] : [.. old];
                block.CopyTo(whole.AsSpan(at));
                block = whole;
            }
            if (block.ContainsAnyExcept((byte)0))
            {
                _blocks[index] = Intern(block);
            }
            data = data[length..];
            offset += (ulong)length;
        }
    }

    public byte[] Read(ulong offset, int count)
    {
        int skipped = (int)(offset % BlockBytes);
        byte[] blocks = new byte[skipped + count + BlockBytes];
        for (int at = 0; at < skipped + count; at += BlockBytes)
        {
            _blocks.GetValueOrDefault((offset + (ulong)at) / BlockBytes)?.CopyTo(blocks, at);
        }
        return blocks[skipped..(skipped + count)];
    }

    /// <summary>Zeroes the content from this offset on.</summary>
    public void Cut(ulong size)
    {
        _blocks = new(_blocks.Where(block => block.Key <= size / BlockBytes).ToDictionary());
        Write(size, new byte[BlockBytes - (size % BlockBytes)]);
    }

    public bool HasContentOf(TreeNode other) => _blocks.Count == other._blocks.Count && _blocks.Zip(other._blocks)
        .All(pair => pair.First.Key == pair.Second.Key && pair.First.Value.AsSpan().SequenceEqual(pair.Second.Value));

    /// <summary>This node and all below it, once for each name, parents first.</summary>
    public IEnumerable<(string Path, TreeNode Node)> Walk(string path = "") => Names
        .SelectMany(entry => entry.Value.Walk(path.Length == 0 ? entry.Key : $"{path}/{entry.Key}"))
        .Prepend((path, this));

    public TreeNode? Find(string path) => path.Split('/', StringSplitOptions.RemoveEmptyEntries)
        .Aggregate<string, TreeNode?>(this, (node, name) => node?.Names.GetValueOrDefault(name));

    public TreeNode Copy() => Copy([]);

    private static byte[] Intern(ReadOnlySpan<byte> block)
    {
        var hash = new HashCode();
        hash.AddBytes(block[..16]);
        hash.AddBytes(block[^16..]);
        int slot = hash.ToHashCode() & (s_recent.Length - 1);
        byte[]? shared = s_recent[slot];
        if (shared is null || !block.SequenceEqual(shared))
        {
            s_recent[slot] = shared = block.ToArray();
        }
        return shared;
    }

    private TreeNode Copy(Dictionary<TreeNode, TreeNode> copies)
    {
        if (!copies.TryGetValue(this, out TreeNode? copy))
        {
            copies[this] = copy = new TreeNode
            {
                Attributes = Attributes,
                Xattrs = new(Xattrs, StringComparer.Ordinal),
                _blocks = new(_blocks),
            };
            foreach ((string name, TreeNode node) in Names)
            {
                copy.Names[name] = node.Copy(copies);
            }
        }
        return copy;
    }
}
