using System.Runtime.InteropServices;

namespace BfsDrive.Protocol;

/// <summary>The last argument of RestoreSnapshot. Frozen numbers.</summary>
[Flags]
internal enum RestoreOptions : byte
{
    None = 0,

    /// <summary>The restore ends after its plan.</summary>
    DryRun = 1,

    /// <summary>It begins although it may not fit, or takes an encrypted directory from its path.</summary>
    Force = 2,

    /// <summary>A path that the snapshot lacks is removed, not refused.</summary>
    MayRemovePath = 4,
    All = DryRun | Force | MayRemovePath,
}

/// <summary>What a restore cannot bring back. Frozen numbers.</summary>
internal enum RestoreNoteKind : byte
{
    /// <summary>The name is a copy instead of a hard link.</summary>
    SeparateCopy = 1,

    /// <summary>The directory was under a quota, and is created without one.</summary>
    QuotaMissing = 2,

    /// <summary>The directory's quota is exceeded after the restore.</summary>
    OverQuota = 3,

    /// <summary>The encrypted directory has the snapshot's grants, because its later ones are not known.</summary>
    EarlierGrants = 4,
}

/// <param name="Path">From the drive's root, without a leading slash; a long one loses its beginning.</param>
internal sealed record RestoreNote(RestoreNoteKind Kind, byte[] Path);

/// <summary>What the last restore has found before it changed anything. The superblock stores this layout.</summary>
[StructLayout(LayoutKind.Sequential)]
internal record struct RestorePlan
{
    /// <summary>Names that are moved back, created, changed in place, and removed.</summary>
    public long Moved;
    public long Created;
    public long Changed;
    public long Removed;

    /// <summary>An upper bound; 0 if the plan is not complete.</summary>
    public long NeededBlocks;
    public long FreeBlocks;
    public long NeededInodes;
    public long FreeInodes;

    /// <summary>All notes, including those that were not stored.</summary>
    public long NoteCount;

    /// <summary>The length of the path for an undo, which ends with the first name that did not exist.</summary>
    public int UndoPathBytes;

    /// <summary>The plan was accepted, so the live drive may have changed.</summary>
    public bool HasBegun;
}

/// <summary>The part of a GetSnapshots result that replaces the snapshots if the caller asks for it.</summary>
internal sealed record RestoreReport(RestorePlan Plan, IReadOnlyList<RestoreNote> Notes)
{
    public void Write(ref WireWriter writer)
    {
        foreach (long number in (ReadOnlySpan<long>)[Plan.Moved, Plan.Created, Plan.Changed, Plan.Removed,
            Plan.NeededBlocks, Plan.FreeBlocks, Plan.NeededInodes, Plan.FreeInodes, Plan.NoteCount])
        {
            writer.I64(number);
        }
        writer.I32(Plan.UndoPathBytes);
        writer.U8(Plan.HasBegun ? (byte)1 : (byte)0);
        foreach (RestoreNote note in Notes)
        {
            writer.U8((byte)note.Kind);
            writer.Name(note.Path);
        }
    }

    public static RestoreReport Read(ref WireReader reader)
    {
        var plan = new RestorePlan
        {
            Moved = reader.I64(),
            Created = reader.I64(),
            Changed = reader.I64(),
            Removed = reader.I64(),
            NeededBlocks = reader.I64(),
            FreeBlocks = reader.I64(),
            NeededInodes = reader.I64(),
            FreeInodes = reader.I64(),
            NoteCount = reader.I64(),
            UndoPathBytes = reader.I32(),
            HasBegun = reader.U8() != 0,
        };
        return new RestoreReport(plan, ReadNotes(ref reader));
    }

    /// <summary>Reads up to the end, or to a zero.</summary>
    public static List<RestoreNote> ReadNotes(ref WireReader reader)
    {
        List<RestoreNote> notes = [];
        while (reader.Ok && reader.Remaining > 0 && reader.U8() is not 0 and var kind)
        {
            notes.Add(new RestoreNote((RestoreNoteKind)kind, reader.Name().ToArray()));
        }
        return notes;
    }
}
