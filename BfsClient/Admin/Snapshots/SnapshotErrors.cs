using BfsCore.FileProtocol;

namespace BfsClient.Admin.Snapshots;

/// <summary>The replicas' refusals, each with what to do about it.</summary>
internal static class SnapshotErrors
{
    public const string MakeSpace = "Remove files that are in no snapshot (\"bfs snapshot diff NEWEST\" lists them as "
        + "added), delete snapshots (bfs snapshot delete), or enlarge the drive (bfs cluster resize SIZE)";

    public static CommandException OfCreate(Errno error, string name) => error == Errno.EEXIST
        ? Failure(error, $"there is a snapshot \"{name}\" already; choose another name") : Of(error);

    public static CommandException OfRestoreRequest(Errno error, string name, string path) => error switch
    {
        Errno.ENOENT or Errno.ENOTDIR => Failure(error, $"/{path} is not in the snapshot \"{name}\"; see what is, in "
            + $".snapshots/{name}. A path from the drive's root begins with a slash, and has no symbolic link"),
        Errno.EINVAL or Errno.ENAMETOOLONG => Failure(error, $"/{path} is no path on the drive; check its spelling"),
        Errno.EBUSY => Failure(error, "another restore is running; wait for it (bfs snapshot list), or end it with "
            + "\"bfs snapshot restore --cancel\""),
        _ => Of(error),
    };

    /// <summary>Why a restore has ended early.</summary>
    public static CommandException OfRestore(Errno error, string undo) => Failure(error, error switch
    {
        Errno.EINTR => "the restore was cancelled. To continue, run the command again",
        Errno.ENOSPC => $"the restore has stopped, because the drive is full. {MakeSpace}. Then run the command again",
        Errno.EDQUOT => "the restore has stopped at a quota. Raise it (bfs quota list, bfs quota set), and run the "
            + "command again",
        Errno.ESTALE => "the restore has stopped, because its snapshot was deleted. Restore another one",
        Errno.ENOTDIR => "the restore has stopped, because a name above PATH is no directory now. Restore that name",
        _ => "the restore has stopped. \"bfs snapshot diff\" shows what is left; run the command again, or copy those "
            + "files from .snapshots",
    } + $". What it has restored stays, and the snapshot \"{undo}\" has the state before");

    public static CommandException Of(Errno error) => Failure(error, error switch
    {
        Errno.ENOSYS => "not all replicas know snapshots yet: \"bfs status\" says which builds they are",
        Errno.EPERM => "only root and the owner of the drive's root take and restore snapshots, on a client that may "
            + "act as root (bfs client list)",
        Errno.EACCES => "the replicas refuse this client or this user: see \"bfs client list\" on the administrator's "
            + "machine",
        Errno.EOPNOTSUPP => "the cluster has no administrator, so nobody could ever delete a snapshot: see \"bfs "
            + "cluster administrator --help\"",
        Errno.EBUSY => "other snapshots are being taken all the time; try again",
        Errno.EMLINK => $"the drive has the most snapshots that clients can take, {SnapshotWire.MaxPerOrigin}; delete "
            + "some with \"bfs snapshot delete\"",
        Errno.ENOSPC => $"the drive is too full for a snapshot. {MakeSpace}",
        Errno.ESTALE => "the snapshot was deleted meanwhile; see \"bfs snapshot list\"",
        Errno.EIO => "the mount has given up waiting for the replicas; see \"bfs status\", and then \"bfs snapshot "
            + "list\"",
        _ => "the replicas have refused the request; see \"bfs status\"",
    });

    private static CommandException Failure(Errno error, string message) => new($"{message} ({error})");
}
