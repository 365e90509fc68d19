using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>Unlink and Rmdir.</summary>
internal sealed class RemoveOperations(Volume volume, Directory directories, HandleResolver handles, QuotaTrees trees,
    Timestamps times, FileParents parents, Reachability reachability, OrphanLists orphans, InodeReclaimer reclaimer)
{
    /// <summary>Whether an immutable or append-only flag forbids removing a file's name from a directory.</summary>
    public static bool IsNameProtected(in Inode directory, in Inode file) => directory.IsProtected || file.IsProtected;

    /// <summary>
    /// Drops the link of a name that has left its directory. Writes whether the inode became an orphan, and its handle.
    /// </summary>
    public void DropLink(uint parent, uint number, long now, scoped in HeldHandles held, scoped in Caller caller,
        ref WireWriter body)
    {
        ref Inode inode = ref volume.ChangeInode(number);
        caller.MarkChanged(ref inode, now);
        if (inode.IsDirectory)
        {
            volume.ChangeInode(parent).Nlink--;
            inode.Nlink = 0;
            trees.OnDirectoryRemoved(number, inode);
            if (inode.Encryption.IsRoot)
            {
                volume.Keyrings.NoteRemoved(new FileHandle(number, inode.Generation));
            }
            // It may stay open for longer than its parent exists.
            inode.Parent = FileHandle.Root.Inode;
        }
        else
        {
            inode.Nlink--;
            parents.Remove(ref inode, parent);
        }
        bool isOrphan = inode.Nlink == 0 && held.Contains(new FileHandle(number, inode.Generation), inode.IsRegular);
        if (inode.Nlink == 0)
        {
            if (volume.Has(Feature.LimitedClients))
            {
                inode.Flags |= reachability.HiddenBy(parent, inode.Gid);
            }
            if (isOrphan)
            {
                orphans.Add(number, ref inode, caller.Client);
            }
            else
            {
                reclaimer.Release(number, ref inode, caller);
            }
        }
        body.U8(isOrphan ? (byte)1 : (byte)0);
        // A freed inode keeps its generation.
        body.Handle(new FileHandle(number, inode.Generation));
    }

    public Errno Remove(ref WireReader reader, scoped in Caller caller, bool wantDirectory, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        ReadOnlySpan<byte> name = reader.Name();
        if (!HeldHandles.TryRead(ref reader, volume, out HeldHandles held))
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveParent(handle, name, caller, out uint parent);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (Names.IsDots(name))
        {
            if (!wantDirectory)
            {
                return Errno.EISDIR;
            }
            return name.Length == 1 ? Errno.EINVAL : Errno.ENOTEMPTY;
        }
        uint number = directories.Find(volume.GetInode(parent), name);
        status = number == 0 ? EncryptionRules.WhenMissing(volume.GetInode(parent), name)
            : Check(parent, number, wantDirectory, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        long now = times.Next(caller);
        ref Inode directory = ref volume.ChangeInode(parent);
        directories.Remove(ref directory, name);
        directory.MtimeNanos = times.DateOf(now);
        caller.MarkChanged(ref directory, now);
        DropLink(parent, number, now, held, caller, ref body);
        return volume.WithAttributes(parent, ref body);
    }

    private Errno Check(uint parent, uint number, bool wantDirectory, scoped in Caller caller)
    {
        ref readonly Inode directory = ref volume.GetInode(parent);
        ref readonly Inode victim = ref volume.GetInode(number);
        // A restore removes the name of a protected file as it is: its other names must stay protected.
        bool isProtected = caller.IsOfReplicas ? directory.IsProtected : IsNameProtected(directory, victim);
        if (caller.IsOutdatedFor(victim))
        {
            return Errno.EOUTDATED;
        }
        if (!caller.May(directory, Permission.WriteAndSearch))
        {
            return Errno.EACCES;
        }
        if (!caller.MayRemove(directory, victim) || isProtected)
        {
            return Errno.EPERM;
        }
        if (wantDirectory && !victim.IsDirectory)
        {
            return Errno.ENOTDIR;
        }
        if (!wantDirectory && victim.IsDirectory)
        {
            return Errno.EISDIR;
        }
        return wantDirectory && victim.Entries > 0 ? Errno.ENOTEMPTY : Errno.Ok;
    }
}
