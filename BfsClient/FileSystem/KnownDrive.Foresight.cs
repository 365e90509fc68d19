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
    private KnownSpace? _space;

    // Changes that were not foreseen and have no result yet: what comes after them cannot be foreseen either.
    private int _unforeseen;

    /// <summary>Changes that were answered before the replicas knew of them.</summary>
    public long Foreseen { get; private set; }

    /// <summary>Of these, how many had another result.</summary>
    public long Mistaken { get; private set; }

    /// <summary>
    /// Told that what changes brought that were answered here does not count; and of each that was not made.
    /// </summary>
    public Action<LostChange?>? Lost { get; set; }

    // From before all was forgotten, while changes come late.
    private KnownPaths? _paths;

    /// <summary>What the replicas let this client do; null if that is everything.</summary>
    public BfsCore.ClientInfo? Rights { get; set; }

    /// <summary>Nobody else can change anything now.</summary>
    public bool HasDelegation => _delegation is { IsHeld: true };

    /// <inheritdoc cref="Delegation.HasFencing"/>
    public bool DelegationHasFencing => _delegation is { HasFencing: true };

    /// <summary>The replicas know of all changes.</summary>
    private bool IsDrained => _delegation is null || _delegation.Changes.IsEmpty;

    /// <summary>The replicas know of all changes of a file.</summary>
    private bool KnowsAllOf(FileHandle file) => IsDrained || LastChangeOf(file) < _delegation!.Changes.First;

    /// <summary>
    /// From now on changes are answered before the replicas know of them, as long as nobody else uses the drive.
    /// </summary>
    /// <param name="caller">Who asks for that.</param>
    /// <param name="nowMicros">A clock that never goes back.</param>
    /// <param name="after">Runs an action when a time has passed.</param>
    public void ChangeAhead(Asker caller, Func<long> nowMicros, Action<TimeSpan, Action> after)
    {
        _delegation = new Delegation(_replicas, _lease!, caller, Settle, NotePaths, nowMicros, after);
        _lease!.Changed = _delegation.GiveBackIfLost;
        _space = new KnownSpace(_delegation.Changes, nowMicros);
        _quotas = new KnownQuotas(subject => AskQuotaAsync(caller, subject), nowMicros);
        _delegation.Given = _quotas.Begin;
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

    private ValueTask<Errno> AcknowledgeAsync(Change change, in ForeseenChange foreseen)
    {
        long number = _changes + 1;
        End(Begin(change), change, Errno.Ok, isPromised: true);
        if (foreseen.Made != default)
        {
            FileOf(foreseen.Made).Touch(_changes);
        }
        Foreseen++;
        _paths = null;
        _delegation!.Changes.Add(number, foreseen.TimeNanos, foreseen.Made, change);
        _delegation.Use();
        ValueTask room = _delegation.Changes.WhenRoomAsync();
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
            _paths ??= new KnownPaths(_files.Values);
        }
    }

    /// <summary>
    /// A change of which more was foreseen than is known now: others were asked too late, or replicas changed.
    /// </summary>
    private void Settle(Change change, FileHandle made, Errno status, bool isForeseen)
    {
        if (_validity.Forgotten != _changes)
        {
            // Changes were made since, and what they brought rests on these.
            ForgetAll();
        }
        if (!isForeseen)
        {
            Mistaken++;
            _contents.DropAll();
            _orphans.Clear();
            // Whatever was wrong, the time or who uses the drive: it begins anew.
            _delegation!.GiveBack();
            Lost?.Invoke(status == Errno.Ok ? null
                : LostChange.Of(change, made, status, _paths ??= new KnownPaths(_files.Values)));
        }
    }

    /// <summary>Finds out what the replicas will answer.</summary>
    private bool TryForesee(Change change, out ForeseenChange foreseen)
    {
        (foreseen, _mayReachLimit) = (default, false);
        if (_delegation is not { IsHeld: true } || _unforeseen > 0 || !IsTakenForItself(change.By.Uid)
            || DependsOnRights(change, change.File) || DependsOnRights(change, change.SecondDirectory))
        {
            return false;
        }
        FileHandle made = default;
        ChangeTime time = new(_delegation.NextTime(), _delegation.ShiftNanos);
        ChangeResult? result = change switch
        {
            NewFile file => Make(file, time, out made),
            NameRemoval removal => Remove(removal, time),
            Renaming renaming => Rename(renaming, time),
            Linking linking => Link(linking, time),
            DataWriting writing => Write(writing, time),
            AttributeSetting setting => SetAttributes(setting, time),
            OtherChange { Op: FileOp.ReleaseOrphan } => _orphans.Contains(change.File) ? default(ChangeResult) : null,
            _ => null,
        };
        change.Result = result ?? default;
        foreseen = new ForeseenChange(time.Nanos, made);
        return result is not null;
    }

    private bool DependsOnRights(Change change, FileHandle file) => Rights is not null
        && TryGetAttributes(file, out FileAttributes attributes) && ClientLimits.MayDecide(Rights, change, attributes);

    /// <summary>A directory whose names are known and which the caller may change.</summary>
    private bool TryGetDirectory(FileHandle handle, in Asker by, out FileAttributes attributes, out KnownNames names)
    {
        names = _files.TryGetValue(handle.Packed, out KnownFile? file) ? file.Names! : null!;
        attributes = default;
        return names is not null && file!.TryGetAttributes(out attributes) && attributes.Nlink > 0
            && !IsProtected(attributes) && by.IsGranted(attributes, ChangeNames);
    }

    /// <summary>A file, but no directory, by its name.</summary>
    private bool TryGetFile(KnownNames names, ReadOnlySpan<byte> name, out FileAttributes attributes)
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

    private static bool IsFree(KnownNames names, ReadOnlySpan<byte> name) =>
        names.TryFind(name, out FileHandle handle) && handle == default;

    private static void ChangeDirectory(ref FileAttributes directory, int names, ChangeTime time)
    {
        directory.SetNames((uint)(directory.Names + names));
        time.SetCtimeAndMtime(ref directory);
    }

    private ChangeResult? Make(NewFile change, ChangeTime time, out FileHandle made)
    {
        made = default;
        if ((change.Op == FileOp.Mknod && (change.Mode & ModeBits.TypeMask) != ModeBits.Regular)
            || (change.Op == FileOp.Symlink && change.Target.Length is 0 or > FileRules.InlineBytes)
            || !TryGetDirectory(change.File, change.By, out FileAttributes directory, out KnownNames names)
            || !IsFree(names, change.Name)
            || (directory.Flags & AttributeFlags.HasDefaultList) != 0
            || !(TryTakeRoom(change.By, change.By.Uid, directory.Tree, files: 1, blocks: 0)
                & TryTakeRoomForName(change.By, directory))
            || !_delegation!.TryTakeInode(out made))
        {
            return null;
        }
        (uint mode, uint group) = FileRules.OfNew(change.Mode, change.By.Uid, change.By.Gid, directory.Mode,
            directory.Gid, change.By.IsIn(directory.Gid));
        FileAttributes file = new()
        {
            Handle = made,
            SizeBytes = (ulong)change.Target.Length,
            AtimeNanos = time.DateNanos,
            BtimeNanos = time.DateNanos,
            Mode = mode,
            Tree = directory.Tree,
            Nlink = 1,
            Uid = change.By.Uid,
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
        return new ChangeResult(file, default, IsOrphaned: false, directory, default);
    }

    private ChangeResult? Remove(NameRemoval change, ChangeTime time)
    {
        if (!TryGetDirectory(change.File, change.By, out FileAttributes directory, out KnownNames names))
        {
            return null;
        }
        FileAttributes lost;
        if (change.Op == FileOp.Rmdir)
        {
            if (!names.TryFind(change.Name, out FileHandle handle)
                || !_files.TryGetValue(handle.Packed, out KnownFile? file)
                || !file.TryGetAttributes(out lost) || IsProtected(lost)
                || file.Names is not { IsComplete: true, Count: 0 })
            {
                return null;
            }
            directory.Nlink--;
        }
        else if (!TryGetFile(names, change.Name, out lost))
        {
            return null;
        }
        if (!MayRemove(change.By, directory, lost))
        {
            return null;
        }
        ChangeDirectory(ref directory, -1, time);
        return new ChangeResult(default, lost.Handle, IsOrphaned(lost, change.InUse), directory, default);
    }

    private static bool MayRemove(in Asker by, in FileAttributes directory, in FileAttributes file) =>
        FileRules.MayRemove(by.Uid, directory.Mode, directory.Uid, file.Uid);

    /// <summary>Whether a file that loses a name loses the last one, and stays for who has it open.</summary>
    private static bool IsOrphaned(in FileAttributes lost, ICollection<ulong> inUse) =>
        (lost.Nlink == 1 || IsDirectory(lost)) && FilesInUse.Keep(inUse, lost.Handle);

    /// <summary>
    /// A file gets another name, maybe that of another file. Directories have parents, and are left to the replicas.
    /// </summary>
    private ChangeResult? Rename(Renaming change, ChangeTime time)
    {
        if (change.Flags != RenameFlags.None
            || !TryGetDirectory(change.File, change.By, out FileAttributes from, out KnownNames fromNames)
            || !TryGetDirectory(change.SecondDirectory, change.By, out FileAttributes to, out KnownNames toNames)
            || from.Tree != to.Tree
            || !TryGetFile(fromNames, change.Name, out FileAttributes moved) || !MayRemove(change.By, from, moved))
        {
            return null;
        }
        bool isFree = IsFree(toNames, change.NewName);
        FileAttributes replaced = default;
        if (!isFree && (!TryGetFile(toNames, change.NewName, out replaced) || replaced.Handle == moved.Handle
            || !MayRemove(change.By, to, replaced)))
        {
            return null;
        }
        if (isFree && !TryTakeRoomForName(change.By, to))
        {
            _moved = moved.Handle;
            return null;
        }
        bool isSame = from.Handle == to.Handle;
        ChangeDirectory(ref from, isSame && isFree ? 0 : -1, time);
        ChangeDirectory(ref to, isFree ? 1 : 0, time);
        return new ChangeResult(default, replaced.Handle, !isFree && IsOrphaned(replaced, change.InUse), from,
            isSame ? from : to);
    }

    private ChangeResult? Link(Linking change, ChangeTime time)
    {
        if (!TryGetUnprotected(change.File, out FileAttributes file) || IsDirectory(file)
            || file.Nlink is 0 or >= FileRules.MaxLinks
            || !TryGetDirectory(change.SecondDirectory, change.By, out FileAttributes directory, out KnownNames names)
            || !IsFree(names, change.Name) || file.Tree != directory.Tree
            || !TryTakeRoomForName(change.By, directory))
        {
            return null;
        }
        file.Nlink++;
        time.SetCtime(ref file);
        ChangeDirectory(ref directory, 1, time);
        return new ChangeResult(default, default, IsOrphaned: false, file, directory);
    }

    /// <summary>
    /// Whether a file that somebody writes or gives away keeps or loses setgid in all versions: which one the replicas
    /// use is not known here. Nor is whether it has other extended attributes than the capabilities that it loses.
    /// </summary>
    private static bool AreRightsSure(in FileAttributes file, in Asker by) =>
        FileRules.ModeOnceGiven(file.Mode) == FileRules.ModeOnceGiven(file.Mode, by.Uid, by.IsIn(file.Gid))
            && (file.Flags & AttributeFlags.HasCapabilities) == 0;

    private ChangeResult? Write(DataWriting change, ChangeTime time)
    {
        if (!TryGetUnprotected(change.File, out FileAttributes file) || !IsRegular(file)
            || !AreRightsSure(file, change.By)
            || !(change.By.Uid == file.Uid || change.By.IsGranted(file, WriteContent)))
        {
            return null;
        }
        ulong sectorsBefore = file.Blocks512;
        KnownFile known = FileOf(change.File);
        KnownHoles? holes = known.Holes;
        foreach (WritePiece piece in change.Bundle.Pieces)
        {
            ulong offset = piece.Appends ? file.SizeBytes : piece.Offset;
            if (!Foresight.TryWrite(ref file, ref holes, offset, piece.DataBytes, time))
            {
                return null;
            }
            time = time with { Nanos = time.Nanos + 1 };
        }
        long blocks = Foresight.BlocksBetween(sectorsBefore, file.Blocks512);
        // The room that is kept for answered changes goes by their bytes; scattered ones would take far more.
        if (blocks > (change.Bundle.DataBytes / FileRules.BlockBytes) + MostBlocksBesideData
            || !TryTakeRoom(change.By, file.Uid, file.Tree, files: 0, blocks))
        {
            return null;
        }
        if ((change.Bundle.Pieces[0].Flags & WriteQueue.KeepSetIdFlag) == 0)
        {
            file.Mode = FileRules.ModeOnceWritten(file.Mode, change.By.Uid);
        }
        known.Holes = holes;
        _delegation!.Saw(file.CtimeNanos);
        return new ChangeResult(default, default, IsOrphaned: false, file, default);
    }

    private ChangeResult? SetAttributes(AttributeSetting change, ChangeTime time)
    {
        AttributeChange what = change.What;
        SetAttrMask mask = what.Mask;
        Asker by = change.By;
        if (mask == SetAttrMask.None || !TryGetUnprotected(change.File, out FileAttributes file)
            || !AreRightsSure(file, by) || by.IsIn(FileLimits.CapableGroup)
            || (mask & (SetAttrMask.KeepPrivileges | SetAttrMask.LosePrivileges)) != 0
            || FileRules.MaySet(by.Uid, (mask, what.Uid, what.Gid), file.Uid, file.Gid, by.IsIn(what.Gid),
                mayWrite: by.IsGranted(file, WriteContent)) != Errno.Ok)
        {
            return null;
        }
        if ((mask & SetAttrMask.Size) != 0)
        {
            if (!IsRegular(file) || !(by.Uid == file.Uid || by.IsGranted(file, WriteContent))
                || !Foresight.TryShorten(ref file, what.SizeBytes))
            {
                return null;
            }
            file.Mode = FileRules.ModeOnceWritten(file.Mode, by.Uid);
        }
        if ((mask & SetAttrMask.Uid) != 0)
        {
            file.Uid = what.Uid;
            _quotas!.Forget(what.Uid);
        }
        file.Gid = (mask & SetAttrMask.Gid) != 0 ? what.Gid : file.Gid;
        file.Mode = (mask & (SetAttrMask.Uid | SetAttrMask.Gid)) != 0 ? FileRules.ModeOnceGiven(file.Mode) : file.Mode;
        file.Mode = (mask & SetAttrMask.Mode) != 0
            ? FileRules.ModeOnceSet(file.Mode, what.Mode, by.Uid, by.IsIn(file.Gid)) : file.Mode;
        file.AtimeNanos = (mask & SetAttrMask.AtimeNow) != 0 ? time.DateNanos : (mask & SetAttrMask.Atime) != 0
            ? what.AtimeNanos : file.AtimeNanos;
        file.MtimeNanos = (mask & (SetAttrMask.Size | SetAttrMask.MtimeNow)) != 0 ? time.DateNanos : file.MtimeNanos;
        file.MtimeNanos = (mask & (SetAttrMask.Mtime | SetAttrMask.MtimeNow)) == SetAttrMask.Mtime
            ? what.MtimeNanos : file.MtimeNanos;
        time.SetCtime(ref file);
        return new ChangeResult(default, default, IsOrphaned: false, file, default);
    }
}
