namespace BfsClient.Mount.Windows;

/// <summary>The CreateOptions of NtCreateFile that matter to the drive, with Windows' values.</summary>
[Flags]
internal enum CreateOptions : uint
{
    None = 0,

    /// <summary>Opens or creates a directory only.</summary>
    Directory = 1,

    /// <summary>Writes and renames return when they are on the disks, as with O_SYNC.</summary>
    WriteThrough = 2,

    /// <summary>Anything but a directory: DeleteFile, and CreateFile without backup semantics.</summary>
    NonDirectory = 0x40,
    DeleteOnClose = 0x1000,
}
