using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Limits for users, and for directories with all below them. An inode has the number of the limited directory in which
/// it was made, as projects of XFS work; so nothing moves from one to another without being copied.
/// </summary>
public sealed partial class FileService
{
    /// <summary>How far a directory that is not counted yet looks up for its tree.</summary>
    private const int MaxTreeLevels = 32;

    /// <summary>Parents that SetQuota visits to find a limited directory above the new one, or below it.</summary>
    private const int MaxTreeAncestors = 8 * ushort.MaxValue;

    /// <summary>From here on it is counted what changes, if there are limits.</summary>
    private void BeginChange()
    {
        _volume.FollowVersion();
        _parents.FollowVersion();
        _volume.Usage = _quotas.IsUsed ? _usage : null;
    }

    private void EndChange()
    {
        if (_volume.Usage is not null)
        {
            _usage.Settle();
            _quotas.FreeIfUnused();
        }
    }

    private Errno SetQuota(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        var kind = (QuotaKind)reader.U8();
        uint uid = reader.U32();
        ulong mostBytes = reader.U64(), mostFiles = reader.U64();
        if (!reader.Ok || kind > QuotaKind.Directory || (kind == QuotaKind.User && uid == 0))
        {
            return Errno.EINVAL;
        }
        Errno status = Resolve(handle, out uint number);
        if (status != Errno.Ok || !caller.IsRoot)
        {
            return status != Errno.Ok ? status : Errno.EPERM;
        }
        ulong subject = uid;
        status = kind == QuotaKind.User ? Errno.Ok
            : (mostBytes | mostFiles) == 0 && _quotas.OfTree(TreeOf(number)).Directory != number ? Errno.ENODATA
            : FindTree(number, out subject);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Quota old = ref _quotas.Get(subject);
        long blocks = mostBytes == FileLimits.SameQuota ? old.MaxBlocks : BlocksOf(mostBytes);
        uint inodes = mostFiles == FileLimits.SameQuota ? old.MaxInodes : (uint)Math.Min(mostFiles, uint.MaxValue);
        if ((blocks | inodes) == 0)
        {
            if (!old.IsLimited)
            {
                return Errno.ENODATA;
            }
            EndQuota(subject);
            return WithAttributes(number, ref body);
        }
        if (!old.IsLimited)
        {
            if (!HasBlocks(QuotaTable.MaxNewBlocks, caller))
            {
                return Errno.ENOSPC;
            }
            BeginQuota(subject, number, caller);
        }
        ref Quota quota = ref _quotas.Change(subject);
        (quota.MaxBlocks, quota.MaxInodes) = (blocks, inodes);
        return WithAttributes(number, ref body);
    }

    private long BlocksOf(ulong bytes) =>
        Math.Min((long)(bytes / Volume.BlockBytes) + (bytes % Volume.BlockBytes > 0 ? 1 : 0),
            _volume.Version < 5 ? uint.MaxValue : Quota.MostBlocks);

    /// <summary>
    /// The subject of a limited directory, or a free one: none may be in another one, as an inode has one number.
    /// </summary>
    private Errno FindTree(uint directory, out ulong subject)
    {
        subject = FileLimits.FirstTree + 1;
        ref readonly Inode inode = ref _volume.GetInode(directory);
        if (!inode.IsDirectory || inode.Nlink == 0)
        {
            return inode.IsDirectory ? Errno.ENOENT : Errno.ENOTDIR;
        }
        int steps = MaxTreeAncestors;
        if (TreeOf(directory, ref steps) is not { } around)
        {
            return Errno.ELOOP;
        }
        if (around > 0)
        {
            subject = FileLimits.FirstTree + around;
            return _quotas.OfTree(around).Directory == directory ? Errno.Ok : Errno.EBUSY;
        }
        steps = MaxTreeAncestors;
        for (ulong at = _quotas.Next(subject); at != ulong.MaxValue; at = _quotas.Next(at + 1))
        {
            ref readonly Quota other = ref _quotas.Get(at);
            if (other.IsLimited && IsInside(other.Directory, directory, ref steps) is not false and var inside)
            {
                return inside is null ? Errno.ELOOP : Errno.EBUSY;
            }
            // The number of a former one is free when no inode has it any more.
            subject += at == subject && (other.IsLimited || !_quotas.HasCountedAll(other)) ? 1u : 0;
        }
        return subject <= FileLimits.FirstTree + ushort.MaxValue ? Errno.Ok : Errno.ENOSPC;
    }

    private void BeginQuota(ulong subject, uint number, scoped in Caller caller)
    {
        bool isTree = subject > FileLimits.FirstTree;
        _quotas.Change(subject) = new Quota
        {
            Directory = isTree ? number : 0,
            CountedFrom = _volume.Super.Counted,
        };
        _volume.ChangeSuper().Limits++;
        _quotas.CountAll();
        _volume.Usage = _usage;
        if (isTree)
        {
            ref Inode inode = ref _volume.ChangeInode(number);
            JoinTree(number, (ushort)(subject - FileLimits.FirstTree));
            inode.Change(ChangeTime(caller), caller);
        }
    }

