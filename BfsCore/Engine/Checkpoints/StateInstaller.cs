using BfsCore.Engine.Administration;
using BfsCore.Engine.Clients;
using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;

namespace BfsCore.Engine.Checkpoints;

/// <summary>A fetched state is complete: brings everything that rested on the previous one up to date.</summary>
internal sealed class StateInstaller(int n, HostCallbacks host, IReplicaEvents events, StateMachine machine,
    PendingRequests pending, Proposer proposer, Agreement agreement, DurableReplies durable, LogSync sync,
    RecoveryOperation recoveries, ClientLeases leases, ProvisionalCheckpoint provisional, StableCheckpoints stable)
{
    public void Install(in StateTransferReport report)
    {
        SeqNum seq = report.Checkpoint;
        machine.BecomeWhole();
        durable.ForgetRequests();
        leases.OnStateFetched();
        machine.ContinueFrom(seq);
        proposer.SkipThrough(seq);
        pending.RemoveExecuted(machine.Replies);
        for (int i = 0; i < n; i++)
        {
            // The state does not show for every system operation whether it was executed; its sender retries.
            pending.Remove(pending.Of(new ReplicaId(i)));
        }
        recoveries.FollowState();
        sync.NoteFetched(seq);
        provisional.Adopt(seq);
        stable.MakeStable(seq);
        events.StateTransferEnded(report);
        host.StateTransferred?.Invoke(report);
        agreement.Recount();
    }
}
