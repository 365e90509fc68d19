using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.Vfs;

/// <summary>A block that a change is to be based on.</summary>
/// <param name="IsCertain">The block is current for as long as the file's leased attributes stay the same.</param>
internal readonly record struct BaseBlock(StoredBlock Block, bool IsCertain);

/// <summary>Finds and decrypts single blocks of encrypted files, at the least cost.</summary>
internal sealed class BlockReader(ClientCache cache, KeyTable keys, ChunkedFileReader reader)
{
    /// <summary>
    /// Returns a block from memory, a guess, or a read. A wrong guess costs no more than a read, because the replicas'
    /// refusal contains the current block.
    /// </summary>
    /// <param name="conflict">The reply to the last attempt; null for the first.</param>
    public ValueTask<Outcome<BaseBlock>> FindAsync(OpenFile file, ulong index, KnownBlock? conflict, CallToken? call)
    {
        CachedInode inode = file.Inode.Cached;
        bool isLeased = inode.TryGetLeased(out FileAttributes last);
        bool isBeyondEnd = last.Handle == file.Handle && index * StoredBytes >= last.SizeBytes;
        KnownBlock? known = conflict ?? file.Inode.Encrypted!.Known;
        StoredBlock? remembered = known?.Index == index ? known.Block : null;
        if (isLeased && isBeyondEnd)
        {
            return new(new BaseBlock(StoredBlock.InPages([]), IsCertain: true));
        }
        if (isLeased && remembered is { } current && known!.CtimeNanos == last.CtimeNanos)
        {
            return new(new BaseBlock(current, IsCertain: true));
        }
        if (conflict is null && (last.Flags & AttributeFlags.HasChunks) == 0 && ReadCached(file, index) is { } cached)
        {
            return new(new BaseBlock(cached, isLeased));
        }
        if (remembered is { } guess && (!isLeased || conflict is not null))
        {
            return new(new BaseBlock(guess, IsCertain: false));
        }
        return isBeyondEnd && conflict is null ? new(new BaseBlock(StoredBlock.InPages([]), IsCertain: false))
            : FetchAsync(file, index, isLeased, call);
    }

    /// <summary>As <see cref="FindAsync"/>, but in the conflict file if writes go there.</summary>
    public ValueTask<Outcome<BaseBlock>> FindToPatchAsync(OpenFile file, ulong index, KnownBlock? conflict)
    {
        if (file.ConflictFile == default)
        {
            return FindAsync(file, index, conflict, call: null);
        }
        OpenFile copy = new(new OpenInode(cache.Inodes.GetOrAdd(file.ConflictFile)), file.Opener, file.Mode);
        return FetchAsync(copy, index, isLeased: false, call: null);
    }

    /// <param name="plain">Of a block's size; the part beyond the plaintext is cleared.</param>
    /// <returns>The length of the plaintext.</returns>
    public async ValueTask<Outcome<int>> DecryptAsync(OpenFile file, ulong index, ReadOnlyMemory<byte> block,
        Memory<byte> plain, CallToken? call)
    {
        EncryptedFile encrypted = file.Inode.Encrypted!;
        int key = FileCipher.KeyOf(block.Span);
        if (key > encrypted.Keys.Count
            && await keys.RefreshAsync(file.Opener, encrypted.Tree, file.Handle, key, call)
            is not Errno.Ok and var failure)
        {
            return failure;
        }
        if (!encrypted.TryDecrypt(index, block.Span, plain.Span))
        {
            return encrypted.Tree.KeysFor(file.Handle) is null ? Errno.ENOKEY : Errno.EIO;
        }
        int length = Math.Max(0, block.Length - HeaderBytes);
        plain.Span[length..].Clear();
        return length;
    }

    private StoredBlock? ReadCached(OpenFile file, ulong index)
    {
        Span<byte> block = stackalloc byte[StoredBytes];
        return cache.TryRead(file.Opener, file.Inode.Cached, index * StoredBytes, block, acceptsTtl: false,
            out int count)
            ? StoredBlock.InPages(block[..count].ToArray()) : null;
    }

    private async ValueTask<Outcome<BaseBlock>> FetchAsync(OpenFile file, ulong index, bool isLeased, CallToken? call)
    {
        Outcome<StoredBlock> block = await reader.FetchBlockAsync(file, index, call);
        return block.Failed ? block.Error : new BaseBlock(block.Value, isLeased);
    }
}
