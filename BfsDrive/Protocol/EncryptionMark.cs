namespace BfsDrive.Protocol;

/// <summary>
/// What an encrypted file, directory or symbolic link records about its keys (docs/internals/encryption.md, "Marks").
/// The default stands for a plain one.
/// </summary>
/// <param name="Keyring">Identifies the encrypted directory that it belongs to.</param>
/// <param name="FirstKey">The key at its creation; of a directory, the lowest that its names may be under.</param>
/// <param name="Key">Of a directory: the key of new names.</param>
/// <param name="IsRoot">It is the directory that has the keyring.</param>
internal readonly record struct EncryptionMark(uint Keyring, ulong Salt, byte FirstKey, byte Key, bool IsRoot = false)
{
    public const int SaltBits = 56;

    /// <summary>The identifier and the salt together.</summary>
    public const int IdentityBytes = sizeof(uint) + (SaltBits / 8);

    /// <summary>The name under which an archive has <see cref="ToArchive"/>.</summary>
    public static ReadOnlySpan<byte> ArchiveName => "system.bfs.mark"u8;

    public bool Exists => Key != 0;

    /// <summary>Other types of files have no content, and need no mark.</summary>
    public static bool AppliesTo(uint mode) =>
        (mode & ModeBits.TypeMask) is ModeBits.Regular or ModeBits.Directory or ModeBits.Symlink;

    /// <summary>The mark of a new file in this directory.</summary>
    public EncryptionMark ForChild(ulong salt) => new(Keyring, salt, Key, Key);

    /// <summary>Whether both are plain, or belong to one encrypted directory.</summary>
    public bool SharesKeysWith(in EncryptionMark other) => Exists == other.Exists && Keyring == other.Keyring;

    /// <summary>Whether the ciphertext of one is valid in the other.</summary>
    public bool IsAlike(in EncryptionMark other) =>
        SharesKeysWith(other) && (Salt, IsRoot) == (other.Salt, other.IsRoot);

    /// <summary>Of a root: what tells it from every other encrypted directory.</summary>
    public byte[] Identity() => ToArchive()[..IdentityBytes];

    public byte[] ToArchive() => [.. BitConverter.GetBytes(Keyring), .. BitConverter.GetBytes(Salt)];
}
