namespace BfsClient.Mount.Rpc;

/// <summary>Adapts an invoker of the released interface, in which shared tokens stand for deliveries.</summary>
internal sealed class ReleasedInvoker(IInvoker inner) : IRpcInvoker
{
    private static readonly CallToken s_priority = new() { StandsFor = Delivery.Priority };

    public static IRpcInvoker Of(IInvoker invoker) =>
        invoker as ClusterInvoker ?? (IRpcInvoker)new ReleasedInvoker(invoker);

    public int Outstanding => inner.Outstanding;

    public void CancelQueued(CallToken call) => inner.CancelQueued(call);

    public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call, Delivery delivery) => inner.InvokeAsync(operation, readOnly, body, call ?? TokenOf(delivery));

    private static CallToken? TokenOf(Delivery delivery) => (delivery & ~Delivery.NoRecall) switch
    {
        Delivery.Background => CallToken.Background,
        Delivery.Priority => s_priority,
        Delivery.Durable => CallToken.Durable,
        _ => null,
    };
}
