using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Crypto;

namespace BfsSim.Mounts;

/// <summary>What a client's cluster directory keeps from one mount to the next.</summary>
/// <param name="key">Opens the encrypted drive; null if there is none.</param>
internal sealed class MountClient(IKeyExchange sessionKeys, KeySigner? key) : IChangeStore
{
    private byte[] _saved = SavedChanges.None.Encode();

    public IKeyExchange SessionKeys => sessionKeys;

    public KeySigner? Key => key;

    public SavedChanges Earlier => SavedChanges.Parse(_saved);

    public void Write(SavedChanges changes) => _saved = changes.Encode();
}
