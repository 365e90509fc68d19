using BfsCore.Engine.Administration;
using BfsCore.Engine.Clients;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;

namespace BfsCore.Engine.Recovery;

/// <summary>This replica's recovery request (§4.3.2), and where it was executed.</summary>
internal sealed class OwnRecoveryRequest(ReplicaId id, StateMachine machine, SystemRequests requests,
    RequestRouter router)
{
    private byte[] _message = [];

    /// <summary>Its timestamp; zero while there is none.</summary>
    public ulong Counter { get; private set; }

    /// <summary>What the state says of it; null if it has not been executed here, or fetched.</summary>
    public ReplyTable.Recovery? Executed =>
        Counter > 0 && machine.IsWhole && machine.Replies.LastRecovery(id) is var own && own.Counter == Counter
            ? own : null;

    public void Write(SeqNum bound)
    {
        Span<byte> operation = stackalloc byte[RecoveryRequest.SizeBytes];
        RecoveryRequest.Write(operation, bound);
        (Counter, _message) = requests.Write(operation);
    }

    public void Send() => router.Submit(_message);
}
