using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Storage;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsReplica.ChunkStore;

namespace BfsReplica.Offline;

internal enum FragmentCondition
{
    Intact,

    /// <summary>The replica has not stored it completely, knows that, and fetches it by itself.</summary>
    Missing,

    /// <summary>The replica has synced it, and still believes that it has it.</summary>
    Damaged,
}

/// <summary>
/// The chunk store in a replica's directory, which is read in place, also while the replica runs. Nothing reliable says
/// which replica it is, so a fragment is whichever one has its digest in the label. It is thread-safe.
/// </summary>
internal sealed class SavedFragments : IDisposable
{
    private readonly Dictionary<string, LongFile> _files = [];
    private readonly List<string> _problems = [];

    /// <param name="directory">A replica's directory, or the store in it.</param>
    public SavedFragments(string directory)
    {
        string store = IsStore(directory) ? directory : Path.Combine(directory, FragmentLayout.DirectoryName);
        string[] paths = [];
        if (Directory.Exists(store))
        {
            Try(store, () => paths = Directory.GetFiles(store));
        }
        foreach (string path in paths.Order(StringComparer.Ordinal))
        {
            Try(path, () => _files[Path.GetFileName(path)] = LongFile.OpenReadOnly(path)
                ?? throw new FileNotFoundException("it is missing"));
        }
    }

    /// <summary>Says which files cannot be opened.</summary>
    public IReadOnlyList<string> Problems => _problems;

    /// <summary>Whether a directory is a chunk store, or has one.</summary>
    public static bool AreIn(string directory) =>
        IsStore(directory) || Directory.Exists(Path.Combine(directory, FragmentLayout.DirectoryName));

    /// <summary>The size of the cluster that has coded a chunk: k is f + 1. Copies do not depend on it.</summary>
    public static int ReplicasFor(in ChunkId chunk) => (3 * chunk.DataFragments) - 2;

    /// <summary>Whether an index lists any fragment.</summary>
    public bool ListsAny(string index)
    {
        byte[] entries = new byte[1 << 16];
        for (long at = 0; _files.TryGetValue(index, out LongFile? file) && at < file.Length; at += entries.Length)
        {
            Span<byte> part = entries.AsSpan(0, (int)Math.Min(entries.Length, file.Length - at));
            if (ReplicaFiles.TryRead(file, at, part) && part.ContainsAnyExcept((byte)0))
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>The digests of a chunk's fragments; null unless its label is here, and intact.</summary>
    public Digest[]? ReadLabel(in ChunkId chunk)
    {
        if (ReadHead(chunk) is not { } head)
        {
            return null;
        }
        Digest[]? digests = head.Chunk != chunk ? null
            : [.. Enumerable.Range(0, ReplicasFor(chunk)).Select(fragment => head.DigestOf(fragment))];
        head.Release();
        return digests;
    }

    /// <summary>Reads what follows the label in a chunk's slot, unverified. Unreadable blocks are zeros.</summary>
    /// <returns>False if the slot's file is missing.</returns>
    public bool TryReadBody(in ChunkId chunk, Span<byte> body)
    {
        (LongFile? file, long offset) = PlaceOf(chunk);
        offset += ChunkMessage.HeadBytes;
        if (file is not null && !ReplicaFiles.TryRead(file, offset, body))
        {
            for (int at = 0; at < body.Length; at += ChunkShape.BlockBytes)
            {
                _ = ReplicaFiles.TryRead(file, offset + at, body.Slice(at, ChunkShape.BlockBytes));
            }
        }
        return file is not null;
    }

    /// <param name="slot">It is attached.</param>
    /// <param name="isRunning">The replica may store or drop the fragment meanwhile.</param>
    public FragmentCondition Check(in SlotState slot, bool isRunning)
    {
        // A fragment is listed only once it is complete, so the index is read first.
        bool? isListed = IsListed(slot);
        if (IsIntact(slot.Chunk))
        {
            return FragmentCondition.Intact;
        }
        if (isRunning)
        {
            // Dropping a fragment removes its label too.
            return isListed == true && ReadLabel(slot.Chunk) is not null && !IsIntact(slot.Chunk)
                ? FragmentCondition.Damaged : FragmentCondition.Missing;
        }
        bool wasStored = isListed ?? (ReadLabel(slot.Chunk) is not null);
        return wasStored && !IsMisdescribed(slot) ? FragmentCondition.Damaged : FragmentCondition.Missing;
    }

    public void Dispose()
    {
        foreach (LongFile file in _files.Values)
        {
            file.Dispose();
        }
    }

    private static bool IsStore(string directory) => Path.GetFileName(directory) == FragmentLayout.DirectoryName
        && !File.Exists(Path.Combine(directory, "state.image"));

    private void Try(string path, Action open)
    {
        try
        {
            open();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _problems.Add($"{path} cannot be read: {e.Message}");
        }
    }

    private (LongFile? File, long Offset) PlaceOf(in ChunkId chunk)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments);
        return (_files.GetValueOrDefault(name), offset);
    }

    private ChunkMessage? ReadHead(in ChunkId chunk) => PlaceOf(chunk).File is { } file
        ? FragmentLayout.ReadHead(file, chunk.Slot, chunk.DataFragments, ReplicasFor(chunk)) : null;

    private bool IsIntact(ChunkId chunk)
    {
        if (PlaceOf(chunk).File is not { } file
            || FragmentLayout.Read(file, FragmentLayout.Whole(chunk), ReplicasFor(chunk)) is not { } stored)
        {
            return false;
        }
        bool isIntact = stored.Chunk == chunk && Enumerable.Range(0, ReplicasFor(chunk))
            .Any(fragment => FragmentCoding.IsIntact(stored, fragment, firstBlock: 0, chunk.Shape.FragmentBlocks));
        stored.Release();
        return isIntact;
    }

    /// <summary>
    /// Whether the listed fragment is intact, and its writer has attached another digest with the same start.
    /// </summary>
    private bool IsMisdescribed(in SlotState slot)
    {
        if (ReadHead(slot.Chunk) is not { } head)
        {
            return false;
        }
        ChunkId stored = head.Chunk;
        head.Release();
        return IndexEntry.Of(slot.ReservedNanos, stored) == IndexEntry.Of(slot) && IsIntact(stored);
    }

    /// <returns>Null if there is no index, or it cannot be read.</returns>
    private bool? IsListed(in SlotState slot)
    {
        Span<byte> entry = stackalloc byte[IndexEntry.SizeBytes];
        return _files.TryGetValue(FragmentLayout.IndexOf(slot.Chunk.DataFragments), out LongFile? index)
            && ReplicaFiles.TryRead(index, (long)slot.Chunk.Slot * IndexEntry.SizeBytes, entry)
            ? MemoryMarshal.Read<IndexEntry>(entry) == IndexEntry.Of(slot) : null;
    }
}
