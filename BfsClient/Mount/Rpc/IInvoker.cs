using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>The reply to an operation of the file protocol.</summary>
/// <param name="Status">The agreed status; EIO after the soft timeout; EINTR if cancelled before it was sent.</param>
/// <param name="BodyBytes">How much of the caller's buffer the body fills.</param>
/// <param name="MayBeKept">See <see cref="IsLeased"/>.</param>
public readonly record struct InvokeResult(Errno Status, int BodyBytes, bool MayBeKept = false)
{
    /// <summary>The reply may be cached until the lease reports a change.</summary>
    public bool IsLeased => MayBeKept;
}

/// <summary>
/// Identifies one call of a front end, so that its operations can be cancelled when the caller is interrupted. A call
/// may have many operations in flight.
/// </summary>
public class CallToken
{
    /// <summary>No caller waits for the operation, so the relay need not spin for its result.</summary>
    public static readonly CallToken Background = new() { StandsFor = Delivery.Background };

    /// <summary>The released name of <see cref="Background"/>.</summary>
    public static readonly CallToken Nobody = Background;

    /// <summary>The result comes when the operation and all before it are durable.</summary>
    public static readonly CallToken Durable = new() { StandsFor = Delivery.Durable };

    /// <summary>Only the shared tokens of the released interface have one; the mount passes it separately.</summary>
    internal Delivery StandsFor { get; init; }

    /// <summary>The caller has given up: operations that were not sent yet fail with EINTR.</summary>
    public bool Interrupted { get; set; }

    /// <summary>Its caller got a signal.</summary>
    internal bool Signalled { get; set; }

    /// <summary>Any signal may end it, not only one that kills its caller.</summary>
    internal bool EndsWithSignal { get; set; }

    /// <summary>The call succeeds on its file even if another mount has removed it since the lookup.</summary>
    public bool AcceptsRemoved { get; set; }

    /// <summary>The released name of <see cref="AcceptsRemoved"/>.</summary>
    public bool TakesRemoved
    {
        get => AcceptsRemoved;
        set => AcceptsRemoved = value;
    }
}

/// <summary>
/// Carries operations from the relay to the replicated service. Used by the loop's thread only; awaiting code resumes
/// on that thread, inside the event that completed the operation.
/// </summary>
public interface IInvoker
{
    /// <summary>Operations in flight or waiting for a slot.</summary>
    int Outstanding { get; }

    /// <summary>
    /// Invokes an operation. The replicas order concurrent operations arbitrarily: a caller that needs an order awaits
    /// each.
    /// </summary>
    /// <param name="operation">Encoded as in docs/internals/file-protocol.md; must not change until the result
    /// arrives.</param>
    /// <param name="readOnly">
    /// The operation does not change the state, so the read-only path may be tried (§5.1.3).
    /// </param>
    /// <param name="body">Receives the result's body; a longer body gives EIO.</param>
    /// <param name="call">The call that it belongs to; null if it cannot be interrupted.</param>
    ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null);

    /// <summary>Fails an interrupted call's operations that still wait for a slot, with EINTR.</summary>
    void CancelQueued(CallToken call);
}
