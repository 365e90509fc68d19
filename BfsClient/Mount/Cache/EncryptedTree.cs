using BfsClient.Mount.Async;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>A directory with a keyring, and the keys that this mount has from it.</summary>
internal sealed class TreeRoot(FileHandle handle)
{
    public FileHandle Handle => handle;

    /// <summary>How many keys its keyring had when it was read; 0 before that.</summary>
    public int KeyCount { get; set; }

    /// <summary>The directory's change time when its keyring was read.</summary>
    public long CtimeNanos { get; set; }

    /// <summary>Its change time when a lookup or a listing last made the mount look for a grant.</summary>
    public long NoticedCtimeNanos { get; set; }

    /// <summary>When its number of keys was last confirmed.</summary>
    public long CheckedMicros { get; set; }

    /// <summary>After a revocation, the old keys stay here for the files that are still open.</summary>
    public KeyChain? Keys { get; set; }

    public bool IsUnlocked => Keys?.Count == KeyCount;

    public bool IsRemoved { get; set; }

    /// <summary>When the replicas last confirmed that no former client has the newest of <see cref="Keys"/>.</summary>
    public CacheStamp Confirmed { get; set; } = CacheStamp.OnlyLeased(CacheStamp.NoLease, mutation: 0);

    /// <summary>Set when the confirmation that is in progress ends; null if there is none.</summary>
    public Latch? Confirming { get; set; }

    /// <summary>The serial number of the last keyring that the log has warned about.</summary>
    public uint? ReportedSerial { get; set; }
}

/// <summary>
/// An encrypted directory and everything below it. It has a root in each snapshot. It may also have two live roots, if
/// it was moved and a restore before version 10 recreated it. A file's mark does not say which root it is below.
/// </summary>
/// <param name="mark">Of its roots.</param>
internal sealed class EncryptedTree(EncryptionMark mark)
{
    private const int MaxSnapshotRoots = 256;

    private readonly List<TreeRoot> _ofSnapshots = [];

    public EncryptionMark Mark => mark;

    /// <summary>A removed root stays in the list only while it is the only one.</summary>
    public List<TreeRoot> LiveRoots { get; } = [];

    /// <summary>The key for new data; null unless all live roots have it as their newest.</summary>
    public DirectoryKey? WriteKey
    {
        get
        {
            DirectoryKey? key = null;
            foreach (TreeRoot root in LiveRoots)
            {
                if (!root.IsUnlocked || (key is not null && !key.Secret.SequenceEqual(root.Keys!.Newest.Secret)))
                {
                    return null;
                }
                key ??= root.Keys!.Newest;
            }
            return key;
        }
    }

    /// <summary>The keys with which a file may be used; null if the mount has no grant, or has lost it.</summary>
    public KeyChain? KeysFor(FileHandle file)
    {
        if (file.IsOfSnapshot() && SnapshotRootOf(file) is { IsUnlocked: true } own)
        {
            return own.Keys;
        }
        KeyChain? longest = null;
        foreach (TreeRoot root in LiveRoots)
        {
            if (root.IsUnlocked && root.KeyCount > (longest?.Count ?? 0))
            {
                longest = root.Keys;
            }
        }
        return longest;
    }

    public TreeRoot? SnapshotRootOf(FileHandle file) =>
        _ofSnapshots.Find(root => root.Handle.Generation == file.Generation);

    public TreeRoot NoteRoot(FileHandle handle)
    {
        List<TreeRoot> roots = handle.IsOfSnapshot() ? _ofSnapshots : LiveRoots;
        foreach (TreeRoot known in roots)
        {
            if (known.Handle == handle)
            {
                // A power failure may have undone its removal.
                known.IsRemoved = false;
                return known;
            }
        }
        roots.RemoveAll(root => root.IsRemoved);
        if (_ofSnapshots.Count > MaxSnapshotRoots)
        {
            _ofSnapshots.RemoveAt(0);
        }
        roots.Add(new TreeRoot(handle));
        return roots[^1];
    }

    public void NoteRemoved(TreeRoot root)
    {
        root.IsRemoved = true;
        if (LiveRoots.Count > 1)
        {
            LiveRoots.Remove(root);
        }
    }
}