    private void EndQuota(ulong subject)
    {
        _volume.ChangeSuper().Limits--;
        ref Quota quota = ref _quotas.Change(subject);
        if (quota.Directory != 0 && quota.Inodes > 1)
        {
            // It goes when nothing has its number any more.
            (quota.MaxBlocks, quota.MaxInodes, quota.CountedFrom) = (0, 0, _volume.Super.Counted);
            _quotas.CountAll();
            return;
        }
        if (quota.Directory != 0)
        {
            _volume.ChangeInode(quota.Directory).Tree = 0;
        }
        _quotas.Remove(subject);
    }

    private Errno GetQuotas(ref WireReader reader, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ulong next = reader.U64();
        int count = reader.U16();
        Errno status = reader.Ok && count <= FileLimits.MaxQuotas ? Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        WireWriter start = body;
        body.U64(0);
        next = next < ulong.MaxValue ? _quotas.Next(next) : next;
        for (; count > 0 && next != ulong.MaxValue; next = _quotas.Next(next + 1))
        {
            ref readonly Quota quota = ref _quotas.Get(next);
            if (quota.IsLimited)
            {
                EntryOf(next, quota).Write(ref body);
                count--;
            }
        }
        start.U64(next);
        return Errno.Ok;
    }

    private QuotaEntry EntryOf(ulong subject, in Quota quota)
    {
        FileHandle directory = quota.Directory == 0 ? default
            : new FileHandle(quota.Directory, _volume.GetInode(quota.Directory).Generation);
        return new QuotaEntry(subject, directory, (ulong)quota.MaxBlocks * Volume.BlockBytes, quota.MaxInodes,
            (ulong)quota.Blocks * Volume.BlockBytes, quota.Inodes,
            _quotas.HasCountedAll(quota) && (quota.Directory == 0 || _volume.Super.Uncounted.First == 0));
    }

    /// <summary>
    /// The number of the limited directory to which an inode belongs; 0: none. Directories near its top belong to it
    /// from the start, others and files once they are counted.
    /// </summary>
    private ushort TreeOf(uint number)
    {
        int levels = MaxTreeLevels;
        return TreeOf(number, ref levels) ?? 0;
    }

    /// <summary>The same however deep a directory lies; null if the steps do not suffice.</summary>
    private ushort? TreeOf(uint number, ref int stepsLeft)
    {
        ref readonly Inode inode = ref _volume.GetInode(number);
        for (uint steps = 0; _quotas.IsCounting && !_quotas.IsTree(inode.Tree); steps++)
        {
            BfsCore.BfsAssert.That(steps <= _volume.Super.InodeCount);
            if (!inode.IsDirectory || inode.Nlink == 0 || number == FileHandle.Root.Inode)
            {
                return 0;
            }
            if (_volume.Version >= 8 && --stepsLeft < 0)
            {
                return null;
            }
            number = inode.Parent;
            inode = ref _volume.GetInode(number);
        }
        return inode.Tree;
    }

    /// <summary>
    /// EXDEV if a rename crosses the border of a limited directory. What may be or contain another one must not get in
    /// unnoticed, below the levels that <see cref="TreeOf(uint)"/> visits.
    /// </summary>
    private Errno CheckSameTree(uint from, uint to, uint moved, uint exchanged)
    {
        if (!MayContainTree(moved) && (exchanged == 0 || !MayContainTree(exchanged)))
        {
            return TreeOf(from) == TreeOf(to) ? Errno.Ok : Errno.EXDEV;
        }
        return TreeOf(from, ref _budget.Ancestors) is not { } left
            || TreeOf(to, ref _budget.Ancestors) is not { } entered ? Errno.ELOOP
            : left == entered ? Errno.Ok : Errno.EXDEV;
    }

    private bool MayContainTree(uint number)
    {
        ref readonly Inode inode = ref _volume.GetInode(number);
        // Two links: it has no subdirectories.
        return inode.IsDirectory && (inode.Nlink > 2 || _quotas.OfTree(inode.Tree).Directory == number);
    }

    /// <summary>
    /// Whether a file's owner, and the limited directory that it is in, may take so much more. As on Linux, root keeps
    /// to the limits of directories only.
    /// </summary>
    private bool IsWithinQuotas(uint uid, ushort tree, uint inodes, long blocks, scoped in Caller caller)
    {
        if (!_quotas.IsUsed)
        {
            return true;
        }
        _usage.Settle();
        return (caller.IsRoot || _quotas.Get(uid).Allows(inodes, blocks))
            && (tree == 0 || _quotas.OfTree(tree).Allows(inodes, blocks));
    }

    /// <summary>The same for a name, which may take a block of its directory.</summary>
    private bool MayAddName(uint parent, scoped ReadOnlySpan<byte> name, scoped in Caller caller)
    {
        ref readonly Inode directory = ref _volume.GetInode(parent);
        return !_quotas.IsUsed || _directories.HasRoom(directory, name)
            || IsWithinQuotas(directory.Uid, TreeOf(parent), 0, 1, caller);
    }

    /// <summary>With a limited directory its limit goes too.</summary>
    private void LoseQuota(uint directory, in Inode inode)
    {
        if (_quotas.IsTree(inode.Tree) && _quotas.OfTree(inode.Tree).Directory == directory)
        {
            EndQuota(FileLimits.FirstTree + inode.Tree);
        }
    }

    /// <summary>
    /// A file has a name in this directory now. It may be older than the limit and not counted: it is then from now on.
    /// </summary>
    private void BelongWith(uint number, uint directory)
    {
        if (_quotas.IsCounting && OwnTreeOf(number) == 0)
        {
            JoinTree(number, TreeOf(directory));
        }
    }
}
