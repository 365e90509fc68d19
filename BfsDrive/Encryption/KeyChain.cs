using BfsDrive.Protocol;

namespace BfsDrive.Encryption;

/// <summary>The keys of an encrypted directory, from the first to the newest that their holder knows.</summary>
internal sealed class KeyChain(DirectoryKey[] keys)
{
    public int Count => keys.Length;

    public DirectoryKey Newest => keys[^1];

    public DirectoryKey this[int number] => keys[number - 1];

    /// <returns>Null if it has no key with this number.</returns>
    public DirectoryKey? Find(int number) => number > 0 && number <= keys.Length ? keys[number - 1] : null;

    /// <inheritdoc cref="DirectoryKey.DecryptName"/>
    public byte[]? DecryptName(in EncryptionMark directory, ReadOnlySpan<byte> stored) =>
        Find(StoredName.KeyOf(stored))?.DecryptName(directory.Salt, stored);
}
