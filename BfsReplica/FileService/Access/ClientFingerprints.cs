using System.Runtime.InteropServices;
using BfsCore;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Access;

/// <summary>Finds the cluster's present clients among the grants of a keyring. It hashes each key once.</summary>
internal sealed class ClientFingerprints
{
    private readonly Dictionary<UInt128, byte[]> _keys = [];
    private IReadOnlyList<ClientInfo>? _clients;

    /// <param name="clients">The same object until they change.</param>
    public ClientFingerprints Of(IReadOnlyList<ClientInfo> clients)
    {
        if (!ReferenceEquals(clients, _clients))
        {
            _clients = clients;
            _keys.Clear();
            foreach (ClientInfo client in clients.Where(client => client.Exists))
            {
                _keys[MemoryMarshal.Read<UInt128>(Keyring.FingerprintOf(client.PublicKey.Span))] =
                    client.PublicKey.ToArray();
            }
        }
        return this;
    }

    /// <summary>The public keys of the present clients that have a grant, in the order of the grants.</summary>
    public List<byte[]> KeysGrantedBy(scoped KeyringLayout keyring)
    {
        List<byte[]> granted = [];
        for (int grant = 0; grant < keyring.Grants; grant++)
        {
            if (_keys.TryGetValue(MemoryMarshal.Read<UInt128>(keyring.Fingerprint(grant)), out byte[]? key))
            {
                granted.Add(key);
            }
        }
        return granted;
    }
}
