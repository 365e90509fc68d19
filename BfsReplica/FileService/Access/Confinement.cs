using System.Text;
using BfsCore;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Access;

/// <summary>
/// The directory that a client is confined to, its <em>top</em> (docs/internals/file-protocol.md, "Confined clients").
/// The default confines nothing. No method touches a lease, whose invalidations would show changes outside.
/// </summary>
/// <param name="Top">A handle of the live drive; the default if the directory does not exist.</param>
/// <param name="Client">The client's index in the cluster file.</param>
internal readonly record struct Confinement(bool Applies, FileHandle Top, int Client)
{
    /// <summary>The highest directory that the client sees.</summary>
    public uint TopInode => Applies ? Top.Inode : FileHandle.Root.Inode;

    /// <summary>Follows the client's path, but no symbolic link.</summary>
    public static Confinement Of(Volume volume, ClientInfo client, int index)
    {
        if (!client.IsConfined)
        {
            return default;
        }
        Span<byte> path = stackalloc byte[Subdirectories.MaxBytes];
        path = path[..Encoding.UTF8.GetBytes(client.Subdirectory, path)];
        var directories = new Directory(volume);
        uint number = FileHandle.Root.Inode;
        foreach (Range name in path.Split((byte)'/'))
        {
            number = directories.Find(volume.PeekInode(number), path[name]);
            if (number == 0 || !volume.PeekInode(number).IsDirectory)
            {
                return new Confinement(Applies: true, default, index);
            }
        }
        return new Confinement(Applies: true, volume.HandleOf(number), index);
    }

    /// <summary>A snapshot may have another directory at the path, which may have been another client's.</summary>
    public bool HasTopIn(Volume volume) => !Applies || (Top != default && volume.IsLive(Top));

    /// <param name="volume">The live drive, or a snapshot.</param>
    /// <param name="number">An inode that exists, and may be free.</param>
    public bool Contains(Volume volume, uint number)
    {
        if (!Applies)
        {
            return true;
        }
        ref readonly Inode inode = ref volume.PeekInode(number);
        if (inode.Nlink == 0)
        {
            // Nothing says where another client's nameless file has been.
            return inode.Mode != 0 && inode.OrphanOwner == Client + 1;
        }
        if (!HasTopIn(volume))
        {
            return false;
        }
        if (inode.IsDirectory)
        {
            return IsBelowTop(volume, number);
        }
        if (inode.FirstParent == 0)
        {
            // This client has removed the recorded names, and the scan has yet to find the others.
            return inode.ChangedBy == Client + 1 && volume.Super.Parents.WasScanned && volume.SnapshotId == 0;
        }
        return IsBelowTop(volume, inode.FirstParent)
            || (inode.SecondParent != 0 && IsBelowTop(volume, inode.SecondParent));
    }

    /// <summary>What ".." leads to. The parent of a removed directory is the drive's root.</summary>
    public uint ParentOf(uint number, in Inode directory) =>
        Applies && (number == Top.Inode || directory.Nlink == 0) ? number : directory.Parent;

    private bool IsBelowTop(Volume volume, uint directory)
    {
        for (int level = 0; level < Reachability.MaxLevels && directory > FileHandle.Root.Inode; level++)
        {
            if (directory == Top.Inode)
            {
                return true;
            }
            directory = volume.PeekInode(directory).Parent;
        }
        return false;
    }
}
