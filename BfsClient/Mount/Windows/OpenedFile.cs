using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>The handle of one CreateFile: a file, a directory, or only its attributes.</summary>
internal sealed class OpenedFile
{
    public required Route Parent { get; set; }

    public required Place Place { get; set; }

    /// <summary>For reading and writing; null if that access was not requested.</summary>
    public OpenFile? Data { get; init; }

    /// <summary>See <see cref="CreateOptions.WriteThrough"/>.</summary>
    public bool WritesThrough { get; set; }

    /// <summary>See <see cref="PinnedWriteTimes"/>.</summary>
    public bool KeepsWriteTime { get; set; }

    /// <summary>
    /// The program has closed its handle. Windows may still read and write pages until the file is closed.
    /// </summary>
    public bool IsCleanedUp { get; set; }

    public FileHandle File => Place.Target.Handle;

    public bool IsRoot => Place.Name.Length == 0;

    public bool IsDirectory => (Place.Target.Mode & ModeBits.TypeMask) == ModeBits.Directory;

    /// <summary>
    /// Its path leads through a symbolic link to a directory. Nothing is deleted through such a path, because programs
    /// that delete a tree take the link for a subdirectory, and would empty its target.
    /// </summary>
    public bool IsThroughLink => Parent.Links > 0;
}

/// <summary>A file's attributes as Windows shows them.</summary>
internal readonly record struct FileDetails(System.IO.FileAttributes Attributes, DateTime Created, DateTime Accessed,
    DateTime Written, long Length, int Links, ulong Index)
{
    public const uint AnyWrite = 0x92;
    public const uint OwnerWrite = 0x80;
    public const uint AnyPermission = 0x1FF;

    /// <param name="isLink">
    /// It was reached through a link. Programs that delete trees need to know that of a directory.
    /// </param>
    public static FileDetails Of(in FileAttributes file, bool isLink, ulong index)
    {
        uint type = file.Mode & ModeBits.TypeMask;
        System.IO.FileAttributes attributes = type switch
        {
            ModeBits.Directory when isLink =>
                System.IO.FileAttributes.Directory | System.IO.FileAttributes.ReparsePoint,
            ModeBits.Directory => System.IO.FileAttributes.Directory,
            ModeBits.Regular => IsReadOnly(file) ? System.IO.FileAttributes.ReadOnly : System.IO.FileAttributes.Normal,
            // Devices, pipes, sockets, and dangling links have no content here.
            _ => System.IO.FileAttributes.System,
        };
        long length = type == ModeBits.Regular ? (long)file.SizeBytes : 0;
        return new FileDetails(attributes, FileTime.FromNanos(file.BtimeNanos), FileTime.FromNanos(file.AtimeNanos),
            FileTime.FromNanos(file.MtimeNanos), length, (int)Math.Min(file.Nlink, int.MaxValue), index);
    }

    /// <summary>
    /// Whether it is a regular file that nobody may write. On directories, Windows' read-only attribute has another
    /// meaning, and is not used here.
    /// </summary>
    public static bool IsReadOnly(in FileAttributes file) =>
        (file.Mode & ModeBits.TypeMask) == ModeBits.Regular && (file.Mode & AnyWrite) == 0;
}
