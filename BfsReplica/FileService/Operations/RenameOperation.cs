using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Quotas;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>Rename, with the flags of renameat2(2).</summary>
internal sealed class RenameOperation(Volume volume, Directory directories, HandleResolver handles, SpaceCheck space,
    QuotaCheck quota, QuotaTrees trees, WorkBudget budget, Timestamps times, FileParents parents,
    CreateOperations creates, RemoveOperations removes)
{
    private ref struct Arguments
    {
        public uint From;
        public ReadOnlySpan<byte> Name;
        public uint To;
        public ReadOnlySpan<byte> NewName;
        public RenameFlags Flags;
        public HeldHandles Held;

        /// <summary>The inodes of the two names; 0 if a name does not exist.</summary>
        public uint Source;
        public uint Target;

        public readonly bool IsExchange => (Flags & RenameFlags.Exchange) != 0;
        public readonly bool LeavesWhiteout => (Flags & RenameFlags.Whiteout) != 0;
    }

    public Errno Rename(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        Arguments a = default;
        FileHandle from = reader.Handle();
        a.Name = reader.Name();
        FileHandle to = reader.Handle();
        a.NewName = reader.Name();
        a.Flags = (RenameFlags)reader.U32();
        if (!HeldHandles.TryRead(ref reader, volume, out a.Held) || !IsSupported(a.Flags, caller))
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveDirectory(from, caller, Permission.Search, out a.From);
        if (status == Errno.Ok)
        {
            status = handles.ResolveDirectory(to, caller, Permission.Search, out a.To);
        }
        if (status == Errno.Ok)
        {
            status = Names.Check(volume.GetInode(a.From), a.Name);
        }
        if (status == Errno.Ok)
        {
            status = Names.Check(volume.GetInode(a.To), a.NewName);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (Names.IsDots(a.Name) || Names.IsDots(a.NewName))
        {
            return Errno.EBUSY;
        }
        a.Source = directories.Find(volume.GetInode(a.From), a.Name);
        a.Target = directories.Find(volume.GetInode(a.To), a.NewName);
        status = Check(a, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (a.Source == a.Target)
        {
            // POSIX: renaming one hard link of a file onto another does nothing.
            WriteNothingReplaced(ref body);
        }
        else
        {
            status = a.IsExchange ? Exchange(a, caller, ref body) : Move(a, caller, ref body);
            if (status == Errno.Ok && a.LeavesWhiteout)
            {
                status = creates.AddWhiteout(a.From, a.Name, caller);
            }
        }
        volume.WriteAttributes(a.From, ref body);
        volume.WriteAttributes(a.To, ref body);
        return status;
    }

    private static bool IsSupported(RenameFlags flags, scoped in Caller caller) =>
        flags is RenameFlags.None or RenameFlags.NoReplace or RenameFlags.Exchange
            || (caller.Has(Rule.Whiteouts)
                && (flags | RenameFlags.NoReplace) == (RenameFlags.Whiteout | RenameFlags.NoReplace));

    private static void WriteNothingReplaced(ref WireWriter body)
    {
        body.U8(0);
        body.Handle(default);
    }

    private Errno Check(in Arguments a, scoped in Caller caller)
    {
        if (a.Source == 0)
        {
            return EncryptionRules.WhenMissing(volume.GetInode(a.From), a.Name);
        }
        if (a.IsExchange && a.Target == 0)
        {
            return Errno.ENOENT;
        }
        if (a.Target != 0 ? (a.Flags & RenameFlags.NoReplace) != 0
            : volume.IsSnapshotsName(a.To, a.NewName) && !caller.IsOfReplicas)
        {
            return Errno.EEXIST;
        }
        ref readonly Inode from = ref volume.GetInode(a.From);
        ref readonly Inode to = ref volume.GetInode(a.To);
        ref readonly Inode source = ref volume.GetInode(a.Source);
        if (!from.Encryption.SharesKeysWith(to.Encryption))
        {
            return Errno.EXDEV;
        }
        if (a.Target == 0 && !EncryptionRules.Admits(to, a.NewName, caller))
        {
            return Errno.ENOKEY;
        }
        if (caller.IsOutdatedFor(source) || (a.Target != 0 && caller.IsOutdatedFor(volume.GetInode(a.Target))))
        {
            return Errno.EOUTDATED;
        }
        Errno status = a.LeavesWhiteout ? CheckWhiteout(a.From, from, caller) : Errno.Ok;
        if (status == Errno.Ok)
        {
            status = CheckPermissions(a, from, to, source, caller);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (MakesCycle(a) is not false and var makesCycle)
        {
            return makesCycle is null ? Errno.ELOOP : Errno.EINVAL;
        }
        status = a.Target != 0 && !a.IsExchange && a.Source != a.Target ? CheckReplaced(a, source) : Errno.Ok;
        if (status == Errno.Ok && a.From != a.To)
        {
            status = CheckMovedDirectories(a, volume.GetInode(a.Source), caller);
        }
        return status == Errno.Ok ? CheckDestination(a, caller) : status;
    }

    private Errno CheckWhiteout(uint number, in Inode from, scoped in Caller caller)
    {
        if (!caller.MayMakeDevice(ModeBits.CharDevice, 0))
        {
            return Errno.EPERM;
        }
        if (!quota.Allows(caller.Uid, trees.TreeOf(number), 1, 2 * Directory.MaxNewBlocks, caller))
        {
            return Errno.EDQUOT;
        }
        int blocks = (2 * Directory.MaxNewBlocks) + (from.HasDefaultAcl ? 1 : 0);
        bool hasRoom = volume.Super.InodesFree != 0
            && space.HasRoomForNames(blocks, takesInode: volume.Has(Feature.SingleSpaceCheck), caller);
        return hasRoom ? Errno.Ok : Errno.ENOSPC;
    }

    private Errno CheckPermissions(in Arguments a, in Inode from, in Inode to, in Inode source, scoped in Caller caller)
    {
        if (!caller.May(from, Permission.WriteAndSearch) || !caller.May(to, Permission.WriteAndSearch))
        {
            return Errno.EACCES;
        }
        return !caller.MayRemove(from, source) || (a.Target != 0 && !caller.MayRemove(to, volume.GetInode(a.Target)))
            || RemoveOperations.IsNameProtected(from, source) || to.IsImmutable
            || (a.Target != 0 && RemoveOperations.IsNameProtected(to, volume.GetInode(a.Target)))
            ? Errno.EPERM : Errno.Ok;
    }

    /// <summary>Whether a directory would move below itself; null if the tree is too deep to tell.</summary>
    private bool? MakesCycle(in Arguments a)
    {
        if (a.From == a.To)
        {
            return false;
        }
        if (volume.IsInside(a.To, a.Source, ref budget.Ancestors) is not false and var inside)
        {
            return inside;
        }
        return a.IsExchange ? volume.IsInside(a.From, a.Target, ref budget.Ancestors) : false;
    }

    private Errno CheckReplaced(in Arguments a, in Inode source)
    {
        ref readonly Inode target = ref volume.GetInode(a.Target);
        if (source.IsDirectory != target.IsDirectory)
        {
            return source.IsDirectory ? Errno.ENOTDIR : Errno.EISDIR;
        }
        // This also covers a target that contains the source.
        return target.IsDirectory && target.Entries > 0 ? Errno.ENOTEMPTY : Errno.Ok;
    }

    /// <summary>Moving a directory to another parent rewrites its <c>..</c>, which needs write permission.</summary>
    private Errno CheckMovedDirectories(in Arguments a, in Inode source, scoped in Caller caller) =>
        (source.IsDirectory && !caller.May(source, Permission.Write))
            || (a.IsExchange && volume.GetInode(a.Target).IsDirectory
                && !caller.May(volume.GetInode(a.Target), Permission.Write))
            ? Errno.EACCES : Errno.Ok;

    /// <summary>The destination must exist in the same quota tree, and have room for a new name.</summary>
    private Errno CheckDestination(in Arguments a, scoped in Caller caller)
    {
        ref readonly Inode to = ref volume.GetInode(a.To);
        if (to.Nlink == 0)
        {
            return Errno.ENOENT;
        }
        if (a.From != a.To
            && trees.CheckRename(a.From, a.To, a.Source, a.IsExchange ? a.Target : 0, ref budget.Ancestors)
                is not Errno.Ok and var refusal)
        {
            // After EXDEV, mv would copy an encrypted directory into a plain one.
            return refusal == Errno.EXDEV && MayHoldRoot(a.Source) ? Errno.EPERM : refusal;
        }
        if (a.Target != 0)
        {
            return Errno.Ok;
        }
        if (directories.IsFull(to))
        {
            return Errno.ENOSPC;
        }
        if (!quota.AllowsName(a.To, a.NewName, caller))
        {
            return Errno.EDQUOT;
        }
        return !(caller.Has(Rule.RenameOnFullDrive) && directories.HasRoom(to, a.NewName))
            && !space.HasBlocks(Directory.MaxNewBlocks, caller, forName: true) ? Errno.ENOSPC : Errno.Ok;
    }

    /// <summary>Whether a file is an encrypted directory's root, or may have one below it.</summary>
    private bool MayHoldRoot(uint number)
    {
        ref readonly Inode moved = ref volume.GetInode(number);
        if (!volume.Has(Feature.LastingKeyrings) || !moved.IsDirectory || moved.IsEncrypted)
        {
            return volume.Has(Feature.LastingKeyrings) && moved.Encryption.IsRoot;
        }
        if (!KeyringScan.IsComplete(volume))
        {
            return true;
        }
        for (int index = 0; index < volume.Keyrings.Count; index++)
        {
            KeyringRecord record = volume.Keyrings[index];
            if (--budget.AboveRoots < 0
                || (record.IsLive && volume.IsInside(record.Root.Inode, number, ref budget.AboveRoots) != false))
            {
                return true;
            }
        }
        return false;
    }

    private Errno Move(in Arguments a, scoped in Caller caller, ref WireWriter body)
    {
        ref Inode from = ref volume.ChangeInode(a.From);
        ref Inode to = ref volume.ChangeInode(a.To);
        if (a.Target != 0)
        {
            directories.Replace(ref to, a.NewName, a.Source);
        }
        else if (!directories.Add(ref to, a.NewName, a.Source))
        {
            return Errno.ENOSPC;
        }
        directories.Remove(ref from, a.Name);
        long now = times.Next(caller);
        ref Inode source = ref volume.ChangeInode(a.Source);
        from.MtimeNanos = to.MtimeNanos = times.DateOf(now);
        caller.MarkChanged(ref source, now);
        MarkDirectories(a, now, caller);
        SetParent(ref source, ref from, ref to, a.To);
        parents.Move(ref source, a.From, a.To);
        trees.OnLinked(a.Source, a.To);
        if (a.Target == 0)
        {
            WriteNothingReplaced(ref body);
        }
        else
        {
            removes.DropLink(a.To, a.Target, now, a.Held, caller, ref body);
        }
        return Errno.Ok;
    }

    private Errno Exchange(in Arguments a, scoped in Caller caller, ref WireWriter body)
    {
        ref Inode from = ref volume.ChangeInode(a.From);
        ref Inode to = ref volume.ChangeInode(a.To);
        directories.Replace(ref from, a.Name, a.Target);
        directories.Replace(ref to, a.NewName, a.Source);
        long now = times.Next(caller);
        ref Inode source = ref volume.ChangeInode(a.Source);
        ref Inode target = ref volume.ChangeInode(a.Target);
        from.MtimeNanos = to.MtimeNanos = times.DateOf(now);
        caller.MarkChanged(ref source, now);
        caller.MarkChanged(ref target, now);
        MarkDirectories(a, now, caller);
        SetParent(ref source, ref from, ref to, a.To);
        SetParent(ref target, ref to, ref from, a.From);
        parents.Move(ref source, a.From, a.To);
        parents.Move(ref target, a.To, a.From);
        trees.OnLinked(a.Source, a.To);
        trees.OnLinked(a.Target, a.From);
        WriteNothingReplaced(ref body);
        return Errno.Ok;
    }

    private void MarkDirectories(in Arguments a, long now, scoped in Caller caller)
    {
        caller.MarkChanged(ref volume.ChangeInode(a.From), now);
        if (a.To != a.From)
        {
            caller.MarkChanged(ref volume.ChangeInode(a.To), now);
        }
    }

    /// <summary>A directory's <c>..</c> counts as a link to its parent.</summary>
    private static void SetParent(ref Inode moved, ref Inode oldParent, ref Inode newParent, uint newParentNumber)
    {
        if (moved.IsDirectory)
        {
            oldParent.Nlink--;
            newParent.Nlink++;
            moved.Parent = newParentNumber;
        }
    }
}
