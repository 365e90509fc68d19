using BfsCore;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Sessions;

/// <summary>What background work asks of a thousand clients after every batch, computed when they change.</summary>
internal sealed class ClientCensus
{
    private IReadOnlyList<ClientInfo>? _clients;
    private ClientSet _revoked;

    public ref readonly ClientSet Revoked => ref _revoked;

    /// <summary>Whether some client's handles are checked against the parents of files.</summary>
    public bool NeedsParents { get; private set; }

    /// <param name="clients">The same object until they change; null for none.</param>
    public ClientCensus Of(IReadOnlyList<ClientInfo>? clients)
    {
        if (!ReferenceEquals(clients, _clients))
        {
            (_clients, _revoked, NeedsParents) = (clients, default, false);
            for (int i = 0; i < clients?.Count; i++)
            {
                if (clients[i].IsRevoked)
                {
                    _revoked.Add(i);
                }
                NeedsParents |= !clients[i].IsRevoked && (clients[i].IsLimited || clients[i].IsConfined);
            }
        }
        return this;
    }
}
