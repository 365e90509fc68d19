using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>Merges a file's chunks with its pages, as the masks say. What no directory has reads as zeros.</summary>
internal sealed class ChunkContent(Volume volume, FragmentSources sources)
{
    private const int BlockBytes = Volume.BlockBytes;

    private readonly ChunkAssembler _assembler = new(sources);
    private readonly byte[] _window = new byte[ChunkWire.WindowBytes];

    public ChunkCounts Totals { get; private set; }

    /// <summary>The blocks of a part that has a chunk; valid until the next call.</summary>
    public ReadOnlySpan<byte> Read(FilePart part)
    {
        DriveChunk chunk = part.Chunk!;
        Span<byte> content = _window.AsSpan(0, (int)part.Run.Count * BlockBytes);
        content.Clear();
        foreach (BlockRun run in part.Pages!)
        {
            for (int i = 0; i < run.Count; i++)
            {
                volume.Block(run.Block + i).CopyTo(content[((int)(run.Index + i - part.Run.Index) * BlockBytes)..]);
            }
        }
        _assembler.Load(chunk.Id);
        int missing = 0;
        for (int start = 0; start < chunk.Bytes; start += BlockBytes)
        {
            missing += Show(chunk, start, content.Slice(start, Math.Min(BlockBytes, chunk.Bytes - start)));
        }
        Totals = Totals.Add(chunk.Id, missing == 0 ? FragmentCondition.Intact : FragmentCondition.Missing, missing);
        return content;
    }

    /// <summary>Copies the bytes of one block of the chunk that no mask hides.</summary>
    /// <returns>How many of them are unknown.</returns>
    private int Show(DriveChunk chunk, int start, Span<byte> target)
    {
        (int unit, int firstBit) = Math.DivRem(start, ChunkWire.UnitBytes);
        ReadOnlySpan<byte> mask = chunk.Masks[unit] == 0 ? default : volume.Block(chunk.Masks[unit]);
        ReadOnlySpan<byte> block = _assembler.Block(start / BlockBytes);
        int missing = 0;
        for (int from = 0, to; from < target.Length; from = to)
        {
            to = MaskBits.RunEnd(mask, firstBit + from, firstBit + target.Length) - firstBit;
            if (MaskBits.IsSet(mask, firstBit + from))
            {
                continue;
            }
            if (block.IsEmpty)
            {
                target[from..to].Clear();
                missing += to - from;
            }
            else
            {
                block[from..to].CopyTo(target[from..]);
            }
        }
        return missing;
    }
}
