using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using static BfsClient.Mount.Rpc.FileTypes;

namespace BfsClient.Mount.WriteBack;

/// <summary>What <see cref="Predictor.Predict"/> has found; the default if the mutation must be sent.</summary>
/// <param name="HasResult"><see cref="Mutation.Result"/> is the predicted result.</param>
/// <param name="Created">The reserved inode that the mutation uses; zero if none.</param>
/// <param name="MayExceedQuota">Only a quota has prevented the prediction.</param>
/// <param name="Moved">If a quota prevented the prediction of a rename: the file that it moves, whose handle is not in
/// the operation.</param>
internal readonly record struct Prediction(bool HasResult, long TimeNanos, FileHandle Created, bool MayExceedQuota,
    FileHandle Moved);

/// <summary>
/// Computes from the cache what the replicas will reply to a mutation, by the rules that it shares with them
/// (<see cref="FileRules"/>). It predicts only successes, and only when every input is leased and held.
/// </summary>
/// <param name="rights">What the replicas let this client do; null if that is everything.</param>
internal sealed class Predictor(ClientCache cache, CacheUpdater updater, Delegation delegation, DirectMutations direct,
    QuotaBudget quotas, ClientInfo? rights)
{
    private const uint ChangeNames = AccessMask.Write | AccessMask.Execute;
    private const int MaxBlocksBesideData = 3;

    private readonly InodeTable _inodes = cache.Inodes;

    // Findings of the current prediction.
    private bool _mayExceedQuota;
    private FileHandle _moved;

    /// <summary>Requires the delegation. Takes a change time, and maybe a reserved inode and quota budget.</summary>
    public Prediction Predict(Mutation mutation)
    {
        if (!cache.Access.ModeApplies(mutation.Credentials.Uid) || DependsOnRights(mutation, mutation.File)
            || DependsOnRights(mutation, mutation.SecondDirectory) || DependsOnSnapshots(mutation))
        {
            return default;
        }
        (_mayExceedQuota, _moved) = (false, default);
        FileHandle created = default;
        ChangeTime time = new(delegation.Clock.Next(), delegation.Clock.ShiftNanos);
        MutationResult? result = mutation switch
        {
            CreateMutation create => Create(create, time, out created),
            RemoveMutation remove => Remove(remove, time),
            RenameMutation rename => Rename(rename, time),
            LinkMutation link => Link(link, time),
            WriteMutation write => Write(write, time),
            SetAttrMutation set => SetAttributes(set, time),
            OpaqueMutation { Op: FileOp.ReleaseOrphan } =>
                updater.IsOrphan(mutation.File) && IsExclusive(mutation.File) ? default(MutationResult) : null,
            _ => null,
        };
        mutation.Result = result ?? default;
        return new Prediction(result is not null, time.Nanos, created, _mayExceedQuota, _moved);
    }

    private bool TryCharge(in Credentials cred, uint owner, ushort tree, int files, long blocks)
    {
        bool fits = quotas.TryTake(cred, owner, tree, files, blocks, isContested: direct.Count > 0);
        _mayExceedQuota |= !fits;
        return fits;
    }

    private bool TryChargeName(in Credentials cred, in FileAttributes directory) =>
        TryCharge(cred, directory.Uid, directory.Tree, files: 0, QuotaBudget.BlocksForName);

    private bool DependsOnRights(Mutation mutation, FileHandle file) => rights is not null
        && _inodes.TryGetLeased(file, out FileAttributes attributes)
        && ClientLimits.MayDecide(rights, mutation, attributes);

    /// <summary>Whether the mutation names the virtual directory of snapshots, or a real entry that hides it.</summary>
    private static bool DependsOnSnapshots(Mutation mutation) => mutation switch
    {
        CreateMutation create => DentryCache.MayAppear(create.File, create.Name),
        RemoveMutation remove => DentryCache.MayAppear(remove.File, remove.Name),
        LinkMutation link => DentryCache.MayAppear(link.SecondDirectory, link.Name),
        RenameMutation rename => DentryCache.MayAppear(rename.File, rename.Name)
            || DentryCache.MayAppear(rename.SecondDirectory, rename.NewName),
        _ => false,
    };

    /// <summary>Whether only queued mutations can change the file.</summary>
    private bool IsExclusive(FileHandle file) => delegation.Extent.Covers(file) && !direct.MayChange(file);

    /// <summary>A held directory with leased dentries that the caller may change.</summary>
    private bool TryGetDirectory(FileHandle handle, in Credentials cred, out FileAttributes attributes,
        out DentryCache dentries)
    {
        CachedInode? file = _inodes.Find(handle);
        dentries = file?.Dentries!;
        attributes = default;
        return dentries is not null && file!.TryGetLeased(out attributes) && attributes.Nlink > 0
            && IsExclusive(handle) && !IsProtected(attributes) && cred.IsGranted(attributes, ChangeNames);
    }

    /// <summary>Looks up a file that is not a directory.</summary>
    private bool TryGetFile(DentryCache dentries, ReadOnlySpan<byte> name, out FileAttributes attributes)
    {
        attributes = default;
        return dentries.TryFind(name, out FileHandle handle) && handle != default
            && TryGetUnprotected(handle, out attributes) && !IsDirectory(attributes);
    }

    /// <summary>A held file that is neither immutable nor append-only.</summary>
    private bool TryGetUnprotected(FileHandle handle, out FileAttributes attributes) =>
        _inodes.TryGetLeased(handle, out attributes) && IsExclusive(handle) && !IsProtected(attributes);

    private static bool IsProtected(in FileAttributes attributes) =>
        (attributes.Flags & AttributeFlags.Protection) != 0;

    private static bool IsFree(DentryCache dentries, ReadOnlySpan<byte> name) =>
        dentries.TryFind(name, out FileHandle handle) && handle == default;

    /// <summary>An encrypted directory takes new names only under its present key.</summary>
    private static bool Admits(in FileAttributes directory, ReadOnlySpan<byte> name) =>
        !directory.IsEncrypted || StoredName.KeyOf(name) == directory.Encryption.Key;

    private static void ChangeDirectory(ref FileAttributes directory, int added, ChangeTime time)
    {
        directory.SetNames((uint)(directory.Names + added));
        time.SetCtimeAndMtime(ref directory);
    }

    private MutationResult? Create(CreateMutation mutation, ChangeTime time, out FileHandle created)
    {
        Credentials cred = mutation.Credentials;
        created = default;
        if ((mutation.Op == FileOp.Mknod && (mutation.Mode & ModeBits.TypeMask) != ModeBits.Regular)
            || (mutation.Op == FileOp.Symlink && mutation.Target.Length == 0)
            || mutation.Target.Length > FileRules.InlineBytesOf(isEncrypted: mutation.Salt is not null)
            || !TryGetDirectory(mutation.File, cred, out FileAttributes directory, out DentryCache dentries)
            || !Admits(directory, mutation.Name) || directory.IsEncrypted != mutation.Salt.HasValue
            || !IsFree(dentries, mutation.Name) || (directory.Flags & AttributeFlags.HasDefaultList) != 0
            || !(TryCharge(cred, cred.Uid, directory.Tree, files: 1, blocks: 0)
                & TryChargeName(cred, directory))
            || !delegation.TryTakeInode(out created))
        {
            return null;
        }
        (uint mode, uint group) = FileRules.OfNew(mutation.Mode, cred.Uid, cred.Gid, directory.Mode,
            directory.Gid, cred.IsInGroup(directory.Gid));
        FileAttributes file = new()
        {
            Handle = created,
            SizeBytes = (ulong)mutation.Target.Length,
            AtimeNanos = time.DateNanos,
            BtimeNanos = time.DateNanos,
            Mode = mode,
            Tree = directory.Tree,
            Nlink = 1,
            Uid = cred.Uid,
            Gid = group,
        };
        if (mutation.Salt is { } salt)
        {
            file.Encryption = directory.Encryption.ForChild(salt);
        }
        time.SetCtimeAndMtime(ref file);
        ChangeDirectory(ref directory, 1, time);
        if (IsDirectory(file))
        {
            file.Nlink = 2;
            file.SetNames(0);
            directory.Nlink++;
        }
        return new MutationResult(file, default, IsOrphaned: false, directory, default);
    }

    private MutationResult? Remove(RemoveMutation mutation, ChangeTime time)
    {
        Credentials cred = mutation.Credentials;
        if (!TryGetDirectory(mutation.File, cred, out FileAttributes directory, out DentryCache dentries))
        {
            return null;
        }
        FileAttributes removed;
        if (mutation.Op == FileOp.Rmdir)
        {
            if (!dentries.TryFind(mutation.Name, out FileHandle handle)
                || !TryGetUnprotected(handle, out removed)
                || _inodes.Find(handle)!.Dentries is not { IsComplete: true, Count: 0 })
            {
                return null;
            }
            directory.Nlink--;
        }
        else if (!TryGetFile(dentries, mutation.Name, out removed))
        {
            return null;
        }
        if (!MayRemove(cred, directory, removed) || !mutation.InUse.MayFree(removed.Handle))
        {
            return null;
        }
        ChangeDirectory(ref directory, -1, time);
        return new MutationResult(default, removed.Handle, IsOrphaned(removed, mutation.InUse), directory, default);
    }

    private static bool MayRemove(in Credentials cred, in FileAttributes directory, in FileAttributes file) =>
        FileRules.MayRemove(cred.Uid, directory.Mode, directory.Uid, file.Uid);

    /// <summary>Whether a file loses its last name while it is open here.</summary>
    private static bool IsOrphaned(in FileAttributes removed, FilesInUse inUse) =>
        (removed.Nlink == 1 || IsDirectory(removed)) && inUse.Retains(removed.Handle);

    /// <summary>Directories are not predicted, as a rename changes their parent.</summary>
    private MutationResult? Rename(RenameMutation mutation, ChangeTime time)
    {
        Credentials cred = mutation.Credentials;
        if (mutation.Flags != RenameFlags.None
            || !TryGetDirectory(mutation.File, cred, out FileAttributes from, out DentryCache fromDentries)
            || !TryGetDirectory(mutation.SecondDirectory, cred, out FileAttributes to, out DentryCache toDentries)
            || !from.Encryption.SharesKeysWith(to.Encryption) || !Admits(to, mutation.NewName)
            || from.Tree != to.Tree
            || !TryGetFile(fromDentries, mutation.Name, out FileAttributes moved) || !MayRemove(cred, from, moved))
        {
            return null;
        }
        bool isFree = IsFree(toDentries, mutation.NewName);
        FileAttributes replaced = default;
        if (!isFree && (!TryGetFile(toDentries, mutation.NewName, out replaced) || replaced.Handle == moved.Handle
            || !MayRemove(cred, to, replaced) || !mutation.InUse.MayFree(replaced.Handle)))
        {
            return null;
        }
        if (isFree && !TryChargeName(cred, to))
        {
            _moved = moved.Handle;
            return null;
        }
        bool isSame = from.Handle == to.Handle;
        ChangeDirectory(ref from, isSame && isFree ? 0 : -1, time);
        ChangeDirectory(ref to, isFree ? 1 : 0, time);
        return new MutationResult(default, replaced.Handle, !isFree && IsOrphaned(replaced, mutation.InUse), from,
            isSame ? from : to);
    }

    private MutationResult? Link(LinkMutation mutation, ChangeTime time)
    {
        Credentials cred = mutation.Credentials;
        if (!TryGetUnprotected(mutation.File, out FileAttributes file) || IsDirectory(file)
            || file.Nlink is 0 or >= FileRules.MaxLinks
            || !TryGetDirectory(mutation.SecondDirectory, cred, out FileAttributes directory, out DentryCache dentries)
            || !file.Encryption.SharesKeysWith(directory.Encryption) || !Admits(directory, mutation.Name)
            || !IsFree(dentries, mutation.Name) || file.Tree != directory.Tree
            || !TryChargeName(cred, directory))
        {
            return null;
        }
        file.Nlink++;
        time.SetCtime(ref file);
        ChangeDirectory(ref directory, 1, time);
        return new MutationResult(default, default, IsOrphaned: false, file, directory);
    }

    /// <summary>
    /// Whether a write or chown affects setgid alike in all protocol versions, as the replicas' version is not known
    /// here. Nor is it known whether a file that loses its capabilities has other extended attributes.
    /// </summary>
    private static bool AreRightsPredictable(in FileAttributes file, in Credentials cred) =>
        FileRules.ModeOnceGiven(file.Mode) == FileRules.ModeOnceGiven(file.Mode, cred.Uid, cred.IsInGroup(file.Gid))
            && (file.Flags & AttributeFlags.HasCapabilities) == 0;

    private MutationResult? Write(WriteMutation mutation, ChangeTime time)
    {
        Credentials cred = mutation.Credentials;
        if (!TryGetUnprotected(mutation.File, out FileAttributes file) || !IsRegular(file)
            || !AreRightsPredictable(file, cred)
            || !(cred.Uid == file.Uid || cred.IsGranted(file, AccessMask.Write)))
        {
            return null;
        }
        ulong sectorsBefore = file.Blocks512;
        CachedInode inode = _inodes.GetOrAdd(mutation.File);
        CachedHoles? holes = inode.Holes;
        if (mutation.Blocks is { } update ? !TryWrite(update, ref file, ref holes, time)
            : !TryWrite(mutation.Bundle, ref file, ref holes, time))
        {
            return null;
        }
        long blocks = BlockPrediction.BlocksBetween(sectorsBefore, file.Blocks512);
        // The reserve for queued mutations is sized by their bytes; scattered writes would take far more.
        if (blocks > ((mutation.Blocks?.DataBytes ?? mutation.Bundle.DataBytes) / FileRules.BlockBytes)
            + MaxBlocksBesideData
            || !TryCharge(cred, file.Uid, file.Tree, files: 0, blocks))
        {
            return null;
        }
        if ((mutation.Bundle.Pieces[0].Flags & WriteQueue.KeepSetIdFlag) == 0)
        {
            file.Mode = FileRules.ModeOnceWritten(file.Mode, cred.Uid);
        }
        inode.StoreHoles(holes);
        delegation.Clock.Note(file.CtimeNanos);
        return new MutationResult(default, default, IsOrphaned: false, file, default);
    }

    private static bool TryWrite(WriteBundle bundle, ref FileAttributes file, ref CachedHoles? holes, ChangeTime time)
    {
        foreach (WritePiece piece in bundle.Pieces)
        {
            ulong offset = piece.Appends ? file.SizeBytes : piece.Offset;
            if (!BlockPrediction.TryWrite(ref file, ref holes, offset, piece.DataBytes, time))
            {
                return false;
            }
            time = time with { Nanos = time.Nanos + 1 };
        }
        return true;
    }

    private static bool TryWrite(BlockUpdate update, ref FileAttributes file, ref CachedHoles? holes, ChangeTime time)
    {
        if (update.CertainAtNanos != file.CtimeNanos)
        {
            return false;
        }
        foreach ((ulong offset, int bytes) in update.Parts)
        {
            if (!BlockPrediction.TryWrite(ref file, ref holes, offset, bytes, time))
            {
                return false;
            }
            time = time with { Nanos = time.Nanos + 1 };
        }
        return true;
    }

    private MutationResult? SetAttributes(SetAttrMutation mutation, ChangeTime time)
    {
        AttributeChange set = mutation.Attributes;
        SetAttrMask mask = set.Mask;
        Credentials cred = mutation.Credentials;
        if (mask == SetAttrMask.None || !TryGetUnprotected(mutation.File, out FileAttributes file)
            || !AreRightsPredictable(file, cred) || cred.IsInGroup(FileLimits.CapableGroup)
            || (mask & (SetAttrMask.KeepPrivileges | SetAttrMask.LosePrivileges)) != 0
            || FileRules.MaySet(cred.Uid, (mask, set.Uid, set.Gid), file.Uid, file.Gid, cred.IsInGroup(set.Gid),
                mayWrite: cred.IsGranted(file, AccessMask.Write)) != Errno.Ok)
        {
            return null;
        }
        if ((mask & SetAttrMask.Size) != 0)
        {
            if (!IsRegular(file) || !(cred.Uid == file.Uid || cred.IsGranted(file, AccessMask.Write))
                || !BlockPrediction.TryTruncate(ref file, set.SizeBytes))
            {
                return null;
            }
            file.Mode = FileRules.ModeOnceWritten(file.Mode, cred.Uid);
        }
        if ((mask & SetAttrMask.Uid) != 0 && set.Uid != file.Uid)
        {
            if (quotas.AreShared)
            {
                return null;
            }
            file.Uid = set.Uid;
            quotas.Invalidate(set.Uid);
        }
        if ((mask & SetAttrMask.Gid) != 0)
        {
            file.Gid = set.Gid;
        }
        if ((mask & (SetAttrMask.Uid | SetAttrMask.Gid)) != 0)
        {
            file.Mode = FileRules.ModeOnceGiven(file.Mode);
        }
        if ((mask & SetAttrMask.Mode) != 0)
        {
            file.Mode = FileRules.ModeOnceSet(file.Mode, set.Mode, cred.Uid, cred.IsInGroup(file.Gid));
        }
        if ((mask & (SetAttrMask.Atime | SetAttrMask.AtimeNow)) != 0)
        {
            file.AtimeNanos = (mask & SetAttrMask.AtimeNow) != 0 ? time.DateNanos : set.AtimeNanos;
        }
        if ((mask & (SetAttrMask.Size | SetAttrMask.Mtime | SetAttrMask.MtimeNow)) != 0)
        {
            bool isGiven = (mask & (SetAttrMask.Mtime | SetAttrMask.MtimeNow)) == SetAttrMask.Mtime;
            file.MtimeNanos = isGiven ? set.MtimeNanos : time.DateNanos;
        }
        time.SetCtime(ref file);
        return new MutationResult(default, default, IsOrphaned: false, file, default);
    }
}
