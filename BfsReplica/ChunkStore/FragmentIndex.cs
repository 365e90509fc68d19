using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Storage;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>What the index says of a slot. The default is nothing.</summary>
/// <param name="Bytes">The chunk's length; negated if no fragment can be made.</param>
/// <param name="DigestStart">The first bytes of the chunk's digest.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct IndexEntry(long ReservedNanos, int Bytes, uint DigestStart)
{
    public const int SizeBytes = 16;

    /// <summary>
    /// Marks a slot that occupies disk space, but whose content only its label can tell. It equals no chunk's entry.
    /// </summary>
    public static IndexEntry Unverified => new(ReservedNanos: 0, Bytes: 0, DigestStart: 1);

    public static IndexEntry Of(long reservedNanos, in ChunkId chunk) =>
        new(reservedNanos, chunk.Bytes, MemoryMarshal.Cast<Digest, uint>((ReadOnlySpan<Digest>)[chunk.Digest])[0]);

    public static IndexEntry Of(in SlotState state) => Of(state.ReservedNanos, state.Chunk);

    /// <summary>The entry for the same chunk once it has proved to be coded inconsistently.</summary>
    public IndexEntry AsInconsistent() => this with { Bytes = -Bytes };
}

/// <summary>
/// Lists the fragments that were synced, so that a survey reads only 16 bytes for each. The index is a cache and is
/// never synced, so a fragment's label is always read before the fragment is served or destroyed. Thread-safe; the
/// methods throw <see cref="IOException"/>.
/// </summary>
internal sealed class FragmentIndex(ChunkDirectory directory)
{
    private readonly Lock _lock = new();

    /// <summary>No slot from this one on is listed.</summary>
    public uint EndSlot(int dataFragments) =>
        (uint)((directory.Open(FragmentLayout.IndexOf(dataFragments))?.Length ?? 0) / IndexEntry.SizeBytes);

    /// <summary>What cannot be read counts as not listed.</summary>
    public IndexEntry[] Read(int dataFragments, uint first, int count)
    {
        var entries = new IndexEntry[count];
        try
        {
            lock (_lock)
            {
                directory.Open(FragmentLayout.IndexOf(dataFragments))
                    ?.ReadSome((long)first * IndexEntry.SizeBytes, MemoryMarshal.AsBytes(entries.AsSpan()));
            }
        }
        catch (IOException)
        {
            Array.Clear(entries);
        }
        return entries;
    }

    public void Set(int dataFragments, uint slot, IndexEntry entry)
    {
        IPunchableFile file = directory.OpenOrCreate(FragmentLayout.IndexOf(dataFragments));
        lock (_lock)
        {
            file.Write((long)slot * IndexEntry.SizeBytes, MemoryMarshal.AsBytes<IndexEntry>([entry]));
        }
    }

    /// <summary>Replaces an entry, unless another has taken its place.</summary>
    /// <returns>Whether it has changed.</returns>
    public bool Replace(int dataFragments, uint slot, IndexEntry entry, IndexEntry successor)
    {
        lock (_lock)
        {
            if (entry == successor || Read(dataFragments, slot, 1)[0] != entry)
            {
                return false;
            }
            Set(dataFragments, slot, successor);
            return true;
        }
    }
}
