using System.Buffers;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.Vfs;

/// <summary>Reads and writes of encrypted files.</summary>
internal sealed class EncryptedData(ClientCache cache, WriteKeys keys, WriteBuffer writes, ChunkedFileReader reader,
    BlockReader blocks, DataOperations contents)
{
    /// <inheritdoc cref="FileOperations.ReadAsync"/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        if (file.HasLostLocks || destination.IsEmpty)
        {
            return file.HasLostLocks ? Errno.EIO : 0;
        }
        (ulong first, ulong within) = Math.DivRem(offset, PlainBytes);
        int wanted = ((int)within + destination.Length + PlainBytes - 1) / PlainBytes * StoredBytes;
        byte[] stored = ArrayPool<byte>.Shared.Rent(wanted + PlainBytes);
        Outcome<int> read = await ReadStoredAsync(file, first * StoredBytes, stored.AsMemory(0, wanted), call);
        if (!read.Failed)
        {
            read = await DecryptAsync(file, first, stored.AsMemory(0, read.Value), (int)within, destination,
                scratch: stored.AsMemory(wanted, PlainBytes), call);
        }
        ArrayPool<byte>.Shared.Return(stored);
        return read;
    }

    /// <inheritdoc cref="FileOperations.WriteAsync"/>
    public ValueTask<Errno> WriteAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId,
        bool appends, bool mayContinue, CallToken? call) => keys.IsReady(file.Inode.Encrypted!.Tree)
        ? contents.WriteAsync(file, offset, data, keepSetId, appends, mayContinue)
        : PrepareThenWriteAsync(file, offset, data.ToArray(), keepSetId, appends, mayContinue, call);

    /// <inheritdoc cref="FileOperations.WritePagesAsync"/>
    public ValueTask<Errno> WritePagesAsync(OpenFile file, ulong offset, ReadOnlySpan<byte> data, bool keepSetId) =>
        keys.IsReady(file.Inode.Encrypted!.Tree)
            ? contents.WriteAsync(file, offset, data, keepSetId, appends: false, mayContinue: false)
            : PrepareThenWritePagesAsync(file, offset, data.ToArray(), keepSetId);

    /// <summary>
    /// Writes pages that were dirtied through a mapping. A refusal would lose that data, so if no new key can be had,
    /// the newest known key is used.
    /// </summary>
    private async ValueTask<Errno> PrepareThenWritePagesAsync(OpenFile file, ulong offset, byte[] data, bool keepSetId)
    {
        _ = await keys.PrepareAsync(file.Opener, file.Inode.Encrypted!.Tree, file.Handle, call: null);
        return await contents.WriteAsync(file, offset, data, keepSetId, appends: false, mayContinue: false);
    }

    /// <summary>
    /// Checks the write key first, because a file that stays open must not be written under a revoked key.
    /// </summary>
    private async ValueTask<Errno> PrepareThenWriteAsync(OpenFile file, ulong offset, byte[] data, bool keepSetId,
        bool appends, bool mayContinue, CallToken? call)
    {
        Errno status = await keys.PrepareAsync(file.Opener, file.Inode.Encrypted!.Tree, file.Handle, call);
        if (call is { Interrupted: true })
        {
            // A killed writer has had its reply, and its file may be unlocked and closed by now.
            return Errno.EINTR;
        }
        return status != Errno.Ok ? status
            : await contents.WriteAsync(file, offset, data, keepSetId, appends, mayContinue);
    }

    /// <summary>
    /// Reads ciphertext after a flush, because the cached blocks lack queued writes, and include writes that the
    /// replicas may still refuse.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome<int>> ReadStoredAsync(OpenFile file, ulong offset, Memory<byte> stored,
        CallToken? call)
    {
        bool wasClean = file.Inode.Writes.IsEmpty;
        await writes.FlushAsync(file.Inode);
        bool acceptsTtl = wasClean && (file.Mode & OpenMode.WithContent) != 0;
        return file.Inode.Writes.IsEmpty
            && cache.TryRead(file.Opener, file.Inode.Cached, offset, stored.Span, acceptsTtl, out int count)
            ? count : await reader.ReadAsync(file, offset, stored, readsAhead: wasClean, call);
    }

    /// <param name="skipped">How many plaintext bytes of the first block precede the requested range.</param>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> DecryptAsync(OpenFile file, ulong index, ReadOnlyMemory<byte> stored,
        int skipped, Memory<byte> destination, Memory<byte> scratch, CallToken? call)
    {
        int total = 0;
        for (; !stored.IsEmpty; index++, skipped = 0)
        {
            ReadOnlyMemory<byte> block = stored[..Math.Min(stored.Length, StoredBytes)];
            stored = stored[block.Length..];
            bool isWhole = skipped == 0 && destination.Length - total >= PlainBytes;
            Memory<byte> plain = isWhole ? destination.Slice(total, PlainBytes) : scratch;
            Outcome<int> length = file.Inode.Encrypted!.TryDecrypt(index, block.Span, plain.Span)
                ? Math.Max(0, block.Length - HeaderBytes) : await ReadAgainAsync(file, index, plain, call);
            if (length.Failed)
            {
                return length;
            }
            int count = Math.Clamp(length.Value - skipped, 0, destination.Length - total);
            if (!isWhole)
            {
                plain.Slice(skipped, count).CopyTo(destination[total..]);
            }
            total += count;
            if (length.Value < PlainBytes)
            {
                break;
            }
        }
        return total;
    }

    /// <summary>
    /// Reads a block again that failed to decrypt. It may have been read in two parts around a write, or be under a key
    /// that is not known yet.
    /// </summary>
    private async ValueTask<Outcome<int>> ReadAgainAsync(OpenFile file, ulong index, Memory<byte> plain,
        CallToken? call)
    {
        Outcome<StoredBlock> block = await reader.FetchBlockAsync(file, index, call);
        return block.Failed ? block.Error : await blocks.DecryptAsync(file, index, block.Value.Bytes, plain, call);
    }
}
