using BfsCore;
using BfsCore.Client;
using BfsCore.Model;

namespace BfsBench.Protocols;

/// <summary>The product's client, behind the interface of the other protocols' clients.</summary>
internal sealed class ProductClient : IClient, IClientHandler
{
    private readonly BftClient _client;
    private Action<byte[]>? _done;

    public ProductClient(NodeContext context) => _client = new BftClient(new ClientId(context.Self), context.Config,
        context.Network, context.Entropy, context.Keys, this);

    public long NextDeadlineMicros => _client.NextDeadlineMicros;

    public bool ExpectsMessages => _client.ExpectsMessages;

    public void Start(Instant now) => _client.Start(now);

    public void Step(ReadOnlySpan<byte> message, SourceAddress source) => _client.Step(message, source);

    public void Tick(Instant now) => _client.Tick(now);

    public void Invoke(byte[] operation, bool readOnly, Action<byte[]> done)
    {
        _done = done;
        bool invoked = _client.TryInvoke(operation, readOnly, tag: 0);
        BfsAssert.That(invoked);
    }

    public void Completed(long tag, ReadOnlySpan<byte> result) => _done!(result.ToArray());
}
