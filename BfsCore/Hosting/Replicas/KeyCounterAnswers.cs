namespace BfsCore.Hosting.Replicas;

/// <summary>
/// A replica's side of <see cref="KeyCounterProtocol"/>. A flood of queries costs one signature for each key that a
/// client has announced.
/// </summary>
internal sealed class KeyCounterAnswers(ClusterConfig config, ReplicaId id, IStableStore store, ISigner signer)
{
    private readonly (ulong Counter, byte[] Message)[] _signed = new (ulong, byte[])[config.Clients.Count];

    /// <returns>Null unless the client is behind.</returns>
    public byte[]? Answer(ClientId client, ulong asked)
    {
        int index = config.ClientIndex(client);
        ulong counter = index < 0 ? 0 : store.LoadCounter(client.Value);
        if (counter <= asked)
        {
            return null;
        }
        if (_signed[index].Counter != counter)
        {
            _signed[index] = (counter, KeyCounterProtocol.SignAnswer(signer, id, client, counter));
        }
        return _signed[index].Message;
    }
}
