using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;
using FileAttributes = BfsCore.FileProtocol.FileAttributes;

namespace BfsReplica.Snfsd;

/// <summary>
/// snfsd (§6.3): the file service. Executes the operations of <c>docs/file-protocol.md</c> on a
/// <see cref="StateRegion"/>; same operations, same bytes. Any bytes are a valid operation: what is not understood gets
/// EINVAL or ENOSYS.
/// </summary>
public sealed partial class FileService(ClusterConfig config) : IService
{
    private const int StatusBytes = 4;

    private Volume _volume = null!;
    private Directory _directories = null!;
    private LockTable _locks = null!;
    private QuotaTable _quotas = null!;
    private QuotaUsage _usage = null!;
    private DirectoryQueue _uncounted = null!;
    private Reachability _reachability = null!;
    private FileParents _parents = null!;
    private readonly WorkBudget _budget = new();

    /// <summary>The client of the present request, if it may not use every handle.</summary>
    private (ClientInfo? Rights, int Index) _limited;

    internal Volume Volume => _volume;
    internal Directory Directories => _directories;
    internal QuotaTable Quotas => _quotas;

    /// <inheritdoc cref="VolumeLayout.ZoneBlocks"/>
    internal long ZoneBlocks { get; init; } = Zone.UsualBlocks;

    /// <summary>Formats a blank region.</summary>
    public void Open(StateRegion state)
    {
        BfsAssert.That(config.Clients.Count <= Volume.MaxClients);
        _volume = new Volume(state, config.OwnerUid, config.OwnerGid, ZoneBlocks);
        _directories = new Directory(_volume);
        _locks = new LockTable(_volume);
        _quotas = new QuotaTable(_volume, _volume.MapOf(InodeFlags.None));
        _usage = new QuotaUsage(_volume, _quotas);
        _uncounted = new DirectoryQueue(_volume);
        _reachability = new Reachability(_volume);
        _parents = new FileParents(_volume, _directories, _reachability);
    }

    public long? SpaceUsed => _volume.SpaceUsed;

    /// <summary>Nothing is kept outside the region but its layout, which never changes.</summary>
    public void StateReplaced()
    {
    }

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => IsReadOnly((FileOp)new WireReader(operation).U16());

    private static bool IsReadOnly(FileOp op) => op is FileOp.Lookup or FileOp.GetAttr or FileOp.Readlink or FileOp.Read
        or FileOp.Readdir or FileOp.Statfs or FileOp.Access or FileOp.Open or FileOp.GetLocks
        or FileOp.GetExtended or FileOp.ListExtended or FileOp.Seek or FileOp.GetQuotas;

