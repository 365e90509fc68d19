using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Queues a write to an encrypted file: whole blocks as ciphertext, and the rest as patches of plaintext at the offsets
/// that their ciphertext will have (docs/internals/encryption.md, "Writing").
/// </summary>
internal sealed class BlockSplitter(Stack<WritePiece> pool)
{
    private byte[]? _encrypted;

    /// <inheritdoc cref="WriteQueue.Add" path="/returns"/>
    public int Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayContinue)
    {
        flags |= WriteFlag;
        int grown = 0;
        while (data.Length > 0)
        {
            (ulong index, ulong within) = Math.DivRem(offset, PlainBytes);
            int count;
            if ((flags & WriteQueue.AppendFlag) != 0)
            {
                count = Math.Min(data.Length, MaxAppendBytes);
                grown += file.Inode.Writes.Add(file, offset, (byte)(flags | WriteQueue.PatchFlag), data[..count],
                    mayWait: false, mayContinue, pool);
            }
            else if (within == 0 && data.Length >= PlainBytes)
            {
                int inFrame = (int)((WritePiece.FrameEnd(index * StoredBytes) / StoredBytes) - index);
                count = Math.Min(data.Length / PlainBytes, inFrame) * PlainBytes;
                grown += AddBlocks(file, index, flags, data[..count]);
            }
            else
            {
                count = Math.Min(data.Length, PlainBytes - (int)within);
                grown += AddPatch(file, offset, flags, data[..count]);
            }
            data = data[count..];
            offset += (ulong)count;
        }
        return grown;
    }

    private int AddBlocks(OpenFile file, ulong index, byte flags, ReadOnlySpan<byte> plain)
    {
        _encrypted ??= new byte[MaxPerOperation * StoredBytes];
        int length = file.Inode.Encrypted!.Encrypt(index, plain, _encrypted);
        return file.Inode.Writes.Add(file, index * StoredBytes, flags, _encrypted.AsSpan(0, length), mayWait: false,
            mayContinue: false, pool);
    }

    private int AddPatch(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> plain)
    {
        WriteQueue queue = file.Inode.Writes;
        int grown = queue.HoldPatch(file, StoredOffset(offset), (byte)(flags | WriteQueue.PatchFlag), plain, pool);
        if (queue.TakeCompletePatch() is { } complete)
        {
            grown += AddBlocks(file, offset / PlainBytes, flags, complete.Data) - complete.DataBytes;
            complete.Recycle();
            pool.Push(complete);
        }
        return grown;
    }
}
