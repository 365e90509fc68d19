using BfsCore.FileProtocol;

namespace BfsClient.Vfs;

/// <summary>The directory that is mounted, the drive's root or a snapshot's, and how it numbers the files.</summary>
internal readonly record struct MountRoot(FileHandle Handle)
{
    private const int InodeBits = 31;

    /// <summary>The kernel's node identifiers are packed handles, except that the mounted directory's is 1.</summary>
    public FileHandle HandleOf(ulong node) => node == FileHandle.Root.Packed ? Handle : FileHandle.Unpack(node);

    /// <inheritdoc cref="HandleOf"/>
    public FileHandle NodeOf(FileHandle file) => file == Handle ? FileHandle.Root : file;

    /// <summary>
    /// Beside the live files, those of a snapshot need numbers of their own: diff and cp take equal numbers for the
    /// same file. A snapshot's own mount shows the live numbers, by which backup programs recognize unchanged files.
    /// Numbers have 63 bits, since many programs store them signed.
    /// </summary>
    public ulong InodeNumberOf(FileHandle file) => Handle.IsOfSnapshot() || !file.IsOfSnapshot() ? file.LiveInode()
        // No snapshot has the id 0, and no file the number 0.
        : file == SnapshotWire.Directory ? 1ul << InodeBits
        : ((ulong)file.Generation << InodeBits) | file.LiveInode();

    /// <summary>The file index of Windows, which on the live drive includes the generation.</summary>
    public ulong IndexOf(FileHandle file) => Handle.IsOfSnapshot() ? InodeNumberOf(file) : file.Packed;
}
