using BfsDrive.Protocol;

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

    /// <summary>The caller accepts EDELEGATED as a result, so no delegation is recalled.</summary>
    NoRecall = 8,
}

/// <summary>The reply to an operation of the file protocol.</summary>
/// <param name="Status">The agreed status; EIO after the soft timeout; EINTR if cancelled before it was sent.</param>
/// <param name="BodyBytes">How much of the caller's buffer the body fills.</param>
/// <param name="IsLeased">The reply may be cached until the lease reports a change.</param>
internal readonly record struct InvokeResult(Errno Status, int BodyBytes, bool IsLeased = false);

/// <summary>
/// Carries operations from the relay to the replicated service. Used by the loop's thread only; awaiting code resumes
/// on that thread, inside the event that completed the operation.
/// </summary>
internal interface IRpcInvoker
{
    /// <summary>Operations in flight or waiting for a slot.</summary>
    int Outstanding { get; }

    /// <summary>Concurrent operations execute in any order: a caller that needs an order awaits each.</summary>
    /// <param name="operation">Encoded as in docs/internals/file-protocol.md; must not change until the result
    /// arrives.</param>
    /// <param name="readOnly">
    /// The operation does not change the state, so the read-only path may be tried (§5.1.3).
    /// </param>
    /// <param name="body">Receives the result's body; a longer body gives EIO.</param>
    /// <param name="call">The call that it belongs to; null if it cannot be interrupted.</param>
    ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal);

    /// <summary>Fails an interrupted call's operations that still wait for a slot, with EINTR.</summary>
    void CancelQueued(CallToken call);
}
