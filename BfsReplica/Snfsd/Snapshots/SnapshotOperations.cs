using System.Text;
using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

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
        status = status == Errno.Ok ? taker.Request(name, SnapshotPeriods.None, caller, out id) : status;
        body.U32(id);
        return status;
    }

    /// <summary>Requests the snapshot that precedes a restore; the <see cref="Restorer"/> does the rest.</summary>
    public Errno Restore(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        uint source = reader.U32(), undo = 0;
        ReadOnlySpan<byte> path = reader.Name();
        Errno status = reader.Ok && path.Length <= SnapshotWire.MaxPathBytes ? CheckRights(caller) : Errno.EINVAL;
        if (status == Errno.Ok && source == 0)
        {
            body.U32(State.Restore.Undo);
            RestoreJobs.End(volume, Errno.EINTR);
            return Errno.Ok;
        }
        status = status != Errno.Ok ? status : State.RestoreBlock != 0 ? Errno.EBUSY : CheckPath(source, path);
        status = status != Errno.Ok ? status : taker.Request(taker.NameAt("before-restore-"u8, caller.ClockNanos),
            SnapshotPeriods.None, caller, out undo);
        if (status == Errno.Ok)
        {
            RestoreJobs.Begin(volume, source, undo, path);
        }
        body.U32(undo);
        return status;
    }

    /// <summary>Touches no lease part, so that no mount caches the result.</summary>
    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        int first = reader.U16();
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        List<SnapshotInfo> listed = [];
        long age = State.Age.NanosAt(caller.ClockNanos);
        for (int place = first; place < Math.Min(volume.Catalog.Count, first + SnapshotWire.MaxListed); place++)
        {
            ref readonly Snapshot snapshot = ref volume.Catalog[place];
            listed.Add(new SnapshotInfo(snapshot.Id, Encoding.UTF8.GetString(snapshot.Name),
                snapshot.Flags | (State.IsDeleting && snapshot.IsReadable ? SnapshotFlags.Counting : 0),
                snapshot.Periods, snapshot.ClockNanos, Math.Max(0, snapshot.ProtectedUntilNanos - age),
                snapshot.IsDeleted ? 0 : snapshot.Exclusive));
        }
        bool isHidden = directories.Find(volume.PeekInode(FileHandle.Root.Inode), SnapshotWire.DirectoryName) != 0;
        new SnapshotList(State.Count, State.HeldBlocks, isHidden, State.Schedule, State.Restore, listed)
            .Write(ref body);
        return Errno.Ok;
    }

    private Errno CheckRights(scoped in Caller caller) => caller.IsWriteBack ? Errno.ENOSYS
        : !caller.MayManage(volume.PeekInode(FileHandle.Root.Inode)) ? Errno.EPERM
        : hasAdministrators ? Errno.Ok : Errno.EOPNOTSUPP;

    private Errno CheckPath(uint source, ReadOnlySpan<byte> path)
    {
        if (volume.Catalog.FindReadable(source) is not (>= 0 and var place))
        {
            return Errno.ESTALE;
        }
        view.Select(volume.Catalog[place]);
        uint number = FileHandle.Root.Inode;
        foreach (Range part in path.IsEmpty ? default : path.Split((byte)'/'))
        {
            ref readonly Inode directory = ref view.PeekInode(number);
            Errno status = Names.IsDots(path[part]) ? Errno.EINVAL
                : directory.IsDirectory ? Names.Check(path[part]) : Errno.ENOTDIR;
            if (status != Errno.Ok || (number = _snapshotDirectories.Find(directory, path[part])) == 0)
            {
                return status != Errno.Ok ? status : Errno.ENOENT;
            }
        }
        return Errno.Ok;
    }
}
