namespace BfsClient.Mount.Cache;

/// <summary>The latest run of removals from a directory whose inode numbers ascend.</summary>
internal sealed class RemovalRun
{
    public long Length { get; private set; }

    public uint LastInode { get; private set; }

    public ulong LastKey { get; private set; }

    /// <summary>The keys of the removed names lie between these.</summary>
    public ulong LowestKey { get; private set; }
    public ulong HighestKey { get; private set; }

    public void Add(ulong key, uint inode)
    {
        if (Length == 0 || inode < LastInode)
        {
            (Length, LowestKey, HighestKey) = (0, key, key);
        }
        Length++;
        (LastInode, LastKey) = (inode, key);
        (LowestKey, HighestKey) = (Math.Min(LowestKey, key), Math.Max(HighestKey, key));
    }
}
