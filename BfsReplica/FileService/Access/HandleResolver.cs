using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>Maps handles to inodes. Refuses stale handles, and those that a client must not reach.</summary>
internal sealed class HandleResolver(Volume volume, Reachability reachability)
{
    /// <summary>The client of the current request, if it is limited to some users.</summary>
    private (ClientInfo? Rights, int Index) _limited;

    private Confinement _confinement;

    /// <summary>The request names the drive's root only because it needs some handle.</summary>
    private bool _rootIsTop;

    public void BeginRequest(FileOp op, scoped in Caller caller)
    {
        (_limited, _confinement) = ((caller.LimitedClient, caller.Client), caller.Confinement);
        _rootIsTop = _confinement.Applies && op is FileOp.GetAttr or FileOp.Fsync or FileOp.Statfs or FileOp.GetQuotas;
    }

    /// <summary>The handle of the file that a request means: a confined client's directory for the root.</summary>
    public FileHandle Canonical(FileHandle handle) =>
        _rootIsTop && handle == FileHandle.Root ? _confinement.Top : handle;

    /// <summary>Whether the client may learn anything about an inode, such as that it is in use.</summary>
    public bool IsVisible(uint number) =>
        !_confinement.Applies || (volume.InodeExists(number) && _confinement.Contains(volume, number));

    /// <summary>Whether the client may use the handle of an inode that exists.</summary>
    public bool Reaches(uint number) => IsVisible(number) && IsWithinLimits(number);

    /// <inheritdoc cref="Confinement.ParentOf"/>
    public uint ParentOf(uint number, in Inode directory) => _confinement.ParentOf(number, directory);

    /// <summary>
    /// The inode of a file. If a power failure has undone the file's creation, its inode may be reserved again, and
    /// writes to it must fail.
    /// </summary>
    public Errno Resolve(FileHandle handle, out uint number)
    {
        Errno status = ResolveInode(handle, out number);
        return status == Errno.Ok && volume.Has(Feature.StrictReservedInodes) && volume.GetInode(number).IsReserved
            ? Errno.ESTALE : status;
    }

    /// <summary>Reads and resolves the handle that is an operation's only argument.</summary>
    public Errno ResolveArgument(ref WireReader reader, out uint number)
    {
        number = 0;
        FileHandle handle = reader.Handle();
        return reader.Ok ? Resolve(handle, out number) : Errno.EINVAL;
    }

    /// <summary>The source of a link or a copy, for which a snapshot is another file system.</summary>
    public Errno ResolveSource(FileHandle handle, out uint number) =>
        Resolve(handle, out number) is not Errno.EROFS and var status ? status : Errno.EXDEV;

    /// <summary>The inode of a file, or a reserved inode.</summary>
    public Errno ResolveInode(FileHandle handle, out uint number)
    {
        handle = Canonical(handle);
        number = volume.SnapshotId == 0 ? handle.Inode : handle.LiveInode();
        if (!volume.InodeExists(number))
        {
            // Reads of snapshots never get here.
            return number != handle.LiveInode() && volume.Has(Feature.Snapshots) ? Errno.EROFS : Errno.ESTALE;
        }
        if (!IsVisible(number))
        {
            return Errno.ESTALE;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (inode.Mode == 0 || volume.HandleOf(number, inode) != handle)
        {
            return Errno.ESTALE;
        }
        return IsWithinLimits(number) ? Errno.Ok : Errno.EACCES;
    }

    /// <summary>Whether it is certain that no user of the client may search a directory, or one above it.</summary>
    public bool IsClosed(uint directory) => _limited.Rights is { } rights
        && !reachability.MayEnter(rights, directory, _confinement.TopInode, ifTooDeep: true);

    /// <summary>The inode of a file to change; EOUTDATED for a late change that conflicts.</summary>
    public Errno ResolveToChange(FileHandle handle, scoped in Caller caller, out uint number)
    {
        Errno status = caller.IsLate ? ResolveInode(handle, out number) : Resolve(handle, out number);
        return status == Errno.Ok && caller.IsOutdatedFor(volume.GetInode(number)) ? Errno.EOUTDATED : status;
    }

    /// <summary>The directory in which the caller may search for a name, if that is valid.</summary>
    public Errno ResolveParent(FileHandle handle, scoped ReadOnlySpan<byte> name, scoped in Caller caller,
        out uint number)
    {
        Errno status = ResolveDirectory(handle, caller, Permission.Search, out number);
        return status == Errno.Ok ? Names.Check(volume.GetInode(number), name) : status;
    }

    /// <summary>The inode of a directory on which the caller has a <see cref="Permission"/>.</summary>
    public Errno ResolveDirectory(FileHandle handle, scoped in Caller caller, uint wanted, out uint number)
    {
        Errno status = Resolve(handle, out number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsDirectory)
        {
            return Errno.ENOTDIR;
        }
        return caller.May(inode, wanted) ? Errno.Ok : Errno.EACCES;
    }

    private bool IsWithinLimits(uint number) => _limited.Rights is not { } rights
        || reachability.Reaches(rights, _limited.Index, number, _confinement.TopInode);
}
