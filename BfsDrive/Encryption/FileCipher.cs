using System.Buffers;
using System.Buffers.Binary;
using System.Buffers.Text;
using System.Security.Cryptography;
using BfsCore;
using BfsDrive.Protocol;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsDrive.Encryption;

/// <summary>
/// Encrypts and decrypts the blocks of one file, its link target and its extended attributes
/// (docs/internals/encryption.md, "Blocks"). For one thread.
/// </summary>
internal sealed class FileCipher(ulong salt) : IDisposable
{
    private const int KeyAt = 2, SelectorAt = 3, NonceAt = 4, NonceBytes = 12, TagAt = 16, TagBytes = 16;
    private const ulong LinkIndex = ulong.MaxValue, AttributeIndex = ulong.MaxValue - 1;

    /// <summary>A writer draws another selector after so many blocks, however long the file stays open.</summary>
    private const int BlocksPerSelector = 1 << 20;

    private const int MaxCiphers = 32;

    private readonly List<(DirectoryKey Key, byte Selector, AesGcm Cipher)> _ciphers = [];
    private byte _selector;
    private int _blocksLeft;

    /// <summary>The number of the key that a stored block names; 0 for a hole.</summary>
    public static int KeyOf(ReadOnlySpan<byte> block) => block.Length > KeyAt ? block[KeyAt] : 0;

    /// <summary>The length of a stored block without the zeros that follow its ciphertext.</summary>
    public static int UsedBytesOf(ReadOnlySpan<byte> block) =>
        KeyOf(block) == 0 ? 0 : HeaderBytes + BinaryPrimitives.ReadUInt16LittleEndian(block);

    /// <summary>Encrypts consecutive blocks, of which only the last may be short.</summary>
    /// <param name="plain">At most <see cref="MaxPerOperation"/> blocks.</param>
    /// <returns>The stored length.</returns>
    public int Encrypt(DirectoryKey key, ulong firstIndex, ReadOnlySpan<byte> plain, Span<byte> stored,
        IEntropy entropy)
    {
        int count = (plain.Length + PlainBytes - 1) / PlainBytes;
        Span<byte> random = stackalloc byte[1 + (count * NonceBytes)];
        entropy.Fill(random);
        AesGcm cipher = CipherToWrite(key, count, random[0]);
        for (int i = 0; i < count; i++)
        {
            ReadOnlySpan<byte> part = plain[(i * PlainBytes)..];
            EncryptOne(cipher, key, firstIndex + (ulong)i, random.Slice(1 + (i * NonceBytes), NonceBytes),
                part[..Math.Min(part.Length, PlainBytes)], stored[(i * StoredBytes)..]);
        }
        return plain.Length + (count * HeaderBytes);
    }

    /// <summary>Decrypts one block. Any bytes are allowed.</summary>
    /// <param name="plain">Gets as many bytes as the block has beyond its header.</param>
    public bool TryDecrypt(KeyChain keys, ulong index, ReadOnlySpan<byte> block, Span<byte> plain)
    {
        plain = plain[..Math.Max(0, block.Length - HeaderBytes)];
        int length = plain.IsEmpty ? 0 : BinaryPrimitives.ReadUInt16LittleEndian(block);
        if (length == 0)
        {
            plain.Clear();
            return !block.ContainsAnyExcept((byte)0);
        }
        if (length > plain.Length || block[(HeaderBytes + length)..].ContainsAnyExcept((byte)0)
            || keys.Find(KeyOf(block)) is not { } key)
        {
            return false;
        }
        Span<byte> associated = stackalloc byte[sizeof(ulong) + NonceAt];
        WriteAssociated(index, block, associated);
        try
        {
            CipherOf(key, block[SelectorAt]).Decrypt(block.Slice(NonceAt, NonceBytes), block.Slice(HeaderBytes, length),
                block.Slice(TagAt, TagBytes), plain[..length], associated);
        }
        catch (CryptographicException)
        {
            return false;
        }
        plain[length..].Clear();
        return true;
    }

    public byte[] EncryptLink(DirectoryKey key, ReadOnlySpan<byte> target, IEntropy entropy) =>
        Base64Url.EncodeToUtf8(EncryptValue(key, LinkIndex, target, entropy));

