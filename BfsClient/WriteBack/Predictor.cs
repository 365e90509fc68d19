using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Changes of which it is known what the replicas will answer: they are answered here.
internal sealed partial class KnownDrive
{
    private const uint WriteContent = 2;
    private const uint ChangeNames = 3;
    private const int MostBlocksBesideData = 3;

    /// <param name="Made">The inode that something is made of; zero if none.</param>
    private readonly record struct ForeseenChange(long TimeNanos, FileHandle Made);

    // What has no name any more and is open here.
    private readonly HashSet<FileHandle> _orphans = [];
    private Delegation? _delegation;
    private StatfsCache? _space;

    // Changes that were not foreseen and have no result yet: what comes after them cannot be foreseen either.
    private int _unforeseen;

    /// <summary>Changes that were answered before the replicas knew of them.</summary>
    public long Predicted { get; private set; }

    /// <summary>Of these, how many had another result.</summary>
    public long Mispredicted { get; private set; }

    /// <summary>
    /// Told that what changes brought that were answered here does not count; and of each that was not made.
    /// </summary>
    public Action<LostMutation?>? Lost { get; set; }

    // From before all was forgotten, while changes come late.
    private PathSnapshot? _paths;

    /// <summary>What the replicas let this client do; null if that is everything.</summary>
    public BfsCore.ClientInfo? Rights { get; set; }

    /// <summary>Nobody else can change anything now.</summary>
    public bool HasDelegation => _delegation is { IsHeld: true };

    /// <inheritdoc cref="Delegation.HasFencing"/>
    public bool DelegationHasFencing => _delegation is { HasFencing: true };

    /// <summary>The replicas know of all changes.</summary>
    private bool IsDrained => _delegation is null || _delegation.Queue.IsEmpty;

    /// <summary>The replicas know of all changes of a file.</summary>
    private bool KnowsAllOf(FileHandle file) => IsDrained || LastChangeOf(file) < _delegation!.Queue.First;

    /// <summary>
    /// From now on changes are answered before the replicas know of them, as long as nobody else uses the drive.
    /// </summary>
    /// <param name="caller">Who asks for that.</param>
    /// <param name="nowMicros">A clock that never goes back.</param>
    /// <param name="after">Runs an action when a time has passed.</param>
    public void ChangeAhead(Credentials caller, Func<long> nowMicros, Action<TimeSpan, Action> after)
    {
        _delegation = new Delegation(_replicas, _lease!, caller, Settle, NotePaths, nowMicros, after);
        _lease!.Changed = _delegation.ReturnIfRecalled;
        _space = new StatfsCache(_delegation.Queue, nowMicros);
        _quotas = new QuotaBudget(subject => AskQuotaAsync(caller, subject), nowMicros);
        _delegation.Given = _quotas.Reset;
    }

    /// <summary>To be done before others may use the drive, when the replicas know of all changes.</summary>
    public Func<ValueTask> BeforeSharing
    {
        set => _delegation!.BeforeReturn = value;
    }

    /// <inheritdoc cref="Delegation.Revoked"/>
    public Action Revoked
    {
        set => _delegation!.Revoked = value;
    }

    /// <summary>Everything is at the replicas, and others may use the drive.</summary>
    public ValueTask CloseAsync() => _delegation?.CloseAsync() ?? default;

    private ValueTask<Errno> AcknowledgeAsync(Mutation change, in ForeseenChange foreseen)
    {
        long number = _changes + 1;
        End(Begin(change), change, Errno.Ok, isPromised: true);
        if (foreseen.Made != default)
        {
            FileOf(foreseen.Made).Touch(_changes);
        }
        Predicted++;
        _paths = null;
        _delegation!.Queue.Add(number, foreseen.TimeNanos, foreseen.Made, change);
        _delegation.Use();
        ValueTask room = _delegation.Queue.ThrottleAsync();
        return room.IsCompletedSuccessfully ? new(Errno.Ok) : AfterAsync(room);
    }

    private static async ValueTask<Errno> AfterAsync(ValueTask room)
    {
        await room;
        return Errno.Ok;
    }

    /// <summary>Changes come late: if some are refused, people want to know which files that concerns.</summary>
    private void NotePaths()
    {
        if (!_delegation!.IsHeld)
        {
            _paths ??= new PathSnapshot(_files.Values);
        }
    }