    /// <summary>Builds of earlier versions take a later operation for one that changes something.</summary>
    private bool IsKnownReadOnly(FileOp op) => IsReadOnly(op)
        && _volume.Version >= (op == FileOp.GetQuotas ? 3 : op == FileOp.Seek ? 1 : 0);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        (_volume.SpaceLimit, _volume.Version) = (context.SpaceLimit, context.Version);
        _usage.Begin();
        _budget.BeginRequest(context.Version);
        _limited = default;
        if (operation.IsEmpty && context.Client == default)
        {
            return DoChores(context);
        }
        var reader = new WireReader(operation);
        var body = new WireWriter(result[StatusBytes..]);
        Errno status = Caller.Read(ref reader, config, context, out FileOp op, out Caller caller);
        (caller.Rules, caller.Volume) = (_volume.Super.Rules, _volume);
        if (status == Errno.Ok)
        {
            (_volume.Touched, _limited) = (context.Parts, (caller.LimitedClient, caller.Client));
            status = !MayUseDrive(op, caller) ? Errno.EDELEGATED
                : context.ReadOnly && !IsReadOnly(op) ? Errno.EROFS
                : Execute(op, ref reader, caller, context, ref body);
            _volume.Touched = null;
        }
        var head = new WireWriter(result);
        head.I32((int)status);
        return StatusBytes + (status == Errno.Ok ? body.Length : 0);
    }

    public int Refuse(ReadOnlySpan<byte> operation, Span<byte> result)
    {
        var head = new WireWriter(result);
        head.I32((int)Errno.EACCES);
        return StatusBytes;
    }

    private Errno Execute(FileOp op, ref WireReader reader, scoped in Caller caller,
        scoped in ExecutionContext context, ref WireWriter body)
    {
        if (context.ReadOnly || IsKnownReadOnly(op))
        {
            return Dispatch(op, ref reader, caller, context, ref body);
        }
        BeginChange();
        FollowClock(caller);
        FreeForOthers(caller);
        _budget.BeginOperation(_volume.Zones.Taken, IsBatched(caller) ? reader.Remaining : null);
        Errno status = Dispatch(op, ref reader, caller, context, ref body);
        EndChange();
        // The mount has not predicted such a write, and sends it again on its own.
        return status == Errno.ENOSPC && _budget.IsTooScattered ? Errno.EOUTDATED : status;
    }

    /// <summary>Whether an operation is part of a Changes, and must be cheap enough to be one of 64.</summary>
    private bool IsBatched(scoped in Caller caller) => caller.WasAnswered && _volume.Version >= 8;

    private Errno Dispatch(FileOp op, ref WireReader reader, scoped in Caller caller,
        scoped in ExecutionContext context, ref WireWriter body) => op switch
        {
            FileOp.Copy or FileOp.Allocate or FileOp.SetQuota when IsBatched(caller) => Errno.ENOSYS,
            FileOp.Lookup => Lookup(ref reader, caller, ref body),
            FileOp.GetAttr => GetAttr(ref reader, ref body),
            FileOp.SetAttr => SetAttr(ref reader, caller, ref body),
            FileOp.Create => Create(ref reader, caller, ref body),
            FileOp.Mknod => Mknod(ref reader, caller, ref body),
            FileOp.Mkdir => Mkdir(ref reader, caller, ref body),
            FileOp.Symlink => Symlink(ref reader, caller, ref body),
            FileOp.Unlink => Unlink(ref reader, caller, ref body),
            FileOp.Rmdir => Rmdir(ref reader, caller, ref body),
            FileOp.Rename => Rename(ref reader, caller, ref body),
            FileOp.Link => Link(ref reader, caller, ref body),
            FileOp.Readlink => Readlink(ref reader, ref body),
            FileOp.Read => Read(ref reader, caller, context.ResultPages, ref body),
            FileOp.Write => Write(ref reader, caller, ref body),
            FileOp.WriteParts => WriteParts(ref reader, caller, ref body),
            FileOp.Readdir => Readdir(ref reader, caller, ref body),
            FileOp.Statfs => Statfs(ref reader, ref body),
            FileOp.Fsync => Fsync(ref reader),
            FileOp.Access => Access(ref reader, caller),
            FileOp.ReleaseOrphan => ReleaseOrphan(ref reader, caller),
            FileOp.ReclaimOrphans => ReclaimOrphans(ref reader, caller),
            FileOp.Open => OpenFile(ref reader, caller, context.ResultPages, ref body),
            FileOp.Changes => Changes(ref reader, caller, context, ref body),
            FileOp.Delegate => Delegate(ref reader, caller, ref body),
            FileOp.Return => Return(caller),
            FileOp.Recall => Recall(caller),
            FileOp.KeepOpen when caller.Rules > 0 => KeepOpen(ref reader, caller),
            FileOp.SetLocks when caller.Rules > 2 => SetLocks(ref reader, caller, ref body),
            FileOp.GetLocks when caller.Rules > 2 => GetLocks(ref reader, caller, ref body),
            FileOp.GetExtended when caller.Rules > 2 => GetExtended(ref reader, caller, ref body),
            FileOp.ListExtended when caller.Rules > 2 => ListExtended(ref reader, caller, ref body),
            FileOp.SetExtended when caller.Rules > 2 => SetExtended(ref reader, caller, ref body),
            FileOp.Allocate when caller.Rules > 2 => Allocate(ref reader, caller, ref body),
            FileOp.CreateUnnamed when _volume.Version > 0 => CreateUnnamed(ref reader, caller, ref body),
            FileOp.Copy when _volume.Version > 0 => Copy(ref reader, caller, ref body),
            FileOp.Protect when _volume.Version > 0 => Protect(ref reader, caller, ref body),
            FileOp.Seek when _volume.Version > 0 => Seek(ref reader, caller, ref body),
            FileOp.SetQuota when _volume.Version > 2 => SetQuota(ref reader, caller, ref body),
            FileOp.GetQuotas when _volume.Version > 2 => GetQuotas(ref reader, ref body),
            FileOp.Fenced when _volume.Version >= 8 => Fenced(ref reader, caller, context, ref body),
            _ => Errno.ENOSYS,
        };

    private BlockMap MapOf(in Inode inode) => _volume.MapOf(inode.Flags);

    /// <summary>
    /// The inode of a handle, if it is still that file. A file whose creation a power failure has undone may be a
    /// reserved inode again: writes to it must not succeed.
    /// </summary>
    private Errno Resolve(FileHandle handle, out uint number)
    {
        Errno status = ResolveInode(handle, out number);
        return status == Errno.Ok && _volume.Version >= 8 && _volume.GetInode(number).IsReserved
            ? Errno.ESTALE : status;
    }

    /// <summary>The same, or a reserved inode.</summary>
    private Errno ResolveInode(FileHandle handle, out uint number)
    {
        number = handle.Inode;
        if (!_volume.InodeExists(number))
        {
            return Errno.ESTALE;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        return inode.Mode == 0 || inode.Generation != handle.Generation ? Errno.ESTALE
            : _limited.Rights is { } rights && !_reachability.Reaches(rights, _limited.Index, number) ? Errno.EACCES
            : Errno.Ok;
    }

    /// <summary>The same to change the file, which a late change may not if others have.</summary>
    private Errno ResolveToChange(FileHandle handle, scoped in Caller caller, out uint number)
    {
        Errno status = caller.IsLate ? ResolveInode(handle, out number) : Resolve(handle, out number);
        return status == Errno.Ok && IsOutdated(_volume.GetInode(number), caller) ? Errno.EOUTDATED : status;
    }

    /// <summary>
    /// Whether a late change would undo what others have done; or rests on a file that could not be made, as others
    /// made one.
    /// </summary>
    private static bool IsOutdated(in Inode inode, scoped in Caller caller) =>
        caller.IsLate && (inode.IsChangedByOthers(caller) || inode.IsReserved);

    /// <summary>A directory that the caller may search.</summary>
    private Errno ResolveDirectory(FileHandle handle, scoped in Caller caller, uint wanted, out uint number)
    {
        Errno status = Resolve(handle, out number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        return !inode.IsDirectory ? Errno.ENOTDIR : caller.May(inode, wanted) ? Errno.Ok : Errno.EACCES;
    }

    private static Errno CheckName(scoped ReadOnlySpan<byte> name) =>
        name.Length > FileLimits.MaxNameBytes ? Errno.ENAMETOOLONG
        : name.Length == 0 || name.IndexOfAny((byte)'/', (byte)0) >= 0 ? Errno.EINVAL
        : Errno.Ok;

    private static bool IsDots(scoped ReadOnlySpan<byte> name) =>
        name.SequenceEqual("."u8) || name.SequenceEqual(".."u8);

    /// <summary>Keeps change times increasing, and dates right, when the clock has stepped.</summary>
    private void FollowClock(scoped in Caller caller)
    {
        ref readonly Superblock super = ref _volume.Super;
        long shift = super.Clock.ShiftFor(caller.ClockNanos, Math.Max(super.LastChangeNanos, super.DelegatedNanos));
        if (_volume.Version >= 8 && shift != super.Clock.ShiftNanos)
        {
            _volume.ChangeSuper().Clock.BeginPeriod(super.LastChangeNanos + 1, shift);
        }
    }

    /// <summary>The agreed time on the scale of change times.</summary>
    private long NowNanos(scoped in Caller caller) => caller.ClockNanos + _volume.Super.Clock.ShiftNanos;

    /// <summary>What the clock said at a change time.</summary>
    private long DateOf(long changeNanos) => changeNanos - _volume.Super.Clock.ShiftAt(changeNanos);

    private uint NextGeneration(scoped in Caller caller) => _volume.Version >= 8
        ? _volume.ChangeSuper().Generations.Next(caller.ClockNanos) : _volume.ChangeSuper().NextGeneration++;

    /// <summary>The time of a change: the caller's, and later than every change before.</summary>
    private long ChangeTime(scoped in Caller caller)
    {
        ref Superblock super = ref _volume.ChangeSuper();
        long wanted = caller.ChangeNanos != 0 ? caller.ChangeNanos
            : Math.Max(NowNanos(caller), super.DelegatedNanos + 1);
        super.LastChangeNanos = Math.Max(wanted, super.LastChangeNanos + 1);
        return super.LastChangeNanos;
    }

    private void WriteAttributes(uint number, ref WireWriter body)
    {
        ref readonly Inode inode = ref _volume.GetInode(number);
        body.Attributes(AttributesOf(number, inode));
    }

    private FileAttributes AttributesOf(uint number, in Inode inode)
    {
        var attributes = new FileAttributes
        {
            Handle = new FileHandle(number, inode.Generation),
            SizeBytes = inode.Size,
            Blocks512 = (ulong)inode.Blocks * (Volume.BlockBytes / 512),
            AtimeNanos = inode.AtimeNanos,
            MtimeNanos = inode.MtimeNanos,
            CtimeNanos = inode.CtimeNanos,
            CtimeShiftNanos = _volume.Super.Clock.ShiftAt(inode.CtimeNanos),
            BtimeNanos = inode.BtimeNanos,
            Mode = inode.Mode,
            Tree = inode.Tree,
            Nlink = inode.Nlink,
            Uid = inode.Uid,
            Gid = inode.Gid,
            Rdev = inode.IsDevice ? inode.Rdev : 0,
            Flags = (inode.HasExtended ? AttributeFlags.HasExtended : 0)
                | (inode.HasAccessList ? AttributeFlags.HasAccessList : 0)
                | (inode.HasDefaultList ? AttributeFlags.HasDefaultList : 0)
                | (inode.HasCapabilities ? AttributeFlags.HasCapabilities : 0)
                | (inode.IsImmutable ? AttributeFlags.IsImmutable : 0)
                | ((inode.Flags & InodeFlags.AppendOnly) != 0 ? AttributeFlags.IsAppendOnly : 0),
        };
        if (inode.IsDirectory)
        {
            attributes.SetNames(inode.Entries);
        }
        return attributes;
    }

    private Errno Statfs(ref WireReader reader, ref WireWriter body)
    {
        Errno status = Resolve(reader.Handle(), out uint number);
        if (!reader.Ok || status != Errno.Ok)
        {
            return reader.Ok ? status : Errno.EINVAL;
        }
        ref readonly Superblock super = ref _volume.Super;
        // Below a limited directory that is all there is.
        ref readonly Quota quota = ref _quotas.OfTree(TreeOf(number));
        uint inodesFree = super.InodesFree + super.Unclaimed.Inodes;
        body.U32(Volume.BlockBytes);
        body.U32(FileLimits.MaxNameBytes);
        body.I64(quota.MaxBlocks > 0 ? quota.MaxBlocks : _volume.BlockCount);
        body.I64(quota.MaxBlocks > 0 ? quota.BlocksLeft : _volume.BlocksFree);
        body.I64(quota.MaxBlocks > 0 ? Math.Min(quota.BlocksLeft, _volume.BlocksAvailable) : _volume.BlocksAvailable);
        body.U64(quota.MaxInodes > 0 ? quota.MaxInodes : super.InodeCount);
        body.U64(quota.MaxInodes > 0 ? quota.InodesLeft : inodesFree);
        return Errno.Ok;
    }

    /// <summary>
    /// Nothing to do: replicas answer when their disks have all that was executed.
    /// </summary>
    private Errno Fsync(ref WireReader reader)
    {
        FileHandle handle = reader.Handle();
        return reader.Ok ? Resolve(handle, out _) : Errno.EINVAL;
    }
}
