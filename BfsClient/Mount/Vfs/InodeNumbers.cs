using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The inode numbers that programs see. They stay below 2^53, because JavaScript keeps them in doubles, and archivers
/// take equal numbers for hard links. Bits 0 to 30 are the drive's inode, 31 to 51 a tag, and bit 52 marks .snapshots.
/// </summary>
/// <param name="root">The directory that is mounted.</param>
internal sealed class InodeNumbers(FileHandle root)
{
    private const int InodeBits = 31;
    private const uint Tags = 1 << 21;
    private const ulong SnapshotBit = 1ul << 52;

    /// <summary>
    /// Far more snapshots than can exist at once. A mount reaches this only after months of browsing new ones.
    /// </summary>
    private const int MaxSnapshots = 1 << 18;

    private readonly Dictionary<uint, uint> _tagOfSnapshot = [];
    private readonly HashSet<uint> _usedTags = [];

    /// <summary>
    /// On a mount of the live drive, the files of a snapshot get numbers of their own, because diff and cp take equal
    /// numbers for the same file. A mount of one snapshot shows the live numbers, by which backup programs recognize
    /// unchanged files.
    /// </summary>
    public ulong Of(FileHandle file) => root.IsOfSnapshot() || !file.IsOfSnapshot()
        ? file.LiveInode() : SnapshotBit | Join(TagOf(file.Generation), file);

    /// <summary>The file index of Windows, which on the live drive includes part of the generation.</summary>
    public ulong IndexOf(FileHandle file) => file.IsOfSnapshot() ? Of(file) : Join(file.Generation % Tags, file);

    private static ulong Join(uint tag, FileHandle file) => ((ulong)tag << InodeBits) | file.LiveInode();

    /// <summary>
    /// A snapshot's tag: the low bits of its id, so that all mounts agree, or the next free tag if that is taken.
    /// </summary>
    private uint TagOf(uint snapshot)
    {
        if (_tagOfSnapshot.TryGetValue(snapshot, out uint tag))
        {
            return tag;
        }
        if (_tagOfSnapshot.Count == MaxSnapshots)
        {
            _tagOfSnapshot.Clear();
            _usedTags.Clear();
        }
        tag = snapshot % Tags;
        while (!_usedTags.Add(tag))
        {
            tag = (tag + 1) % Tags;
        }
        _tagOfSnapshot.Add(snapshot, tag);
        return tag;
    }
}
