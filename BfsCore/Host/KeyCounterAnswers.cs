using BfsCore.Net.Calls;

namespace BfsCore.Host;

/// <summary>
/// Answers with a <see cref="SignedCounter"/>. A flood of queries costs one signature for each key that a client has
/// announced.
/// </summary>
internal sealed class KeyCounterAnswers(ClusterConfig config, ReplicaId id, IStableStore store, ISigner signer)
{
    private readonly SignedCounter?[] _signed = new SignedCounter?[config.Clients.Count];

    public void AddTo(CallServer calls) => calls.On(Questions.KeyCounter, (query, _) => Answer(query));

    private SignedCounter? Answer(CounterQuery query)
    {
        int index = config.ClientIndex(query.Client);
        ulong counter = index < 0 ? 0 : store.LoadCounter(query.Client.Value);
        if (counter <= query.Own)
        {
            return SignedCounter.None;
        }
        if (_signed[index]?.Counter != counter)
        {
            _signed[index] = SignedCounter.Sign(signer, id, query.Client, counter);
        }
        return _signed[index];
    }
}
