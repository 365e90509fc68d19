using BfsClient.Mount.Cache;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>A block of an encrypted file, as the replicas store it.</summary>
/// <param name="Bytes">Short or empty where the file ends.</param>
/// <param name="Version">What a WriteBlocks must name to replace it.</param>
internal readonly record struct StoredBlock(byte[] Bytes, UInt128 Version)
{
    public static StoredBlock InPages(byte[] bytes) => new(bytes, EncryptedBlocks.VersionOf(bytes));
}

/// <summary>A file's size and one of its blocks, at a change time.</summary>
/// <param name="Block">Null if it is in a chunk.</param>
internal sealed record KnownBlock(ulong SizeBytes, long CtimeNanos, ulong Index, StoredBlock? Block);

/// <summary>The keys of an open encrypted file.</summary>
/// <param name="keys">The keys at its first open. The file keeps them if this client's grant is revoked.</param>
internal sealed class EncryptedFile(FileHandle handle, ulong salt, EncryptedTree tree, KeyChain keys, IEntropy entropy)
    : IDisposable
{
    private readonly FileCipher _cipher = new(salt);

    public EncryptedTree Tree => tree;

    public KeyChain Keys => keys = tree.KeysFor(handle) ?? keys;

    /// <summary>The last block that a WriteBlocks has written or conflicted with. The next append needs it.</summary>
    public KnownBlock? Known { get; set; }

    /// <inheritdoc cref="FileCipher.Encrypt"/>
    public int Encrypt(ulong firstIndex, ReadOnlySpan<byte> plain, Span<byte> stored) =>
        _cipher.Encrypt(tree.WriteKey ?? Keys.Newest, firstIndex, plain, stored, entropy);

    /// <inheritdoc cref="FileCipher.TryDecrypt"/>
    public bool TryDecrypt(ulong index, ReadOnlySpan<byte> block, Span<byte> plain) =>
        _cipher.TryDecrypt(Keys, index, block, plain);

    public void Dispose() => _cipher.Dispose();
}
