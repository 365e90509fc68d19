using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>The replicas' refusals, each with what to do about it.</summary>
internal static class SnapshotErrors
{
    private const string RemoveNewFiles =
        "Remove files that are in no snapshot (\"bfs snapshot diff NEWEST\" lists them as added)";

    private const string Enlarge = "enlarge the drive (bfs cluster resize SIZE)";

    /// <summary>For a restore, whose source must stay.</summary>
    public static string MakeSpaceFor(string source) =>
        $"{RemoveNewFiles}, restore a smaller PATH, or {Enlarge}. Keep the snapshot \"{source}\": it has your files";

    public static RawReply RequireOk(RawReply reply) => reply.Status == Errno.Ok ? reply : throw Of(reply.Status);

    public static CommandException OfCreate(Errno error, string name) => error == Errno.EEXIST
        ? Failure(error, $"there is a snapshot \"{name}\" already; choose another name") : Of(error);

    public static CommandException OfRestoreRequest(Errno error, string name, byte[] path) => error switch
    {
        Errno.ENOENT or Errno.ENOTDIR => Failure(error,
            $"{PrintableName.OfPath(path)} is not in the snapshot \"{name}\"; "
            + $"see what is, in .snapshots/{name}. A path from the drive's root begins with a slash, and has no "
            + "symbolic link"),
        Errno.EINVAL or Errno.ENAMETOOLONG =>
            Failure(error, $"{PrintableName.OfPath(path)} is no path on the drive; check its spelling"),
        Errno.EBUSY => Failure(error, "another restore is running; wait for it (bfs snapshot list), or end it with "
            + "\"bfs snapshot restore --cancel\""),
        Errno.ENOSPC =>
            Failure(error, $"the drive is too full for a restore, so nothing was changed. {MakeSpaceFor(name)}"),
        _ => Of(error),
    };

    /// <summary>Why a restore was refused, is paused, or has ended early.</summary>
    /// <param name="list">With the restore's report.</param>
    public static CommandException OfRestore(SnapshotList list, byte[] path)
    {
        (Errno error, string source) = (list.Restore.Error, SnapshotText.NameOf(list, list.Restore.Source));
        if (list.Restore.IsPaused)
        {
            return Failure(Errno.ENOSPC, "the restore is paused, because the drive or the replicas' disks are full. It "
                + $"continues by itself once there is space; \"bfs snapshot list\" shows it. {RemoveNewFiles}, or "
                + $"{Enlarge}. Keep the snapshot \"{source}\": it has your files. To leave the restore unfinished, "
                + $"run \"bfs snapshot restore --cancel\"; \"{RestoreText.Undo(list, path)}\" then undoes it");
        }
        return Failure(error, list.Report?.Plan is { HasBegun: false } plan
            ? $"nothing was changed: {Refusal(error, plan, source, path)}"
            : $"{Interruption(error, source)}. What it has restored stays, and \"{RestoreText.Undo(list, path)}\" "
                + "undoes that");
    }

    public static CommandException Of(Errno error) => Failure(error, error switch
    {
        Errno.EPERM => "only root and the owner of the drive's root take and restore snapshots, on a client that may "
            + "act as root (bfs client list)",
        Errno.EACCES => "the replicas refuse this client or this user: see \"bfs client list\" on the administrator's "
            + "machine",
        Errno.EOPNOTSUPP => "the cluster has no administrator, so nobody could ever delete a snapshot: see \"bfs "
            + "cluster administrator --help\"",
        Errno.EBUSY => "other snapshots are being taken all the time; try again",
        Errno.EMLINK => $"the drive has the most snapshots that clients can take, {SnapshotWire.MaxPerOrigin}; delete "
            + "some with \"bfs snapshot delete\"",
        Errno.ENOSPC => $"the drive is too full for a snapshot. {RemoveNewFiles}, delete snapshots (bfs snapshot "
            + $"delete), or {Enlarge}",
        Errno.ESTALE => "the snapshot was deleted meanwhile; see \"bfs snapshot list\"",
        Errno.EIO => "the mount has given up waiting for the replicas; see \"bfs status\", and then \"bfs snapshot "
            + "list\"",
        _ => "the replicas have refused the request; see \"bfs status\"",
    });

    private static string Refusal(Errno error, RestorePlan plan, string source, byte[] path) => error switch
    {
        Errno.EINTR => "the restore was cancelled",
        Errno.ENOSPC when plan.NeededBlocks == 0 => $"the drive is too full for a restore. {MakeSpaceFor(source)}",
        Errno.ENOSPC when path.Length > 0 => $"the restore {RestoreText.Needs(plan)}. Files that were moved out of "
            + $"PATH are copied; to move them back, restore a directory that has both places. {MakeSpaceFor(source)}",
        Errno.ENOSPC => $"the restore {RestoreText.Needs(plan)}. {MakeSpaceFor(source)}",
        Errno.ESTALE => "a snapshot that the restore compares was deleted; see \"bfs snapshot list\"",
        Errno.ENOENT => $"{PrintableName.OfPath(path)} is neither in the snapshot \"{source}\" nor on the drive",
        Errno.ENOTDIR => "a name above PATH is no directory now. Restore that name",
        Errno.EPERM => "the directory above PATH is immutable or append-only. Clear that flag with chattr, or restore "
            + "that directory",
        Errno.EXDEV => "a directory was encrypted or moved after the snapshot was taken, so its path would be plain "
            + "or vacant again. Restore a smaller PATH, or copy the files from .snapshots. If the directory is within "
            + "PATH, and not the drive's root, --force restores it all the same",
        Errno.EEXIST => "an encrypted directory was moved out of PATH, and cannot exist twice. Move it back first, or "
            + "copy the files from .snapshots into it",
        Errno.ENOKEY => "an encrypted directory lacks keys that it has in the snapshot, so the files would be "
            + "unreadable. Copy them from .snapshots, or remove the directory and restore it",
        _ => "the replicas have refused the restore; see \"bfs status\"",
    };

    private static string Interruption(Errno error, string source) => error switch
    {
        Errno.EINTR => "the restore was cancelled. To continue, run the command again",
        Errno.ENOSPC => $"the restore has stopped, because the drive is full. {MakeSpaceFor(source)}. Then run the "
            + "command again",
        Errno.EDQUOT => "the restore has stopped at a quota. Raise it (bfs quota list, bfs quota set), and run the "
            + "command again",
        Errno.ESTALE => "the restore has stopped, because its snapshot was deleted. Restore another one",
        Errno.ENOTDIR => "the restore has stopped, because a name above PATH is no directory now. Restore that name",
        Errno.EXDEV => "the restore has stopped, because a directory above PATH is not encrypted as in the snapshot. "
            + "Restore that directory, or copy the files from .snapshots",
        _ => "the restore has stopped. \"bfs snapshot diff\" shows what is left; run the command again, or copy those "
            + "files from .snapshots",
    };

    private static CommandException Failure(Errno error, string message) => new($"{message} ({error})");
}
