using BfsCore.Messages;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsDrive.Chunks.Fragments;

/// <summary>Where the fragments of a replica's directory are (docs/internals/chunks.md, "Files").</summary>
internal static class FragmentLayout
{
    public const string DirectoryName = StateFiles.ChunksName;

    /// <summary>The directory in which the founder of a cluster keeps the other replicas' fragments.</summary>
    public const string SeedsName = "seeds";

    private const uint SlotsPerSegment = 16_384;

    /// <summary>The name of a slot's file, and its offset there.</summary>
    public static (string Name, long Offset) PlaceOf(uint slot, int dataFragments) =>
        (FormattableString.Invariant($"fragments.{dataFragments}.{slot / SlotsPerSegment}"),
            (long)(slot % SlotsPerSegment) * ChunkShape.Full(dataFragments).DiskBytes);

    public static string IndexOf(int dataFragments) => FormattableString.Invariant($"index.{dataFragments}");

    /// <summary>
    /// The first block of a slot; null unless it has a valid label of that slot. The caller releases it.
    /// </summary>
    public static ChunkMessage? ReadHead(IStorageFile file, uint slot, int dataFragments, int replicas)
    {
        ChunkMessage head = ChunkMessage.WithHead([], 0);
        if (TryFill(file, PlaceOf(slot, dataFragments).Offset, head.Head) && head.HasValidLabel(replicas)
            && (head.Label.Slot, head.Label.DataFragments) == (slot, dataFragments))
        {
            return head;
        }
        head.Release();
        return null;
    }

    /// <summary>
    /// Reads blocks of a fragment as an unsigned FRAGMENT, and verifies only the label. Null if the slot has another
    /// chunk, or cannot be read. The caller releases the message.
    /// </summary>
    /// <param name="fetch">What is wanted; blocks beyond the fragment are left out.</param>
    public static ChunkMessage? Read(IStorageFile file, in ChunkHeader fetch, int replicas)
    {
        if (ReadHead(file, fetch.Slot, fetch.DataFragments, replicas) is not { } head)
        {
            return null;
        }
        ChunkMessage? answer = head.Header.Digest == fetch.Digest ? ReadBlocks(file, fetch, head) : null;
        head.Release();
        return answer;
    }

    /// <summary>A FETCH of a whole fragment.</summary>
    public static ChunkHeader Whole(in ChunkId chunk) =>
        ChunkHeader.Of(ChunkTag.Fetch, chunk) with { Blocks = (ushort)chunk.Shape.FragmentBlocks };

    private static ChunkMessage? ReadBlocks(IStorageFile file, in ChunkHeader fetch, ChunkMessage head)
    {
        ChunkShape shape = head.Label.Shape;
        int first = Math.Min(fetch.FirstBlock, shape.FragmentBlocks) * ChunkShape.BlockBytes;
        int bytes = Math.Min(fetch.Blocks * ChunkShape.BlockBytes, shape.FragmentBytes - first);
        long start = PlaceOf(fetch.Slot, fetch.DataFragments).Offset + ChunkMessage.HeadBytes;
        ChunkMessage answer = ChunkMessage.WithHead(head.Head, bytes + shape.ListBytes);
        Span<byte> body = answer.Body.Span;
        bool isRead = first + bytes == shape.FragmentBytes ? TryFill(file, start + first, body)
            : TryFill(file, start + first, body[..bytes]) && TryFill(file, start + shape.FragmentBytes, body[bytes..]);
        if (!isRead)
        {
            answer.Release();
            return null;
        }
        answer.ClearMacs();
        answer.Header = fetch with { Tag = ChunkTag.Fragment };
        return answer;
    }

    private static bool TryFill(IStorageFile file, long offset, Span<byte> bytes)
    {
        try
        {
            while (!bytes.IsEmpty && file.ReadSome(offset, bytes) is > 0 and var count)
            {
                offset += count;
                bytes = bytes[count..];
            }
            return bytes.IsEmpty;
        }
        catch (IOException)
        {
            return false;
        }
    }
}
