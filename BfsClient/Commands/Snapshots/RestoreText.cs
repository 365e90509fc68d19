using System.Text;
using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>A restore's plan and its outcome, as people read them.</summary>
internal static class RestoreText
{
    public static string Subject(byte[] path) => path.Length == 0 ? "the whole drive" : PrintableName.OfPath(path);

    public static string Changes(RestorePlan plan) =>
        $"{plan.Moved} moved back, {plan.Created} brought back, {plan.Changed} changed, {plan.Removed} removed";

    public static string Needs(RestorePlan plan) => plan.NeededInodes > plan.FreeInodes
        ? $"needs {plan.NeededInodes} inodes, and {plan.FreeInodes} are free"
        : $"needs up to {SnapshotText.Space(plan.NeededBlocks)}, and {SnapshotText.Space(plan.FreeBlocks)} are free";

    /// <summary>The command that undoes a restore, with the directories that it has created above the path.</summary>
    public static string Undo(SnapshotList list, byte[] path) => Undo(list, path, DriveOptions.IsOnMount);

    /// <param name="isOnMount">Whether a local path leads onto a mount, where it would name another file.</param>
    public static string Undo(SnapshotList list, byte[] path, Func<string, bool> isOnMount)
    {
        ReadOnlySpan<byte> undone = path.AsSpan(0, list.Report?.Plan.UndoPathBytes ?? path.Length);
        string name = SnapshotText.NameOf(list, list.Restore.Undo);
        if (undone.IsEmpty)
        {
            return $"bfs snapshot restore {name}";
        }
        if (!isOnMount("/" + Encoding.UTF8.GetString(undone)))
        {
            return $"bfs snapshot restore {name} {RawPath.Quoted(undone)}";
        }
        if (list.IsHidden)
        {
            return $"bfs snapshot restore {name} PATH, where PATH leads through a mount to the drive's "
                + RawPath.Quoted(undone);
        }
        byte[] inSnapshot = [.. Encoding.UTF8.GetBytes($".snapshots/{name}/"), .. undone];
        return $"bfs snapshot restore {name} {RawPath.Quoted(inSnapshot)}";
    }

    /// <summary>A line for each thing that the restore cannot bring back.</summary>
    public static IEnumerable<string> Notes(RestoreReport? report)
    {
        foreach (RestoreNote note in report?.Notes ?? [])
        {
            yield return $"{PrintableName.OfPath(note.Path)} " + note.Kind switch
            {
                RestoreNoteKind.SeparateCopy => "comes back as a copy, not as a hard link: the file's other names lie "
                    + "outside the restored path or its directory quota",
                RestoreNoteKind.QuotaMissing => "comes back without its directory quota; see \"bfs quota set --help\"",
                RestoreNoteKind.OverQuota => "is over its directory quota now; see \"bfs quota list\"",
                RestoreNoteKind.EarlierGrants => "comes back with the grants of the snapshot's time. Check them with "
                    + "\"bfs encryption list\", and run \"bfs encryption rotate\"",
                _ => "does not come back as it was",
            };
        }
        if (report?.Plan.NoteCount - report?.Notes.Count is > 0 and var more)
        {
            yield return $"the same holds for {more} more";
        }
    }
}
