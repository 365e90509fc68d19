using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Snapshots;

/// <summary>CreateSnapshot, RestoreSnapshot and GetSnapshots.</summary>
/// <param name="view">Reads snapshots.</param>
/// <param name="hasAdministrators">Without them nobody could ever delete a snapshot.</param>
internal sealed class SnapshotOperations(Volume volume, Directory directories, Volume view, SnapshotTaker taker,
    bool hasAdministrators)
{
    private readonly Directory _snapshotDirectories = new(view);

    private ref readonly SnapshotState State => ref volume.Super.Snapshots;

    public Errno Create(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        ReadOnlySpan<byte> name = reader.Name();
        uint id = 0;
        Errno status = !reader.Ok || !SnapshotWire.IsValidName(name) || name.StartsWith(SnapshotWire.ScheduledPrefix)
            ? Errno.EINVAL : CheckRights(caller);
        if (status == Errno.Ok)
        {
            status = taker.Request(name, SnapshotPeriods.None, caller, out id);
        }
        body.U32(id);
        return status;
    }

    /// <summary>Requests the snapshot that precedes a restore; the <see cref="Restorer"/> does the rest.</summary>
    public Errno Restore(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        uint source = reader.U32();
        ReadOnlySpan<byte> path = reader.Name();
        bool isPlanned = volume.Has(Feature.PlannedRestores);
        RestoreOptions options = isPlanned && reader.Remaining > 0 ? (RestoreOptions)reader.U8() : RestoreOptions.None;
        if (!reader.Ok || path.Length > SnapshotWire.MaxPathBytes || options > RestoreOptions.All)
        {
            return Errno.EINVAL;
        }
        if (CheckRights(caller) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        if (source == 0)
        {
            body.U32(State.Restore.Undo);
            RestoreJobs.End(volume, Errno.EINTR);
            return Errno.Ok;
        }
        if (State.RestoreBlock != 0)
        {
            return Errno.EBUSY;
        }
        Errno status = FindPath(source, path, out uint top);
        if (status != Errno.Ok && !(status is Errno.ENOENT or Errno.ENOTDIR && MayRemove(path, options)))
        {
            return status;
        }
        status = taker.Request(taker.NameAt(SnapshotWire.UndoPrefix, caller.ClockNanos), SnapshotPeriods.None, caller,
            out uint undo);
        if (status != Errno.Ok)
        {
            return status;
        }
        RestoreJobs.Begin(volume, source, undo, path);
        if (isPlanned)
        {
            RestoreJobs.Plan(volume, top, options);
        }
        body.U32(undo);
        return Errno.Ok;
    }

    /// <summary>Touches no lease part, so that no mount caches the result.</summary>
    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        int first = reader.U16();
        bool wantsReport = volume.Has(Feature.PlannedRestores) && reader.Remaining > 0 && reader.U8() != 0;
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        SnapshotList list = SnapshotListing.Of(volume, directories, first, wantsReport ? 0 : SnapshotWire.MaxListed,
            State.Age.NanosAt(caller.ClockNanos));
        if (caller.Confinement.Applies)
        {
            list = list.ForConfinedClient();
        }
        else if (wantsReport)
        {
            // The notes name files that others may not be allowed to see.
            bool maySee = caller.MayManage(volume.PeekInode(FileHandle.Root.Inode));
            list = list with
            {
                Report = new RestoreReport(volume.Super.RestorePlan, maySee ? RestoreNotes.Read(volume) : []),
            };
        }
        list.Write(ref body);
        return Errno.Ok;
    }

    /// <summary>The search has checked only the names up to the missing one.</summary>
    private bool MayRemove(ReadOnlySpan<byte> path, RestoreOptions options)
    {
        foreach (Range part in path.Split((byte)'/'))
        {
            bool isEncrypted = volume.Has(Feature.Encryption) && StoredName.KeyOf(path[part]) != 0;
            if (Names.IsDots(path[part]) || (Names.Check(path[part]) != Errno.Ok && !isEncrypted))
            {
                return false;
            }
        }
        return (options & RestoreOptions.MayRemovePath) != 0;
    }

    private Errno CheckRights(scoped in Caller caller)
    {
        if (caller.IsWriteBack)
        {
            return Errno.ENOSYS;
        }
        if (!caller.MayManage(volume.PeekInode(FileHandle.Root.Inode)))
        {
            return Errno.EPERM;
        }
        return hasAdministrators ? Errno.Ok : Errno.EOPNOTSUPP;
    }

    /// <param name="top">The path's inode in the snapshot; 0 after an error.</param>
    private Errno FindPath(uint source, ReadOnlySpan<byte> path, out uint top)
    {
        top = 0;
        if (!view.TrySelect(source))
        {
            return Errno.ESTALE;
        }
        uint number = FileHandle.Root.Inode;
        foreach (Range part in path.IsEmpty ? default : path.Split((byte)'/'))
        {
            ref readonly Inode directory = ref view.PeekInode(number);
            if (Names.IsDots(path[part]))
            {
                return Errno.EINVAL;
            }
            Errno status = directory.IsDirectory ? Names.Check(directory, path[part]) : Errno.ENOTDIR;
            if (status != Errno.Ok || (number = _snapshotDirectories.Find(directory, path[part])) == 0)
            {
                return status != Errno.Ok ? status : Errno.ENOENT;
            }
        }
        top = number;
        return Errno.Ok;
    }
}