    /// <summary>
    /// A change of which more was foreseen than is known now: others were asked too late, or replicas changed.
    /// </summary>
    private void Settle(Mutation change, FileHandle made, Errno status, bool isForeseen)
    {
        if (_validity.InvalidatedAt != _changes)
        {
            // Changes were made since, and what they brought rests on these.
            ForgetAll();
        }
        if (!isForeseen)
        {
            Mispredicted++;
            _contents.InvalidateAll();
            _orphans.Clear();
            // Whatever was wrong, the time or who uses the drive: it begins anew.
            _delegation!.Return();
            Lost?.Invoke(status == Errno.Ok ? null
                : LostMutation.Of(change, made, status, _paths ??= new PathSnapshot(_files.Values)));
        }
    }

    /// <summary>Finds out what the replicas will answer.</summary>
    private bool TryForesee(Mutation change, out ForeseenChange foreseen)
    {
        (foreseen, _mayReachLimit) = (default, false);
        if (_delegation is not { IsHeld: true } || _unforeseen > 0 || !IsTakenForItself(change.Credentials.Uid)
            || DependsOnRights(change, change.File) || DependsOnRights(change, change.SecondDirectory))
        {
            return false;
        }
        FileHandle made = default;
        ChangeTime time = new(_delegation.NextTime(), _delegation.ShiftNanos);
        MutationResult? result = change switch
        {
            CreateMutation file => Make(file, time, out made),
            RemoveMutation removal => Remove(removal, time),
            RenameMutation renaming => Rename(renaming, time),
            LinkMutation linking => Link(linking, time),
            WriteMutation writing => Write(writing, time),
            SetAttrMutation setting => SetAttributes(setting, time),
            OpaqueMutation { Op: FileOp.ReleaseOrphan } => _orphans.Contains(change.File) ? default(MutationResult) : null,
            _ => null,
        };
        change.Result = result ?? default;
        foreseen = new ForeseenChange(time.Nanos, made);
        return result is not null;
    }

    private bool DependsOnRights(Mutation change, FileHandle file) => Rights is not null
        && TryGetAttributes(file, out FileAttributes attributes) && ClientLimits.MayDecide(Rights, change, attributes);

    /// <summary>A directory whose names are known and which the caller may change.</summary>
    private bool TryGetDirectory(FileHandle handle, in Credentials by, out FileAttributes attributes, out DentryCache names)
    {
        names = _files.TryGetValue(handle.Packed, out CachedInode? file) ? file.Dentries! : null!;
        attributes = default;
        return names is not null && file!.TryGetLeased(out attributes) && attributes.Nlink > 0
            && !IsProtected(attributes) && by.IsGranted(attributes, ChangeNames);
    }

    /// <summary>A file, but no directory, by its name.</summary>
    private bool TryGetFile(DentryCache names, ReadOnlySpan<byte> name, out FileAttributes attributes)
    {
        attributes = default;
        return names.TryFind(name, out FileHandle handle) && handle != default
            && TryGetUnprotected(handle, out attributes) && !IsDirectory(attributes);
    }

    /// <summary>A file that may be changed as its mode says.</summary>
    private bool TryGetUnprotected(FileHandle handle, out FileAttributes attributes) =>
        TryGetAttributes(handle, out attributes) && !IsProtected(attributes);

    private static bool IsProtected(in FileAttributes attributes) =>
        (attributes.Flags & AttributeFlags.Protection) != 0;

    private static bool IsFree(DentryCache names, ReadOnlySpan<byte> name) =>
        names.TryFind(name, out FileHandle handle) && handle == default;

    private static void ChangeDirectory(ref FileAttributes directory, int names, ChangeTime time)
    {
        directory.SetNames((uint)(directory.Names + names));
        time.SetCtimeAndMtime(ref directory);
    }

