using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// Names what the last restore could not bring back, as far as that fits one block. The block stays until the next
/// restore, or until the last snapshot is deleted.
/// </summary>
internal static class RestoreNotes
{
    public const int MaxPathBytes = 512;

    /// <summary>Later notes are only counted, because finding a path takes a walk to the top.</summary>
    private const int MaxNamed = 64;

    private const int HeaderBytes = sizeof(byte) + sizeof(ushort);

    public static List<RestoreNote> Read(Volume volume)
    {
        var reader = new WireReader(Annex.Read(volume, AnnexPage.RestoreNotes));
        return RestoreReport.ReadNotes(ref reader);
    }

    /// <returns>Whether the note should also be added.</returns>
    public static bool Count(Volume volume) => ++volume.ChangeSuper().RestorePlan.NoteCount <= MaxNamed;

    /// <summary>May allocate the block; the caller has checked the space.</summary>
    public static void Add(Volume volume, RestoreNoteKind kind, ReadOnlySpan<byte> path)
    {
        if (path.Length > MaxPathBytes)
        {
            path = (byte[])[.. "..."u8, .. path[^MaxPathBytes..]];
        }
        int used = Read(volume).Sum(note => HeaderBytes + note.Path.Length);
        if (used + HeaderBytes + path.Length > Volume.BlockBytes)
        {
            return;
        }
        var writer = new WireWriter(Annex.Change(volume, AnnexPage.RestoreNotes)[used..]);
        writer.U8((byte)kind);
        writer.Name(path);
    }
}
