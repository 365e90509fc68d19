using BfsCore.Model;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Quotas;

/// <summary>
/// Directory quotas. A <em>tree</em> is a directory with a quota and everything below it. Like an XFS project ID, its
/// number is stored in every inode of the tree, so a file cannot move between trees without being copied.
/// </summary>
internal sealed class QuotaTrees(Volume volume, QuotaTable quotas, DirectoryQueue uncounted)
{
    /// <summary>Parents visited to find the tree of a directory that the scan has not reached.</summary>
    private const int MaxLevels = 32;

    /// <summary>Parents that SetQuota visits to find a tree above or below the new one.</summary>
    private const int MaxAncestors = 8 * ushort.MaxValue;

    /// <summary>
    /// The tree of an inode; 0: none. Directories near the top of a new tree belong to it at once, other inodes when
    /// the scan reaches them.
    /// </summary>
    public ushort TreeOf(uint number)
    {
        int levels = MaxLevels;
        return TreeOf(number, ref levels) ?? 0;
    }

    /// <summary>The tree of an inode at any depth; null if the steps run out.</summary>
    private ushort? TreeOf(uint number, ref int stepsLeft)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        for (uint steps = 0; quotas.IsCounting && !quotas.IsTree(inode.Tree); steps++)
        {
            BfsAssert.That(steps <= volume.Super.InodeCount);
            if (!inode.IsDirectory || inode.Nlink == 0 || number == FileHandle.Root.Inode)
            {
                return 0;
            }
            if (volume.Has(Feature.BoundedWork) && --stepsLeft < 0)
            {
                return null;
            }
            number = inode.Parent;
            inode = ref volume.GetInode(number);
        }
        return inode.Tree;
    }

    /// <summary>The tree that is stored in an inode, if it still has a quota; else 0.</summary>
    public ushort StoredTreeOf(uint number) =>
        volume.GetInode(number).Tree is var tree && quotas.IsTree(tree) ? tree : (ushort)0;

    /// <summary>The quota subject of a directory, or an unused one. Trees cannot nest: an inode has one.</summary>
    public Errno FindSubject(uint directory, out ulong subject)
    {
        subject = FileLimits.FirstTree + 1;
        ref readonly Inode inode = ref volume.GetInode(directory);
        if (!inode.IsDirectory || inode.Nlink == 0)
        {
            return inode.IsDirectory ? Errno.ENOENT : Errno.ENOTDIR;
        }
        int steps = MaxAncestors;
        if (TreeOf(directory, ref steps) is not { } around)
        {
            return Errno.ELOOP;
        }
        if (around > 0)
        {
            subject = FileLimits.FirstTree + around;
            return quotas.OfTree(around).Directory == directory ? Errno.Ok : Errno.EBUSY;
        }
        steps = MaxAncestors;
        for (ulong at = quotas.Next(subject); at != ulong.MaxValue; at = quotas.Next(at + 1))
        {
            ref readonly Quota other = ref quotas.Get(at);
            if (other.IsLimited && volume.IsInside(other.Directory, directory, ref steps) is not false and var inside)
            {
                return inside is null ? Errno.ELOOP : Errno.EBUSY;
            }
            // The number of a removed tree can be reused once no inode has it.
            if (at == subject && (other.IsLimited || !quotas.HasCountedAll(other)))
            {
                subject++;
            }
        }
        return subject <= FileLimits.FirstTree + ushort.MaxValue ? Errno.Ok : Errno.ENOSPC;
    }

    /// <summary>EXDEV if a hard link would cross a tree's boundary.</summary>
    public Errno CheckLink(uint file, uint directory) =>
        TreeOf(file) != TreeOf(directory) && !(quotas.IsCounting && TreeOf(file) == 0) ? Errno.EXDEV : Errno.Ok;

    /// <summary>
    /// EXDEV if a rename would cross a tree's boundary. A directory that may contain another tree is checked to any
    /// depth, so that it cannot enter below the levels that <see cref="TreeOf(uint)"/> visits.
    /// </summary>
    /// <param name="exchanged">The inode that moves the other way, or 0.</param>
    public Errno CheckRename(uint from, uint to, uint moved, uint exchanged, ref int stepsLeft)
    {
        if (!MayContainTree(moved) && (exchanged == 0 || !MayContainTree(exchanged)))
        {
            return TreeOf(from) == TreeOf(to) ? Errno.Ok : Errno.EXDEV;
        }
        if (TreeOf(from, ref stepsLeft) is not { } left || TreeOf(to, ref stepsLeft) is not { } entered)
        {
            return Errno.ELOOP;
        }
        return left == entered ? Errno.Ok : Errno.EXDEV;
    }

    private bool MayContainTree(uint number)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        // With two links it has no subdirectories.
        return inode.IsDirectory && (inode.Nlink > 2 || quotas.OfTree(inode.Tree).Directory == number);
    }

    /// <summary>An inode was linked into a directory. If the scan has not reached it, it joins the tree now.</summary>
    public void OnLinked(uint number, uint directory)
    {
        if (quotas.IsCounting && StoredTreeOf(number) == 0)
        {
            Join(number, TreeOf(directory));
        }
    }

    /// <summary>Removing the top directory of a tree removes its quota.</summary>
    public void OnDirectoryRemoved(uint number, in Inode directory)
    {
        uncounted.Remove(number);
        if (quotas.IsTree(directory.Tree) && quotas.OfTree(directory.Tree).Directory == number)
        {
            quotas.End(FileLimits.FirstTree + directory.Tree);
        }
    }

    /// <summary>Stores a tree in an inode, and queues a directory whose entries the scan would miss.</summary>
    public void Join(uint number, ushort tree)
    {
        ref Inode inode = ref volume.ChangeAccounting(number);
        inode.Tree = tree;
        if (!volume.Has(Feature.TopDownQuotaScan) || tree == 0 || !inode.IsDirectory || inode.Entries == 0)
        {
            return;
        }
        // The scan may also be partway through the directory's entries, for its previous tree.
        if (quotas.HasCounted(quotas.OfTree(tree), number) || number == quotas.NextToCount)
        {
            uncounted.Add(number);
        }
    }
}