    private MutationResult? Make(CreateMutation change, ChangeTime time, out FileHandle made)
    {
        made = default;
        if ((change.Op == FileOp.Mknod && (change.Mode & ModeBits.TypeMask) != ModeBits.Regular)
            || (change.Op == FileOp.Symlink && change.Target.Length is 0 or > FileRules.InlineBytes)
            || !TryGetDirectory(change.File, change.Credentials, out FileAttributes directory, out DentryCache names)
            || !IsFree(names, change.Name)
            || (directory.Flags & AttributeFlags.HasDefaultList) != 0
            || !(TryTakeRoom(change.Credentials, change.Credentials.Uid, directory.Tree, files: 1, blocks: 0)
                & TryTakeRoomForName(change.Credentials, directory))
            || !_delegation!.TryTakeInode(out made))
        {
            return null;
        }
        (uint mode, uint group) = FileRules.OfNew(change.Mode, change.Credentials.Uid, change.Credentials.Gid, directory.Mode,
            directory.Gid, change.Credentials.IsInGroup(directory.Gid));
        FileAttributes file = new()
        {
            Handle = made,
            SizeBytes = (ulong)change.Target.Length,
            AtimeNanos = time.DateNanos,
            BtimeNanos = time.DateNanos,
            Mode = mode,
            Tree = directory.Tree,
            Nlink = 1,
            Uid = change.Credentials.Uid,
            Gid = group,
        };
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

    private MutationResult? Remove(RemoveMutation change, ChangeTime time)
    {
        if (!TryGetDirectory(change.File, change.Credentials, out FileAttributes directory, out DentryCache names))
        {
            return null;
        }
        FileAttributes lost;
        if (change.Op == FileOp.Rmdir)
        {
            if (!names.TryFind(change.Name, out FileHandle handle)
                || !_files.TryGetValue(handle.Packed, out CachedInode? file)
                || !file.TryGetLeased(out lost) || IsProtected(lost)
                || file.Dentries is not { IsComplete: true, Count: 0 })
            {
                return null;
            }
            directory.Nlink--;
        }
        else if (!TryGetFile(names, change.Name, out lost))
        {
            return null;
        }
        if (!MayRemove(change.Credentials, directory, lost))
        {
            return null;
        }
        ChangeDirectory(ref directory, -1, time);
        return new MutationResult(default, lost.Handle, IsOrphaned(lost, change.InUse), directory, default);
    }

    private static bool MayRemove(in Credentials by, in FileAttributes directory, in FileAttributes file) =>
        FileRules.MayRemove(by.Uid, directory.Mode, directory.Uid, file.Uid);

    /// <summary>Whether a file that loses a name loses the last one, and stays for who has it open.</summary>
    private static bool IsOrphaned(in FileAttributes lost, ICollection<ulong> inUse) =>
        (lost.Nlink == 1 || IsDirectory(lost)) && FilesInUse.Keep(inUse, lost.Handle);

    /// <summary>
    /// A file gets another name, maybe that of another file. Directories have parents, and are left to the replicas.
    /// </summary>
    private MutationResult? Rename(RenameMutation change, ChangeTime time)
    {
        if (change.Flags != RenameFlags.None
            || !TryGetDirectory(change.File, change.Credentials, out FileAttributes from, out DentryCache fromNames)
            || !TryGetDirectory(change.SecondDirectory, change.Credentials, out FileAttributes to, out DentryCache toNames)
            || from.Tree != to.Tree
            || !TryGetFile(fromNames, change.Name, out FileAttributes moved) || !MayRemove(change.Credentials, from, moved))
        {
            return null;
        }
        bool isFree = IsFree(toNames, change.NewName);
        FileAttributes replaced = default;
        if (!isFree && (!TryGetFile(toNames, change.NewName, out replaced) || replaced.Handle == moved.Handle
            || !MayRemove(change.Credentials, to, replaced)))
        {
            return null;
        }
        if (isFree && !TryTakeRoomForName(change.Credentials, to))
        {
            _moved = moved.Handle;
            return null;
        }
        bool isSame = from.Handle == to.Handle;
        ChangeDirectory(ref from, isSame && isFree ? 0 : -1, time);
        ChangeDirectory(ref to, isFree ? 1 : 0, time);
        return new MutationResult(default, replaced.Handle, !isFree && IsOrphaned(replaced, change.InUse), from,
            isSame ? from : to);
    }

    private MutationResult? Link(LinkMutation change, ChangeTime time)
    {
        if (!TryGetUnprotected(change.File, out FileAttributes file) || IsDirectory(file)
            || file.Nlink is 0 or >= FileRules.MaxLinks
            || !TryGetDirectory(change.SecondDirectory, change.Credentials, out FileAttributes directory, out DentryCache names)
            || !IsFree(names, change.Name) || file.Tree != directory.Tree
            || !TryTakeRoomForName(change.Credentials, directory))
        {
            return null;
        }
        file.Nlink++;
        time.SetCtime(ref file);
        ChangeDirectory(ref directory, 1, time);
        return new MutationResult(default, default, IsOrphaned: false, file, directory);
    }

    /// <summary>
    /// Whether a file that somebody writes or gives away keeps or loses setgid in all versions: which one the replicas
    /// use is not known here. Nor is whether it has other extended attributes than the capabilities that it loses.
    /// </summary>
    private static bool AreRightsSure(in FileAttributes file, in Credentials by) =>
        FileRules.ModeOnceGiven(file.Mode) == FileRules.ModeOnceGiven(file.Mode, by.Uid, by.IsInGroup(file.Gid))
            && (file.Flags & AttributeFlags.HasCapabilities) == 0;

    private MutationResult? Write(WriteMutation change, ChangeTime time)
    {
        if (!TryGetUnprotected(change.File, out FileAttributes file) || !IsRegular(file)
            || !AreRightsSure(file, change.Credentials)
            || !(change.Credentials.Uid == file.Uid || change.Credentials.IsGranted(file, WriteContent)))
        {
            return null;
        }
        ulong sectorsBefore = file.Blocks512;
        CachedInode known = FileOf(change.File);
        CachedHoles? holes = known.Holes;
        foreach (WritePiece piece in change.Bundle.Pieces)
        {
            ulong offset = piece.Appends ? file.SizeBytes : piece.Offset;
            if (!BlockPrediction.TryWrite(ref file, ref holes, offset, piece.DataBytes, time))
            {
                return null;
            }
            time = time with { Nanos = time.Nanos + 1 };
        }
        long blocks = BlockPrediction.BlocksBetween(sectorsBefore, file.Blocks512);
        // The room that is kept for answered changes goes by their bytes; scattered ones would take far more.
        if (blocks > (change.Bundle.DataBytes / FileRules.BlockBytes) + MostBlocksBesideData
            || !TryTakeRoom(change.Credentials, file.Uid, file.Tree, files: 0, blocks))
        {
            return null;
        }
        if ((change.Bundle.Pieces[0].Flags & WriteQueue.KeepSetIdFlag) == 0)
        {
            file.Mode = FileRules.ModeOnceWritten(file.Mode, change.Credentials.Uid);
        }
        known.Holes = holes;
        _delegation!.NoteTime(file.CtimeNanos);
        return new MutationResult(default, default, IsOrphaned: false, file, default);
    }

    private MutationResult? SetAttributes(SetAttrMutation change, ChangeTime time)
    {
        AttributeChange what = change.Attributes;
        SetAttrMask mask = what.Mask;
        Credentials by = change.Credentials;
        if (mask == SetAttrMask.None || !TryGetUnprotected(change.File, out FileAttributes file)
            || !AreRightsSure(file, by) || by.IsInGroup(FileLimits.CapableGroup)
            || (mask & (SetAttrMask.KeepPrivileges | SetAttrMask.LosePrivileges)) != 0
            || FileRules.MaySet(by.Uid, (mask, what.Uid, what.Gid), file.Uid, file.Gid, by.IsInGroup(what.Gid),
                mayWrite: by.IsGranted(file, WriteContent)) != Errno.Ok)
        {
            return null;
        }
        if ((mask & SetAttrMask.Size) != 0)
        {
            if (!IsRegular(file) || !(by.Uid == file.Uid || by.IsGranted(file, WriteContent))
                || !BlockPrediction.TryTruncate(ref file, what.SizeBytes))
            {
                return null;
            }
            file.Mode = FileRules.ModeOnceWritten(file.Mode, by.Uid);
        }
        if ((mask & SetAttrMask.Uid) != 0)
        {
            file.Uid = what.Uid;
            _quotas!.Invalidate(what.Uid);
        }
        file.Gid = (mask & SetAttrMask.Gid) != 0 ? what.Gid : file.Gid;
        file.Mode = (mask & (SetAttrMask.Uid | SetAttrMask.Gid)) != 0 ? FileRules.ModeOnceGiven(file.Mode) : file.Mode;
        file.Mode = (mask & SetAttrMask.Mode) != 0
            ? FileRules.ModeOnceSet(file.Mode, what.Mode, by.Uid, by.IsInGroup(file.Gid)) : file.Mode;
        file.AtimeNanos = (mask & SetAttrMask.AtimeNow) != 0 ? time.DateNanos : (mask & SetAttrMask.Atime) != 0
            ? what.AtimeNanos : file.AtimeNanos;
        file.MtimeNanos = (mask & (SetAttrMask.Size | SetAttrMask.MtimeNow)) != 0 ? time.DateNanos : file.MtimeNanos;
        file.MtimeNanos = (mask & (SetAttrMask.Mtime | SetAttrMask.MtimeNow)) == SetAttrMask.Mtime
            ? what.MtimeNanos : file.MtimeNanos;
        time.SetCtime(ref file);
        return new MutationResult(default, default, IsOrphaned: false, file, default);
    }
}
