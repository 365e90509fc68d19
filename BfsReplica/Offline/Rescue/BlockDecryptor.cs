using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsReplica.Offline.Rescue;

/// <summary>Decrypts the content of one file. A block that is not authentic becomes zeros.</summary>
internal sealed class BlockDecryptor(FileCipher cipher, KeyChain keys)
{
    private readonly byte[] _plain = new byte[EncryptedBlocks.PlainBytes];
    private long _failedBlocks;

    /// <summary>How many blocks were not authentic since the last call.</summary>
    public long TakeFailedBlocks()
    {
        long failed = _failedBlocks;
        _failedBlocks = 0;
        return failed;
    }

    /// <returns>Valid until the next call.</returns>
    public ReadOnlySpan<byte> Decrypt(long index, ReadOnlySpan<byte> block)
    {
        if (!cipher.TryDecrypt(keys, (ulong)index, block, _plain))
        {
            Array.Clear(_plain);
            _failedBlocks++;
        }
        return _plain.AsSpan(0, (int)EncryptedBlocks.PlainSize((ulong)block.Length));
    }
}
