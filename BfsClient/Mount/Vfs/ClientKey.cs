using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The key pair of a mount's client, to which encrypted directories are granted.</summary>
internal sealed record ClientKey(byte[] PublicKey, ISigner Signer)
{
    /// <summary>Is called before the mount gets a directory's keys.</summary>
    public Action? BeforeUnlock { get; init; }

    /// <param name="root">The mark of the directory that has the keyring.</param>
    /// <returns>Null without a grant, or if the keyring is not authentic.</returns>
    public KeyChain? Unlock(Keyring keyring, in EncryptionMark root)
    {
        BeforeUnlock?.Invoke();
        return keyring.Open(root, PublicKey, Signer);
    }
}
