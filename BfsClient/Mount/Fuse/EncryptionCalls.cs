using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The ioctl(2) commands of <c>bfs encryption</c>, numbered after the <see cref="RewriteCalls"/>. Each takes a length
/// u16 and its arguments, and returns the length of its result.
/// </summary>
internal static class EncryptionCalls
{
    public const int BufferBytes = 4096;

    /// <summary>
    /// Returns <see cref="EncryptionState"/> u8, a root's identity and the client's public key as names, and a root's
    /// keyring.
    /// </summary>
    public const uint Describe = First;

    /// <summary>Takes the public key of the recovery key.</summary>
    public const uint Enable = First + 1;

    /// <summary>Takes a client's public key.</summary>
    public const uint Grant = First + 2;

    /// <summary>
    /// Takes the keyring's serial number u32, a new recovery key's public key as a name that may be empty, and the
    /// fingerprints that lose their grants.
    /// </summary>
    public const uint Rotate = First + 3;

    /// <summary>Takes the recovery key, and returns the <see cref="Errno"/> i32 of the client's grant.</summary>
    public const uint Unlock = First + 4;

    /// <summary>Takes a name in the directory, and returns the stored one.</summary>
    public const uint FindStoredName = First + 5;

    /// <summary>Starts a new key in each of the client's directories in which a former client has a grant.</summary>
    public const uint Renew = First + 6;

    private const uint First = 0xc000_4207 | (BufferBytes << 16);

    public static bool Includes(uint command) => command is >= Describe and <= Renew;
}

[Flags]
internal enum EncryptionState : byte
{
    Plain = 0,
    Encrypted = 1,
    Root = 2,
    Unlocked = 4,

    /// <summary>It has taken the place of an encrypted directory that this machine knows.</summary>
    Impostor = 8,
}
