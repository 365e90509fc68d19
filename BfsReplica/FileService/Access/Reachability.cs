using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>
/// Decides whether a client that is limited to some users could have obtained a handle by path lookup. Handles can be
/// guessed, and many files are protected only by a directory above them.
/// </summary>
internal sealed class Reachability(Volume volume)
{
    /// <summary>Parents that a check visits. Deeper down a client reaches only what its own users own.</summary>
    public const int MaxLevels = 256;

    private const uint OthersSearch = 1;

    /// <param name="index">The client's index in the cluster file.</param>
    /// <param name="top">The highest directory that the client sees.</param>
    public bool Reaches(ClientInfo client, int index, uint number, uint top)
    {
        ref readonly Inode inode = ref volume.PeekInode(number);
        bool owns = client.MayActAs(inode.Uid);
        if (inode.Nlink == 0)
        {
            return owns || inode.OrphanOwner == index + 1 || (inode.Flags & InodeFlags.HiddenFromOthers) == 0
                || ((inode.Flags & InodeFlags.HiddenFromGroup) == 0 && client.MayUseGroup(inode.Gid));
        }
        if (inode.IsDirectory)
        {
            return number == top || MayEnter(client, inode.Parent, top, owns);
        }
        // A name that is not recorded may be the client's: assume so for its own files, and during the first scan.
        return (inode.HasUnrecordedNames && (owns || !volume.Super.Parents.WasScanned))
            || (inode.FirstParent != 0 && MayEnter(client, inode.FirstParent, top, owns))
            || (inode.SecondParent != 0 && MayEnter(client, inode.SecondParent, top, owns));
    }

    /// <summary>Whether the client may search a directory and all above it, up to the top.</summary>
    public bool MayEnter(ClientInfo client, uint number, uint top, bool ifTooDeep)
    {
        for (int level = 0; level < MaxLevels; level++)
        {
            ref readonly Inode directory = ref volume.PeekInode(number);
            if (!MaySearch(client, directory))
            {
                return false;
            }
            if (number == top || number == FileHandle.Root.Inode)
            {
                return number == top;
            }
            number = directory.Parent;
        }
        return ifTooDeep;
    }

    /// <summary>By any of its users, since descriptors pass between them. An owner can change the mode.</summary>
    private bool MaySearch(ClientInfo client, in Inode directory) => client.MayActAs(directory.Uid)
        || (directory.AppliesAcl(volume.Version)
            ? Acl.Of(volume, directory).LetsSearch(client, directory.Gid)
            : (directory.Mode & OthersSearch) != 0
                || ((directory.Mode & ModeBits.GroupExecute) != 0 && client.MayUseGroup(directory.Gid)));

    /// <summary>
    /// Which users the modes of a directory and its ancestors hide a file of a group from. A file without a name has no
    /// parent, and stores these flags instead.
    /// </summary>
    public InodeFlags HiddenBy(uint number, uint group)
    {
        InodeFlags hidden = InodeFlags.None;
        for (int level = 0; level < MaxLevels; level++)
        {
            ref readonly Inode directory = ref volume.PeekInode(number);
            if ((directory.Mode & OthersSearch) == 0)
            {
                if (directory.Gid != group || (directory.Mode & ModeBits.GroupExecute) == 0)
                {
                    break;
                }
                hidden = InodeFlags.HiddenFromOthers;
            }
            if (number == FileHandle.Root.Inode)
            {
                return hidden;
            }
            number = directory.Parent;
        }
        return InodeFlags.Hidden;
    }
}
