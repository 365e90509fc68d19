using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Reading;

internal enum FetchStatus
{
    Ok,

    /// <summary>Too many replicas lack their fragments: the chunk was freed, lost, or never stored.</summary>
    Missing,

    /// <summary>The writer has coded or described the chunk inconsistently.</summary>
    Inconsistent,

    /// <summary>Replicas that may have fragments do not answer.</summary>
    Unreachable,
}

/// <summary>Verified blocks of a chunk's fragments. The receiver releases them.</summary>
/// <param name="firstBlock">Where each message's body begins within its fragment.</param>
internal sealed class ChunkData(ChunkShape shape, List<(int Index, ChunkMessage Message)> fragments, int firstBlock)
{
    public ChunkMessage this[int fragment] => fragments.Find(one => one.Index == fragment).Message;

    /// <summary>Copies content of the chunk, which must have been fetched.</summary>
    public void CopyTo(int offset, Span<byte> destination)
    {
        while (!destination.IsEmpty)
        {
            (int fragment, int within) = Math.DivRem(offset, shape.FragmentBytes);
            int count = Math.Min(destination.Length, shape.FragmentBytes - within);
            this[fragment].Body.Span.Slice(within - (firstBlock * ChunkShape.BlockBytes), count).CopyTo(destination);
            offset += count;
            destination = destination[count..];
        }
    }

    public void Release() => fragments.ForEach(one => one.Message.Release());
}
