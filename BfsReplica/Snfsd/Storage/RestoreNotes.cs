using BfsCore.FileProtocol;

namespace BfsReplica.Snfsd;

/// <summary>
/// Names what the last restore could not bring back, as far as that fits one block. The block stays until the next
/// restore, or until the last snapshot is deleted.
/// </summary>
internal static class RestoreNotes
{
    public const int MaxPathBytes = 512;

    private const int HeaderBytes = sizeof(byte) + sizeof(ushort);

    public static List<RestoreNote> Read(Volume volume)
    {
        long block = volume.Super.RestoreNotesBlock;
        var reader = new WireReader(block == 0 ? default : volume.SystemBlock(block));
        return RestoreReport.ReadNotes(ref reader);
    }

    /// <summary>May allocate the block; the caller has checked the space.</summary>
    public static void Add(Volume volume, RestoreNoteKind kind, ReadOnlySpan<byte> path)
    {
        ref Superblock super = ref volume.ChangeSuper();
        super.RestorePlan.NoteCount++;
        if (path.Length > MaxPathBytes)
        {
            path = (byte[])[.. "..."u8, .. path[^MaxPathBytes..]];
        }
        int used = Read(volume).Sum(note => HeaderBytes + note.Path.Length);
        if (used + HeaderBytes + path.Length > Volume.BlockBytes)
        {
            return;
        }
        if (super.RestoreNotesBlock == 0)
        {
            super.RestoreNotesBlock = volume.AllocateSystemBlock(Reach.Wide);
        }
        var writer = new WireWriter(volume.ChangeSystemBlock(super.RestoreNotesBlock)[used..]);
        writer.U8((byte)kind);
        writer.Name(path);
    }

    public static void Free(Volume volume)
    {
        if (volume.Super.RestoreNotesBlock is not 0 and var block)
        {
            volume.FreeSystemBlock(block);
            volume.ChangeSuper().RestoreNotesBlock = 0;
        }
    }
}
