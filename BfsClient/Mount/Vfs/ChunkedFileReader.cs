using System.Buffers;
using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Reading;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Reads file data that is not cached, from pages and from chunks (docs/internals/chunks.md, "Reading"). A file may
/// change between its map and its data, and the read then begins again.
/// </summary>
/// <param name="chunks">Null if the mount cannot read them.</param>
internal sealed class ChunkedFileReader(MountStackOptions options, OrderedRpc rpc, ClientCache cache, FileReader pages,
    ChunkCache? chunks, Func<long> nowMicros, Action<TimeSpan, Action> after)
{
    private const int WindowBytes = ChunkWire.WindowBytes, UnitBytes = ChunkWire.UnitBytes;

    private static readonly TimeSpan s_retryTime = TimeSpan.FromMilliseconds(100);

    /// <summary>The result of reading a part of the range.</summary>
    /// <param name="Failed">The chunk that could not be read, if that was the reason.</param>
    private readonly record struct Part(Outcome<int> Bytes, ChunkId Failed = default, FetchStatus Status = default)
    {
        public bool IsLost => Status is FetchStatus.Missing or FetchStatus.Inconsistent;
    }

    /// <param name="readsAhead">Whether pages may be read ahead. Chunks always may.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination,
        bool readsAhead, CallToken? call)
    {
        if (chunks is null || (file.Chunks is null && (file.Attributes.Flags & AttributeFlags.HasChunks) == 0))
        {
            Outcome<int> read = await (readsAhead ? pages.ReadAsync(file, offset, destination, call)
                : pages.ReadPiecesAsync(file, offset, destination, call));
            if (read.Error != Errno.EREMOTE || chunks is null)
            {
                return read;
            }
        }
        ChunkCursor cursor = file.Chunks ??= new ChunkCursor();
        cursor.NoteRead(offset, destination.Length);
        long startMicros = nowMicros();
        for (ChunkId failed = default; ;)
        {
            Part read = await TryReadAsync(file, cursor, offset, destination, call);
            if (read.Bytes.Error != Errno.EREMOTE)
            {
                return read.Bytes;
            }
            cursor.Map = null;
            if (await PrepareRetryAsync(read, failed, startMicros, call) is not Errno.Ok and var error)
            {
                return error;
            }
            failed = read.IsLost ? read.Failed : failed;
        }
    }

    /// <returns>EREMOTE if the read must begin again.</returns>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Part> TryReadAsync(OpenFile file, ChunkCursor cursor, ulong offset,
        Memory<byte> destination, CallToken? call)
    {
        const int MaxBytes = (ChunkWire.MaxMapped - ChunkCursor.MaxAheadWindows - 1) * WindowBytes;
        int total = 0;
        while (total < destination.Length)
        {
            Memory<byte> next = destination.Slice(total, Math.Min(MaxBytes, destination.Length - total));
            Part read = await TryReadMappedAsync(file, cursor, offset + (ulong)total, next, call);
            total += read.Bytes.Value;
            if (read.Bytes.Failed || read.Bytes.Value < next.Length)
            {
                return read.Bytes.Failed ? read : new Part(total);
            }
        }
        return new Part(total);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Part> TryReadMappedAsync(OpenFile file, ChunkCursor cursor, ulong offset,
        Memory<byte> destination, CallToken? call)
    {
        long first = (long)(offset / WindowBytes);
        long end = (long)((offset + (ulong)destination.Length - 1) / WindowBytes) + 1 + cursor.AheadWindows;
        if (cursor.Map is not { } map || !map.Covers(first, end) || !IsCurrent(map, file.Inode.Cached))
        {
            Outcome<ChunkMap> fetched = await FetchMapAsync(file, first, call);
            if (fetched.Failed)
            {
                return new Part(fetched.Error);
            }
            cursor.Map = map = fetched.Value;
        }
        cursor.Prefetch(map, first, end, chunks!);
        int length = (int)Math.Min((ulong)destination.Length, map.SizeBytes - Math.Min(map.SizeBytes, offset));
        List<(Task<Part> Read, int Wanted)> parts = [];
        for (int at = 0; at < length; at += parts[^1].Wanted)
        {
            parts.Add(StartPart(file, map, offset + (ulong)at, destination[at..length], call));
        }
        return await JoinAsync(parts);
    }

    /// <summary>Waits for all parts; the first short one is the end of the file.</summary>
    private static async ValueTask<Part> JoinAsync(List<(Task<Part> Read, int Wanted)> parts)
    {
        (Part total, bool hasEnded) = (new Part(0), false);
        foreach ((Task<Part> read, int wanted) in parts)
        {
            Part part = await read;
            if (!hasEnded)
            {
                total = part.Bytes.Failed ? part : new Part(total.Bytes.Value + part.Bytes.Value);
                hasEnded = part.Bytes.Failed || part.Bytes.Value < wanted;
            }
        }
        return total;
    }

    /// <summary>
    /// Starts reading the longest prefix of a range that is stored in one way: in pages, in a chunk, or masked.
    /// </summary>
    private (Task<Part> Read, int Wanted) StartPart(OpenFile file, ChunkMap map, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        (ChunkWindow window, int within) = (map[(long)(offset / WindowBytes)], (int)(offset % WindowBytes));
        int unit = within / UnitBytes, count;
        if (within >= window.Bytes)
        {
            count = Math.Min(destination.Length, WindowBytes - within);
            return (ReadPagesAsync(file, offset, destination[..count], call), count);
        }
        if (window.IsMasked(unit))
        {
            count = Math.Min(destination.Length, ((unit + 1) * UnitBytes) - within);
            return (ReadMaskedAsync(file, offset, destination[..count], call), count);
        }
        int unmasked = (int)uint.TrailingZeroCount(window.MaskedUnits >> unit);
        count = Math.Min(destination.Length, Math.Min(window.Bytes, (unit + unmasked) * UnitBytes) - within);
        return (ReadChunkAsync(window.Chunk, within, destination[..count]), count);
    }

    private async Task<Part> ReadPagesAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call) =>
        new(await pages.ReadPiecesAsync(file, offset, destination, call));

    private async Task<Part> ReadChunkAsync(ChunkId chunk, int offset, Memory<byte> destination)
    {
        FetchStatus status = await chunks!.ReadAsync(chunk, offset, destination);
        return status == FetchStatus.Ok ? new Part(destination.Length) : new Part(Errno.EREMOTE, chunk, status);
    }

    /// <summary>Reads within one unit: the masked bytes from the pages, and the others from the chunk.</summary>
    private async Task<Part> ReadMaskedAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call)
    {
        const int MaskAt = ChunkWindow.WireBytes, PagesAt = MaskAt + ChunkWire.MaskBytes;
        int from = (int)(offset % UnitBytes), unitStart = (int)(offset % WindowBytes) - from;
        OpBuffer request = rpc.Rent();
        WireWriter writer = request.Begin(FileOp.ReadMasked, file.Opener, file.Handle);
        writer.U64(offset - (ulong)from);
        byte[] body = ArrayPool<byte>.Shared.Rent(PagesAt + UnitBytes);
        InvokeResult result = await rpc.ReadAsync(request.Written(writer), body, call);
        int to = Math.Clamp(result.BodyBytes - PagesAt, from, from + destination.Length);
        WireReader reader = new(body);
        ChunkWindow window = ChunkWindow.Read(ref reader);
        int shownTo = (int)Math.Clamp((long)window.Bytes - unitStart, from, to);
        var part = new Part(result.Status == Errno.Ok ? to - from : result.Status);
        if (result.Status == Errno.Ok && !MaskBits.AreSet(body.AsSpan(MaskAt, ChunkWire.MaskBytes), from, shownTo)
            && await ReadChunkAsync(window.Chunk, unitStart + from, destination[..(shownTo - from)])
                is { Bytes.Failed: true } failure)
        {
            part = failure;
        }
        if (!part.Bytes.Failed)
        {
            Overlay(body.AsSpan(MaskAt, ChunkWire.MaskBytes), body.AsSpan(PagesAt, to), from, shownTo,
                destination.Span);
        }
        ArrayPool<byte>.Shared.Return(body);
        return part;
    }

    /// <summary>Copies the bytes of a unit's pages that hide the chunk or lie beyond it, from an offset on.</summary>
    private static void Overlay(ReadOnlySpan<byte> mask, ReadOnlySpan<byte> unit, int from, int shownTo,
        Span<byte> destination)
    {
        for (int at = from, end; at < shownTo; at = end)
        {
            end = MaskBits.RunEnd(mask, at, shownTo);
            if (MaskBits.IsSet(mask, at))
            {
                unit[at..end].CopyTo(destination[(at - from)..]);
            }
        }
        unit[shownTo..].CopyTo(destination[(shownTo - from)..]);
    }

    /// <summary>
    /// Whether a chunk map may still be used. If the mount has a lease, the map must be leased, so that reads of chunks
    /// are as current as reads of pages.
    /// </summary>
    private bool IsCurrent(ChunkMap map, CachedInode inode) => cache.Validity.HasLease
        ? inode.MutationsInFlight == 0 && inode.LastMutation <= map.Stamp.Mutation
            && cache.Validity.IsLeased(inode.Handle, map.Stamp)
        : inode.IsUnchangedSince(map.Stamp, map.CtimeNanos);

    /// <summary>Reads one block of an encrypted file atomically, bypassing all caches.</summary>
    public async ValueTask<Outcome<StoredBlock>> FetchBlockAsync(OpenFile file, ulong index, CallToken? call)
    {
        ulong offset = index * EncryptedBlocks.StoredBytes;
        (long window, int within) = ((long)(offset / WindowBytes), (int)(offset % WindowBytes));
        long startMicros = nowMicros();
        for (ChunkId failed = default; ;)
        {
            byte[] block = new byte[EncryptedBlocks.StoredBytes];
            Outcome<int> read = await pages.ReadPiecesAsync(file, offset, block, call);
            if (read.Error != Errno.EREMOTE || chunks is null)
            {
                return read.Failed ? read.Error : StoredBlock.InPages(block[..read.Value]);
            }
            Outcome<ChunkMap> map = await FetchMapAsync(file, window, call);
            if (map.Failed)
            {
                return map.Error;
            }
            (ChunkId chunk, int shown, _) = map.Value[window];
            if (within >= shown)
            {
                continue;
            }
            // Read the chunk's whole block even if the file was truncated since, as a part cannot be decrypted.
            int count = Math.Min(block.Length, chunk.Bytes - within);
            Part part = await ReadChunkAsync(chunk, within, block.AsMemory(0, count));
            if (!part.Bytes.Failed)
            {
                ulong inFile = Math.Min((ulong)block.Length, map.Value.SizeBytes - offset);
                int length = Math.Max((int)inFile, Math.Min(count, FileCipher.UsedBytesOf(block)));
                return new StoredBlock(block[..length], EncryptedBlocks.VersionOf(chunk));
            }
            if (await PrepareRetryAsync(part, failed, startMicros, call) is not Errno.Ok and var error)
            {
                return error;
            }
            failed = part.IsLost ? chunk : failed;
        }
    }

    /// <summary>Decides whether to retry a read after a chunk could not be read.</summary>
    /// <param name="failedBefore">The last chunk that was lost.</param>
    private async ValueTask<Errno> PrepareRetryAsync(Part read, ChunkId failedBefore, long startMicros, CallToken? call)
    {
        if (read.IsLost && read.Failed == failedBefore)
        {
            // The file still has this chunk, so it was not just freed.
            return Errno.EIO;
        }
        if (call is { Interrupted: true })
        {
            return Errno.EINTR;
        }
        if (options.SoftTimeoutMicros > 0 && nowMicros() - startMicros >= options.SoftTimeoutMicros)
        {
            return Errno.EIO;
        }
        if (read.Status == FetchStatus.Unreachable)
        {
            await Signal.After(after, s_retryTime);
        }
        return Errno.Ok;
    }

    public async ValueTask<Outcome<ChunkMap>> FetchMapAsync(OpenFile file, long first, CallToken? call)
    {
        (CacheStamp stamp, long ctimeNanos) = (cache.Stamp(), file.Inode.Cached.Last.CtimeNanos);
        OpBuffer request = rpc.Rent();
        WireWriter writer = request.Begin(FileOp.MapChunks, file.Opener, file.Handle);
        writer.U64((ulong)first * WindowBytes);
        writer.U8(ChunkWire.MaxMapped);
        byte[] body = new byte[sizeof(ulong) + (ChunkWire.MaxMapped * ChunkWindow.WireBytes)];
        InvokeResult result = await rpc.ReadAsync(request.Written(writer), body, call);
        if (result.Status != Errno.Ok)
        {
            return result.Status;
        }
        WireReader reader = new(body.AsSpan(0, result.BodyBytes));
        ulong sizeBytes = reader.U64();
        var windows = new ChunkWindow[reader.Remaining / ChunkWindow.WireBytes];
        for (int i = 0; i < windows.Length; i++)
        {
            windows[i] = ChunkWindow.Read(ref reader);
        }
        return new ChunkMap(stamp.ForReply(result.IsLeased), ctimeNanos, sizeBytes, first, windows);
    }
}
