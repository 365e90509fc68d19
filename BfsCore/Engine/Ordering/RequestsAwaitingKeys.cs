using BfsCore.Engine.Core;
using BfsCore.Engine.Requests;
using BfsCore.Messages;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Requests in batches that other replicas could authenticate and this one cannot. Either the client wrote wrong MACs,
/// or the batch overtook the client's NEW-KEY (§4.3.1). The client is suspected only if no keys arrive that fit.
/// </summary>
internal sealed class RequestsAwaitingKeys(ReplicaCore core, RequestAuthenticator authenticator)
{
    private const long TimeoutMicros = 50_000;

    /// <summary>At most one request of each client, in order of deadline.</summary>
    private readonly List<(int Client, byte[] Request, long DeadlineMicros)> _requests = [];

    public long DeadlineMicros => _requests.Count > 0 ? _requests[0].DeadlineMicros : long.MaxValue;

    public void AddFrom(LogEntry entry)
    {
        for (int i = 0; i < entry.ItemCount && !core.Format.Signed; i++)
        {
            ref BatchItem item = ref entry.Items[i];
            int client = item.ClientIndex;
            // Without keys for its session, a request says nothing about its client.
            if (item.Authentic || !item.Present || core.IsReplica(client)
                || !entry.TryGetRequest(item, core.Format, out Request request)
                || request.Session != core.Keys.ClientSession(client))
            {
                continue;
            }
            if (authenticator.PenaltyOf(client).Suspected)
            {
                authenticator.Suspect(client, request);
            }
            else if (!Has(client))
            {
                _requests.Add((client, request.Message.ToArray(), core.NowMicros + TimeoutMicros));
            }
        }
    }

    public void OnNewKeys(int client) => _requests.RemoveAll(r => r.Client == client
        && Request.TryParse(r.Request, core.Format, out Request request) && authenticator.HasRightMac(request, client));

    public void Tick()
    {
        while (core.NowMicros >= DeadlineMicros)
        {
            (int client, byte[] message, _) = _requests[0];
            _requests.RemoveAt(0);
            authenticator.Suspect(client, Request.Parse(message, core.Format));
        }
    }

    private bool Has(int client) => _requests.Exists(r => r.Client == client);
}
