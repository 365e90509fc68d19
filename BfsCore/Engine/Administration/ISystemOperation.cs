using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;

namespace BfsCore.Engine.Administration;

/// <summary>An operation that replicas request, and that changes the library's part of the replicated state.</summary>
internal interface ISystemOperation
{
    /// <summary>Whether the operation is of this kind. A magic number keeps the kinds apart.</summary>
    bool Matches(ReadOnlySpan<byte> operation);

    /// <summary>Queues a request with a right signature for ordering, or drops it.</summary>
    void Admit(in Request request, ReplicaId from);

    /// <summary>Whether a queued request has become invalid, so that a correct primary may not order it.</summary>
    bool IsStale(ReadOnlySpan<byte> operation) => false;

    /// <summary>Must depend on the replicated state and the batch alone.</summary>
    /// <param name="timeNanos">The batch's agreed wall-clock time.</param>
    void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos);
}

/// <summary>Hands the requests of replicas to their operations.</summary>
internal sealed class SystemOperations(ReplicaCore core, StateMachine machine, PendingRequests pending,
    SystemRequests requests, ISystemOperation[] operations)
{
    public void Admit(in Request request, ReplicaId from, bool proven)
    {
        if (proven && !request.ReadOnly && Find(request.Operation) is { } operation)
        {
            operation.Admit(request, from);
            return;
        }
        core.Inbox.Drop(proven ? DropReason.Malformed : DropReason.BadSignature, from);
    }

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        requests.NoteExecuted(request, from);
        if (machine.IsOfMember(from, request))
        {
            Find(request.Operation)?.Execute(request, from, seq, timeNanos);
        }
        // The chain and the registry restrict each other.
        for (int i = 0; i < core.N; i++)
        {
            if (pending.Of(new ReplicaId(i)) is { } waiting
                && Find(waiting.Operation)?.IsStale(waiting.Operation) == true)
            {
                pending.Remove(waiting);
            }
        }
    }

    private ISystemOperation? Find(ReadOnlySpan<byte> operation)
    {
        foreach (ISystemOperation candidate in operations)
        {
            if (candidate.Matches(operation))
            {
                return candidate;
            }
        }
        return null;
    }
}
