using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Core;

/// <summary>What a state transfer did.</summary>
/// <param name="Fetched">Pages fetched, because they differed.</param>
/// <param name="Cleared">Pages that differed and became zeros.</param>
/// <param name="Repaired">The previous state was damaged, not only old.</param>
/// <param name="Micros">How long it took, from the first FETCH on.</param>
internal readonly record struct StateTransferReport(SeqNum Checkpoint, long Fetched, long Cleared,
    bool Repaired, long Micros);

/// <summary>
/// The port through which components report what operators want to know. Reports have no effect on the protocol. An
/// attacker can cause most of them at will, so a receiver must be cheap and limit its rate.
/// </summary>
internal interface IReplicaEvents
{
    static IReplicaEvents None { get; } = new Ignored();

    void ViewLeft(View from, View to, ViewChangeReason reason) { }

    /// <param name="tookMicros">Since the last active view was left.</param>
    void ViewEntered(View view, ReplicaId primary, long tookMicros) { }

    /// <summary>No authentic message has come from a replica for this long.</summary>
    void PeerLost(ReplicaId peer, long silentMicros) { }

    void PeerBack(ReplicaId peer, long silentMicros) { }

    /// <param name="repair">The local state is damaged or has diverged, and is not only behind.</param>
    void StateTransferStarted(SeqNum checkpoint, bool repair) { }

    void StateTransferEnded(in StateTransferReport report) { }

    /// <summary>Nobody supplies the checkpoint; the replica continues from its own stable one.</summary>
    void StateTransferAbandoned(SeqNum checkpoint) { }

    /// <summary>The others agree on another digest of this checkpoint.</summary>
    void StateDiverged(SeqNum checkpoint) { }

    /// <summary>This replica does not propose a signed change of the size.</summary>
    void GrowthRefused(string reason) { }

    /// <summary>Some replicas cannot authenticate the client's requests: it must sign them.</summary>
    /// <param name="asPrimary">A backup goes by its own keys alone, and errs whenever it has restarted.</param>
    void ClientSuspected(ClientId client, bool asPrimary) { }

    /// <param name="sender">The principal that the message names, authenticated or not; null if it is unknown.</param>
    void MessageDropped(DropReason reason, int? sender) { }

    /// <summary>A replica has sent two authentic messages that contradict each other.</summary>
    void ConflictingVote(ReplicaId voter, MessageTag tag, View view, SeqNum seq) { }

    private sealed class Ignored : IReplicaEvents;
}
