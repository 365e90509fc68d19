using BfsCore.FileProtocol;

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

    /// <summary>Far more than exist at once, so a mount reaches it only after months of browsing new ones.</summary>
    private const int MaxSnapshots = 1 << 18;

    private readonly Dictionary<uint, uint> _tagOfSnapshot = [];
    private readonly HashSet<uint> _usedTags = [];

    /// <summary>
    /// Beside the live files, those of a snapshot need numbers of their own: diff and cp take equal numbers for the
    /// same file. A snapshot's own mount shows the live numbers, by which backup programs recognize unchanged files.
    /// </summary>
    public ulong Of(FileHandle file) => root.IsOfSnapshot() || !file.IsOfSnapshot()
        ? file.LiveInode() : SnapshotBit | Join(TagOf(file.Generation), file);

    /// <summary>The file index of Windows, which on the live drive includes part of the generation.</summary>
    public ulong IndexOf(FileHandle file) => file.IsOfSnapshot() ? Of(file) : Join(file.Generation % Tags, file);

    private static ulong Join(uint tag, FileHandle file) => ((ulong)tag << InodeBits) | file.LiveInode();

    /// <summary>The low bits of the id, so that mounts agree; the next free tag if another snapshot has them.</summary>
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
