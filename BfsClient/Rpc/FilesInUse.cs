using BfsCore.FileProtocol;

namespace BfsClient.Rpc;

/// <summary>
/// The files that are open on this mount, as operations name them which may take a file's last name: it stays until it
/// is released.
/// </summary>
internal static class FilesInUse
{
    /// <summary>"Keep whatever it is", in place of the files.</summary>
    private const ushort Any = 0xFFFF;

    /// <summary>What they take in an operation at most.</summary>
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

    /// <summary>Whether a file is kept if it loses its last name.</summary>
    public static bool Keep(ICollection<ulong> files, FileHandle file) =>
        files.Count > FileLimits.MaxHeldHandles || files.Contains(file.Packed);
}
