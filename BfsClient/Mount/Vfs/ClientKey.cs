using BfsCore;

namespace BfsClient.Mount.Vfs;

/// <summary>The key pair of a mount's client, to which encrypted directories are granted.</summary>
internal sealed record ClientKey(byte[] PublicKey, ISigner Signer)
{
    /// <summary>Is called before the mount gets a directory's keys.</summary>
    public Action? BeforeUnlock { get; init; }
}
