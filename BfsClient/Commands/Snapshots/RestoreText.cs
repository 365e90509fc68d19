using BfsCore.FileProtocol;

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
    public static string Undo(SnapshotList list, byte[] path)
    {
        ReadOnlySpan<byte> undone = path.AsSpan(0, list.Report?.Plan.UndoPathBytes ?? path.Length);
        return $"bfs snapshot restore {SnapshotText.NameOf(list, list.Restore.Undo)}"
            + (undone.IsEmpty ? "" : $" {RawPath.Quoted(undone)}");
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
                _ => "does not come back as it was",
            };
        }
        if (report?.Plan.NoteCount - report?.Notes.Count is > 0 and var more)
        {
            yield return $"the same holds for {more} more";
        }
    }
}
