using BfsReplica.FileService.Diagnostics.Tables;

namespace BfsReplica.Offline.Rescue;

/// <summary>The names of the directories that a walk is in, the innermost last.</summary>
internal sealed class NameStack(Workspace workspace)
{
    private readonly LargeList<Entry> _entries = new(workspace);
    private readonly ByteStrings _names = new(workspace);

    public long Count => _entries.Count;

    public Mark Top => new(_entries.Count, _names.End);

    public ReadOnlySpan<byte> NameAt(long index) => _names[_entries[index].Name];

    public uint InodeAt(long index) => _entries[index].Inode;

    /// <param name="order">Sorts before the name does; equal names must have the same.</param>
    public void Push(ulong order, ReadOnlySpan<byte> name, uint inode) =>
        _entries.Add(new Entry(order, _names.Add(name), inode));

    public void PopTo(Mark mark)
    {
        _entries.Truncate(mark.Count);
        _names.Truncate(mark.NamesEnd);
    }

    /// <summary>Sorts the entries from an index on, and keeps one of each name.</summary>
    public void SortUnique(long first)
    {
        _entries.Sort(first, Compare);
        long end = first;
        for (long index = first; index < _entries.Count; index++)
        {
            if (end == first || Compare(_entries[end - 1], _entries[index]) != 0)
            {
                _entries[end++] = _entries[index];
            }
        }
        _entries.Truncate(end);
    }

    private int Compare(Entry a, Entry b) =>
        a.Order != b.Order ? a.Order.CompareTo(b.Order) : _names[a.Name].SequenceCompareTo(_names[b.Name]);

    internal readonly record struct Mark(long Count, long NamesEnd);

    private readonly record struct Entry(ulong Order, long Name, uint Inode);
}
