using System.Buffers;
using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Applies patches to the blocks of encrypted files, and writes the blocks on condition that no other mount has changed
/// them (docs/internals/encryption.md, "Writing"). An attempt is refused only if another mount's write has succeeded.
/// </summary>
/// <param name="leases">Sends the mutations, fenced by the locks on their files.</param>
internal sealed class PatchWriter(CacheUpdater updater, LockLeases leases, BlockReader blocks,
    Action<TimeSpan, Action> after) : IPatchWriter
{
    /// <summary>
    /// After this many refusals another mount probably has the turn on this file, so attempts are spaced out.
    /// </summary>
    private const int ConflictsBeforePause = 4;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(5);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Errno> SendAsync(OpenInode inode, WriteMutation write)
    {
        WriteBundle bundle = write.Bundle;
        KnownBlock? conflict = null;
        for (int conflicts = 0; ; conflicts++)
        {
            if (conflicts >= ConflictsBeforePause)
            {
                await Signal.After(after, s_pause);
            }
            bool isLeased = inode.Cached.TryGetLeased(out FileAttributes before) && write.ConflictFile == default;
            using BlockUpdate update = new()
            {
                KeepsSetId = (bundle.Pieces[0].Flags & WriteQueue.KeepSetIdFlag) != 0,
                ExpectedSize = bundle.Pieces[0].Appends ? GuessSize(inode, isLeased, conflict) : AnySize,
                Conflicts = conflicts,
                CertainAtNanos = isLeased ? before.CtimeNanos : 0,
            };
            byte[] plain = ArrayPool<byte>.Shared.Rent(bundle.Pieces[0].Appends ? MaxPerOperation * PlainBytes
                : PlainBytes);
            Errno status = await (bundle.Pieces[0].Appends ? AppendAsync(bundle.Pieces[0], update, plain, conflict)
                : PatchAsync(bundle, update, plain, conflict));
            ArrayPool<byte>.Shared.Return(plain);
            if (status != Errno.Ok)
            {
                return status;
            }
            StoreInCache(bundle.File, update);
            WriteMutation attempt = new(bundle, blocks: update) { Delivery = write.Delivery };
            status = await leases.MutateAsync(inode, attempt, call: null);
            if (status != Errno.ECHANGED)
            {
                inode.Encrypted!.Known = status == Errno.Ok ? update.LastBlock(attempt.Result.First) : null;
                write.IsDurable = attempt.IsDurable;
                return status;
            }
            // A refusal within a batch does not contain the current block. Guess size 0: if that is wrong, the next
            // refusal has the real size and block.
            conflict = update.Conflict ?? new KnownBlock(SizeBytes: 0, CtimeNanos: 0, Index: 0, Block: null);
        }
    }

    private static ulong GuessSize(OpenInode inode, bool isLeased, KnownBlock? conflict)
    {
        ref readonly FileAttributes last = ref inode.Cached.Last;
        if (isLeased)
        {
            return last.SizeBytes;
        }
        KnownBlock? known = inode.Encrypted!.Known;
        return conflict?.SizeBytes ?? (known?.CtimeNanos > last.CtimeNanos ? known.SizeBytes : last.SizeBytes);
    }

    private static bool Touches(WritePiece piece, ulong index) => piece.Overlaps(index * StoredBytes, StoredBytes);

    /// <summary>
    /// The index of the last piece that replaces the whole block, and so overrides earlier pieces; -1 if there is none.
    /// </summary>
    private static int LastWhole(WriteBundle bundle, ulong index) =>
        bundle.Pieces.FindLastIndex(piece => !piece.IsPatch && Touches(piece, index));

    private static ReadOnlySpan<byte> BlockOf(WritePiece piece, ulong index) =>
        piece.Data.Slice((int)((index * StoredBytes) - piece.Offset), StoredBytes);

    private static List<ulong> IndexesOf(WriteBundle bundle)
    {
        List<ulong> indexes = [];
        foreach (WritePiece piece in bundle.Pieces)
        {
            for (ulong index = piece.Offset / StoredBytes; index * StoredBytes < piece.End; index++)
            {
                if (!indexes.Contains(index))
                {
                    indexes.Add(index);
                }
            }
        }
        indexes.Sort();
        return indexes;
    }

    private async ValueTask<Errno> AppendAsync(WritePiece piece, BlockUpdate update, byte[] plain, KnownBlock? conflict)
    {
        (ulong index, ulong inBlock) = Math.DivRem(update.ExpectedSize, StoredBytes);
        if (inBlock > 0)
        {
            Outcome<int> kept = await DecryptBaseAsync(piece.File, index,
                await blocks.FindToPatchAsync(piece.File, index, conflict), update, plain);
            if (kept.Failed)
            {
                return kept.Error;
            }
        }
        int within = (int)PlainSize(inBlock), length = within + piece.DataBytes;
        piece.Data.CopyTo(plain.AsSpan(within));
        piece.File.Inode.Encrypted!.Encrypt(index, plain.AsSpan(0, length),
            update.Add(index, (int)StoredSize((ulong)length)));
        return Errno.Ok;
    }

    private async ValueTask<Errno> PatchAsync(WriteBundle bundle, BlockUpdate update, byte[] plain,
        KnownBlock? conflict)
    {
        OpenFile file = bundle.File;
        List<ulong> indexes = IndexesOf(bundle);
        // All reads are in flight together.
        List<Task<Outcome<BaseBlock>>?> bases = indexes.ConvertAll(index =>
            LastWhole(bundle, index) < 0 ? blocks.FindToPatchAsync(file, index, conflict).AsTask() : null);
        foreach ((ulong index, Task<Outcome<BaseBlock>>? found) in indexes.Zip(bases))
        {
            int whole = LastWhole(bundle, index);
            if (whole == bundle.Pieces.FindLastIndex(piece => Touches(piece, index)))
            {
                BlockOf(bundle.Pieces[whole], index).CopyTo(update.Add(index, StoredBytes));
                continue;
            }
            Outcome<int> length = found is not null ? await DecryptBaseAsync(file, index, await found, update, plain)
                : await blocks.DecryptAsync(file, index, BlockOf(bundle.Pieces[whole], index).ToArray(),
                    plain.AsMemory(0, PlainBytes), call: null);
            if (length.Failed)
            {
                return length.Error;
            }
            int end = length.Value;
            foreach (WritePiece patch in bundle.Pieces.Skip(whole + 1).Where(piece => Touches(piece, index)))
            {
                int within = (int)(patch.Offset % StoredBytes) - HeaderBytes;
                patch.Data.CopyTo(plain.AsSpan(within));
                end = Math.Max(end, within + patch.DataBytes);
            }
            file.Inode.Encrypted!.Encrypt(index, plain.AsSpan(0, end), update.Add(index, HeaderBytes + end));
        }
        return Errno.Ok;
    }

    /// <summary>Decrypts the block that a patch builds on, and makes its version a condition of the update.</summary>
    /// <returns>The length of its ciphertext. That excludes trailing zeros, which a truncation can remove without
    /// changing the version.</returns>
    private async ValueTask<Outcome<int>> DecryptBaseAsync(OpenFile file, ulong index, Outcome<BaseBlock> found,
        BlockUpdate update, byte[] plain)
    {
        if (found.Failed)
        {
            return found.Error;
        }
        StoredBlock block = found.Value.Block;
        update.Expect(index, block.Version);
        if (!found.Value.IsCertain)
        {
            update.CertainAtNanos = 0;
        }
        Outcome<int> length = await blocks.DecryptAsync(file, index, block.Bytes, plain.AsMemory(0, PlainBytes),
            call: null);
        return length.Failed ? length : Math.Max(0, FileCipher.UsedBytesOf(block.Bytes) - HeaderBytes);
    }

    private void StoreInCache(OpenFile file, BlockUpdate update)
    {
        ReadOnlySpan<byte> data = update.Data;
        foreach ((ulong offset, int bytes) in update.Parts)
        {
            updater.StoreWritten(file.Inode.Cached, offset, data[..bytes], appends: false, file.MaxCachedBytes);
            data = data[bytes..];
        }
    }
}
