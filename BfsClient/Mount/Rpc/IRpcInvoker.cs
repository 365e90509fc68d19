namespace BfsClient.Mount.Rpc;

/// <summary>How an operation is sent. By default it is sent in turn, and a caller waits for its result.</summary>
[Flags]
internal enum Delivery : byte
{
    Normal = 0,

    /// <summary>No caller waits, so the relay does not spin for the result, and a read recalls nothing.</summary>
    Background = 1,

    /// <summary>Takes the next free slot: a lease or a recall cannot wait for minutes of queued writes.</summary>
    Priority = 2,

    /// <summary>The result comes when the operation and all before it are durable.</summary>
    Durable = 4,

    /// <summary>EDELEGATED will do as a result, so it recalls no delegation.</summary>
    NoRecall = 8,
}

/// <summary>An <see cref="IInvoker"/> that takes the delivery apart from the call that may be interrupted.</summary>
internal interface IRpcInvoker
{
    /// <inheritdoc cref="IInvoker.Outstanding"/>
    int Outstanding { get; }

    /// <inheritdoc cref="IInvoker.InvokeAsync"/>
    ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal);

    /// <inheritdoc cref="IInvoker.CancelQueued"/>
    void CancelQueued(CallToken call);
}
