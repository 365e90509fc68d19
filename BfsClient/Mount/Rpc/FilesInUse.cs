using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// The files that an operation must not free if it removes their last name. Such a file becomes an orphan, and stays
/// until it is released.
/// </summary>
/// <param name="Open">A live view of this mount's open files.</param>
/// <param name="Expected">The file that the name is believed to lead to, or zero. The replicas free no other regular
/// file, so other files may be opened while the operation is in flight.</param>
internal readonly record struct FilesInUse(ICollection<ulong> Open, FileHandle Expected)
{
    /// <summary>In place of the list: retain any file.</summary>
    private const ushort Any = 0xFFFF;

    public const int MaxBytes = sizeof(ushort) + ((FileLimits.MaxHeldHandles + 1) * FileHandle.SizeBytes);

    public void Write(ref WireWriter writer)
    {
        if (Open.Count > FileLimits.MaxHeldHandles)
        {
            writer.U16(Any);
            return;
        }
        writer.U16((ushort)Open.Count);
        foreach (ulong file in Open)
        {
            writer.Handle(FileHandle.Unpack(file));
        }
        writer.Handle(Expected);
    }

    public bool MayFree(FileHandle file) => Expected == file;

    /// <summary>
    /// Whether a file for which <see cref="MayFree"/> is true becomes an orphan if it loses its last name.
    /// </summary>
    public bool Retains(FileHandle file) => Open.Count > FileLimits.MaxHeldHandles || Open.Contains(file.Packed);
}
