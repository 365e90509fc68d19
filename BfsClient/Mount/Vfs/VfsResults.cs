using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The reply to a Statfs.</summary>
internal readonly record struct DriveStatistics(uint BlockBytes, uint NameMax, ulong Blocks, ulong BlocksFree,
    ulong BlocksAvailable, ulong Inodes, ulong InodesFree);

/// <summary>An entry of a listing, valid until the directory is read further.</summary>
/// <param name="nextCookie">Where the listing continues after this entry.</param>
/// <param name="settled">False if the attributes may lack local writes or mutations.</param>
internal readonly ref struct DirectoryEntry(ulong nextCookie, FileAttributes attributes, bool settled,
    ReadOnlySpan<byte> name)
{
    public ulong NextCookie { get; } = nextCookie;
    public FileAttributes Attributes { get; } = attributes;
    public bool HasValidAttributes { get; } = settled;
    public ReadOnlySpan<byte> Name { get; } = name;
}

/// <summary>A directory entry.</summary>
internal readonly record struct FoundName(FileHandle Directory, FileHandle Entry, ReadOnlyMemory<byte> Name);