    /// <returns>Null unless it is authentic, and a valid target.</returns>
    public byte[]? DecryptLink(KeyChain keys, ReadOnlySpan<byte> stored)
    {
        byte[] block = new byte[Base64Url.GetMaxDecodedLength(stored.Length)];
        byte[]? target = Base64Url.DecodeFromUtf8(stored, block, out _, out int length) == OperationStatus.Done
            ? DecryptValue(keys, LinkIndex, block.AsSpan(0, length)) : null;
        return target is { Length: <= FileLimits.MaxSymlinkBytes } && !target.AsSpan().Contains((byte)0) ? target
            : null;
    }

    /// <param name="name">At most 255 bytes.</param>
    public byte[] EncryptAttribute(DirectoryKey key, ReadOnlySpan<byte> name, ReadOnlySpan<byte> value,
        IEntropy entropy) => EncryptValue(key, AttributeIndex, [(byte)name.Length, .. name, .. value], entropy);

    /// <returns>Null unless it is authentic, and belongs under this stored name.</returns>
    public (byte[] Name, byte[] Value)? DecryptAttribute(KeyChain keys, ReadOnlySpan<byte> storedName,
        ReadOnlySpan<byte> storedValue)
    {
        if (DecryptValue(keys, AttributeIndex, storedValue) is not { } plain || plain[0] >= plain.Length)
        {
            return null;
        }
        byte[] name = plain[1..(1 + plain[0])];
        bool isValid = name.AsSpan().StartsWith(StoredName.AttributePrefix) && !name.AsSpan().Contains((byte)0)
            && storedName.SequenceEqual(keys[KeyOf(storedValue)].AttributeName(salt, name));
        return isValid ? (name, plain[(1 + name.Length)..]) : null;
    }

    /// <summary>Frees the cached ciphers; it can still be used.</summary>
    public void Dispose()
    {
        _ciphers.ForEach(entry => entry.Cipher.Dispose());
        _ciphers.Clear();
    }

    private static void WriteAssociated(ulong index, ReadOnlySpan<byte> block, Span<byte> associated)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(associated, index);
        block[..NonceAt].CopyTo(associated[sizeof(ulong)..]);
    }

    private byte[] EncryptValue(DirectoryKey key, ulong index, ReadOnlySpan<byte> plain, IEntropy entropy)
    {
        Span<byte> random = stackalloc byte[1 + NonceBytes];
        entropy.Fill(random);
        byte[] block = new byte[HeaderBytes + plain.Length];
        EncryptOne(CipherToWrite(key, blocks: 1, random[0]), key, index, random[1..], plain, block);
        return block;
    }

    /// <summary>Unlike a file, a value has no holes and no zeros at its end.</summary>
    private byte[]? DecryptValue(KeyChain keys, ulong index, ReadOnlySpan<byte> block)
    {
        if (block.Length <= HeaderBytes || BinaryPrimitives.ReadUInt16LittleEndian(block) != block.Length - HeaderBytes)
        {
            return null;
        }
        byte[] plain = new byte[block.Length - HeaderBytes];
        return TryDecrypt(keys, index, block, plain) ? plain : null;
    }

    private void EncryptOne(AesGcm cipher, DirectoryKey key, ulong index, ReadOnlySpan<byte> nonce,
        ReadOnlySpan<byte> plain, Span<byte> block)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(block, (ushort)plain.Length);
        (block[KeyAt], block[SelectorAt]) = ((byte)key.Number, _selector);
        nonce.CopyTo(block[NonceAt..]);
        Span<byte> associated = stackalloc byte[sizeof(ulong) + NonceAt];
        WriteAssociated(index, block, associated);
        cipher.Encrypt(nonce, plain, block.Slice(HeaderBytes, plain.Length), block.Slice(TagAt, TagBytes), associated);
    }

    private AesGcm CipherToWrite(DirectoryKey key, int blocks, byte randomSelector)
    {
        if (_blocksLeft <= 0)
        {
            (_selector, _blocksLeft) = (randomSelector, BlocksPerSelector);
        }
        _blocksLeft -= blocks;
        return CipherOf(key, _selector);
    }

    private AesGcm CipherOf(DirectoryKey key, byte selector)
    {
        foreach ((DirectoryKey knownKey, byte knownSelector, AesGcm known) in _ciphers)
        {
            if (knownKey == key && knownSelector == selector)
            {
                return known;
            }
        }
        if (_ciphers.Count == MaxCiphers)
        {
            _ciphers[0].Cipher.Dispose();
            _ciphers.RemoveAt(0);
        }
        AesGcm cipher = new(key.Derive("content"u8, 32, [.. BitConverter.GetBytes(salt), selector]), TagBytes);
        _ciphers.Add((key, selector, cipher));
        return cipher;
    }
}
