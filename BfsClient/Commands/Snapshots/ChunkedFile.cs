using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Chunks;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>One side of a comparison, which may have chunks (docs/internals/chunks.md, "Reading").</summary>
internal sealed class ChunkedFile(BatchedReads reads, FileHandle file)
{
    private const int WindowBytes = ChunkWire.WindowBytes, UnitBytes = ChunkWire.UnitBytes;
    private const int MaskAt = ChunkWindow.WireBytes, PagesAt = MaskAt + ChunkWire.MaskBytes;

    private readonly List<ChunkWindow> _windows = [];
    private ulong _mappedStart, _mappedEnd;

    /// <summary>Whether a range of a window, from the start of a unit on, is as its chunk has it.</summary>
    public static bool IsInChunk(ChunkWindow window, int from, int to) => to <= window.Bytes
        && !Enumerable.Range(from / UnitBytes, (to - from + UnitBytes - 1) / UnitBytes).Any(window.IsMasked);

    /// <param name="start">Of a window; no less than in the call before.</param>
    public async Task<ChunkWindow> WindowAtAsync(ulong start)
    {
        if (start >= _mappedEnd)
        {
            Decode(await ReadAsync(new DriveCall(FileOp.MapChunks, (ref writer) =>
            {
                writer.Handle(file);
                writer.U64(start);
                writer.U8(ChunkWire.MaxMapped);
            })));
            (_mappedStart, _mappedEnd) = (start, start + (ChunkWire.MaxMapped * WindowBytes));
        }
        return _windows.ElementAtOrDefault((int)((start - _mappedStart) / WindowBytes));
    }

    /// <summary>Reads a range of a window, from the start of a unit on.</summary>
    /// <returns>Null if its chunk is lost.</returns>
    public async Task<byte[]?> ReadAsync(ulong start, ChunkWindow window, int from, int to)
    {
        if (IsInChunk(window, from, to) && await FetchAsync(window, from, to - from) is { } whole)
        {
            return whole;
        }
        byte[]?[] units = await Task.WhenAll(Enumerable.Range(0, (to - from + UnitBytes - 1) / UnitBytes)
            .Select(i => ReadUnitAsync(start + (ulong)(from + (i * UnitBytes)))));
        List<byte> content = [];
        foreach (byte[]? unit in units)
        {
            if (unit is null)
            {
                return null;
            }
            content.AddRange(unit);
        }
        return [.. content];
    }

    private static ChunkWindow WindowIn(byte[] unit)
    {
        WireReader reader = new(unit);
        return ChunkWindow.Read(ref reader);
    }

    /// <summary>Copies the bytes of a chunk that the mask does not hide over those of the pages.</summary>
    private static void Show(ReadOnlySpan<byte> chunk, ReadOnlySpan<byte> mask, Span<byte> pages)
    {
        for (int at = 0, end; at < chunk.Length; at = end)
        {
            end = MaskBits.RunEnd(mask, at, chunk.Length);
            if (!MaskBits.IsSet(mask, at))
            {
                chunk[at..end].CopyTo(pages[at..]);
            }
        }
    }

    private void Decode(byte[] map)
    {
        _windows.Clear();
        // It begins with the file's size.
        for (WireReader reader = new(map.AsSpan(sizeof(ulong))); reader.Remaining >= ChunkWindow.WireBytes;)
        {
            _windows.Add(ChunkWindow.Read(ref reader));
        }
    }

    /// <summary>A chunk of the live drive may be freed at any time. It is lost only if the file still has it.</summary>
    private async Task<byte[]?> ReadUnitAsync(ulong offset)
    {
        int from = (int)(offset % WindowBytes);
        for (ChunkId missing = default; ;)
        {
            byte[] unit = await ReadAsync(new DriveCall(FileOp.ReadMasked, (ref writer) =>
            {
                writer.Handle(file);
                writer.U64(offset);
            }));
            if (unit.Length < PagesAt)
            {
                return [];
            }
            (ChunkWindow window, byte[] mask, byte[] pages) = (WindowIn(unit), unit[MaskAt..PagesAt], unit[PagesAt..]);
            int shown = Math.Clamp(window.Bytes - from, 0, pages.Length);
            if (MaskBits.AreSet(mask, 0, shown))
            {
                return pages;
            }
            if (window.Chunk == missing)
            {
                return null;
            }
            if (await FetchAsync(window, from, shown) is { } chunk)
            {
                Show(chunk, mask, pages);
                return pages;
            }
            missing = window.Chunk;
        }
    }

    /// <returns>Null if the replicas do not have the chunk.</returns>
    private async Task<byte[]?> FetchAsync(ChunkWindow window, int offset, int count)
    {
        RawReply reply = await reads.ReadAsync(
            new DriveCall(RawFetch.Op, (ref writer) => RawFetch.WriteArguments(ref writer, window, offset, count)));
        if (reply.Status == Errno.EAGAIN)
        {
            throw new CommandException("too few of the replicas that store a large file answer; see \"bfs status\"");
        }
        return reply.Status == Errno.EIO ? null : BodyOf(reply);
    }

    private async Task<byte[]> ReadAsync(DriveCall call) => BodyOf(await reads.ReadAsync(call));

    private byte[] BodyOf(RawReply reply) =>
        reply.Status == Errno.Ok ? reply.Body : throw new UnreadableException(file, reply.Status);
}
