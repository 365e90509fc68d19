using BfsCore;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>What <see cref="ConsistencyCheck"/> has found. All are counted, and the first ones listed.</summary>
internal sealed class Inconsistencies
{
    private const int MaxListed = 1000;

    private readonly List<(uint Inode, string Text)> _listed = [];
    private uint _inode;

    /// <summary>Each with the inode that it concerns, or zero.</summary>
    public IReadOnlyList<(uint Inode, string Text)> Listed => _listed;

    public long Count { get; private set; }

    public void Add(string text)
    {
        if (Count++ < MaxListed)
        {
            _listed.Add((_inode, text));
        }
    }

    public void Compare(string what, long actual, long expected)
    {
        if (actual != expected)
        {
            Add($"{what}: {actual}, but {expected} counted");
        }
    }

    /// <summary>For checks of every inode: it formats nothing unless the numbers differ.</summary>
    public void Compare(string what, uint inode, long actual, long expected)
    {
        if (actual != expected)
        {
            Compare($"{what} {inode}", actual, expected);
        }
    }

    /// <summary>Enumerates inodes; what is added meanwhile concerns the current one.</summary>
    public IEnumerable<uint> About(IEnumerable<uint> inodes)
    {
        try
        {
            foreach (uint inode in inodes)
            {
                yield return _inode = inode;
            }
        }
        finally
        {
            _inode = 0;
        }
    }

    /// <summary>Runs a check that reads a structure with the service's own code, which expects a valid one.</summary>
    public void Try(string what, Action check)
    {
        try
        {
            check();
        }
        catch (Exception e) when (e is BfsAssertException or ArgumentException or IndexOutOfRangeException)
        {
            Add($"{what} is malformed");
        }
    }
}
