using BfsCore.FileProtocol;

namespace BfsClient.Rpc;

/// <summary>
/// The list of this mount's open files in an operation that may remove a file's last name. A listed file becomes an
/// orphan, and stays until it is released.
/// </summary>
internal static class FilesInUse
{
    /// <summary>In place of the list: retain any file.</summary>
    private const ushort Any = 0xFFFF;

    /// <summary>The maximum size of the encoded list.</summary>
    public const int MaxBytes = sizeof(ushort) + (FileLimits.MaxHeldHandles * FileHandle.SizeBytes);

    public static void Write(ref WireWriter writer, ICollection<ulong> files)
    {
        if (files.Count > FileLimits.MaxHeldHandles)
        {
            writer.U16(Any);
            return;
        }
        writer.U16((ushort)files.Count);
        foreach (ulong file in files)
        {
            writer.Handle(FileHandle.Unpack(file));
        }
    }

    /// <summary>Whether a file is retained if it loses its last name.</summary>
    public static bool Retains(ICollection<ulong> files, FileHandle file) =>
        files.Count > FileLimits.MaxHeldHandles || files.Contains(file.Packed);
}
