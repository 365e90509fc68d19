using BfsCore.Net.Calls;

namespace BfsCore.Host;

/// <summary>
/// Counts, for the status, the clients that have lately refreshed their keys. It is the only part of a service that
/// names none. The drive counts its mounts itself.
/// </summary>
internal sealed class ActiveClients(PartContext context) : IServicePart
{
    private const long SilenceMicros = 25_000_000;

    private readonly Dictionary<ClientId, (ulong Counter, long? HeardMicros)> _clients = context.Host.Config.Clients
        .ToDictionary(client => client.Id, client => (context.Store.LoadCounter(client.Id.Value), (long?)null));

    public void OnSecond()
    {
        foreach (ClientInfo client in context.Host.Config.Clients)
        {
            ulong counter = context.Store.LoadCounter(client.Id.Value);
            if (counter != 0 && counter != _clients[client.Id].Counter)
            {
                _clients[client.Id] = (counter, context.Host.NowMicros);
            }
        }
    }

    public void AddFigures(ReplicaFigures figures, Instant now) => figures[Figure.ClientsMounted] =
        _clients.Values.Count(client => now.MonotonicMicros - client.HeardMicros <= SilenceMicros);
}
