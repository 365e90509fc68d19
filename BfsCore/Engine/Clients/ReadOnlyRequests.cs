using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Clients;

/// <summary>
/// Executes read-only requests without ordering them (§5.1.3). If the last batch is tentative, so is the reply. A read
/// waits for committed state if its client asks for that, having failed to collect equal replies; and also if the next
/// batch has arrived, which other replicas may have executed. A read that needs the disk is set aside, and later
/// treated as if it had just arrived.
/// </summary>
internal sealed class ReadOnlyRequests(ReplicaCore core, StateMachine machine, LeaseTable leases, ReplySender replies,
    ColdReads cold)
{
    private Action<StoredRequest>? _repeat;

    public long DeadlineMicros => cold.DeadlineMicros;

    /// <summary>The tentative batch is of the current view, and no later one is here.</summary>
    private bool IsLatestOfView => core.View.Accepts(machine.TentativeView)
        && core.Log.Find(machine.LastExecuted.Next) is not { HasPrePrepare: true };

    public void OnRequest(in Request request, int client)
    {
        if (!machine.IsReady || !core.Mode.IsVoting)
        {
            // The state is incomplete, or may be older than one that this replica answered from before.
            return;
        }
        if (!core.Config.ReadOnlyOptimization || !machine.IsReadOnly(request))
        {
            core.Inbox.Drop(DropReason.NotReadOnly, request.Client);
            return;
        }
        bool inAnyState = (request.Flags & (RequestFlags.Committed | RequestFlags.Retransmission)) == 0;
        if (!inAnyState)
        {
            core.Voter.FlushForRead();
        }
        if (machine.LastExecuted >= machine.ReadsFrom && (!machine.IsTentative || (inAnyState && IsLatestOfView)))
        {
            Execute(request, client);
            return;
        }
        core.DeferredReads.Add(core.PlaceOf(client, request.Slot), core.Pool.Keep(request, client, authentic: true),
            machine.ReadsFrom);
        cold.Cancel(request, client);
    }

    public void Tick() => cold.Retry(_repeat ??= Repeat);

    /// <summary>A batch has committed, and the next has not been executed.</summary>
    public void ExecuteDeferred()
    {
        while (core.DeferredReads.TryTake(machine.LastCommitted, out StoredRequest? stored))
        {
            Execute(Request.Parse(stored.Message, core.Format), stored.ClientIndex);
            core.Pool.Release(stored);
        }
    }

    private void Repeat(StoredRequest stored) =>
        OnRequest(Request.Parse(stored.Message, core.Format), stored.ClientIndex);

    private void Execute(in Request request, int client)
    {
        try
        {
            cold.BeginAttempt(request, client);
            Answer(request, client);
        }
        catch (ColdPageException)
        {
            cold.SetAside(request, client);
        }
        catch (DamagedStateException)
        {
            // Other replicas answer; the executor has the damaged pages fetched.
            core.Inbox.Drop(DropReason.NotKnown, request.Client);
        }
    }

    private void Answer(in Request request, int client)
    {
        if (machine.Replies.Version < request.Generation)
        {
            // The cluster has just been upgraded. The client has the request ordered, which raises the version.
            core.Inbox.Drop(DropReason.NotKnown, request.Client);
            return;
        }
        int length = machine.Read(request);
        if (leases.MustWait(leases.Executed(client)))
        {
            // The client retries, or has the request ordered; then the reply waits.
            core.Inbox.Drop(DropReason.NotKnown, request.Client);
            return;
        }
        ReplyFlags form = replies.ChooseForm(request.Replier, length);
        if (!machine.TryLoadResult(length, whole: form == ReplyFlags.None))
        {
            cold.SetAside(request, client);
            return;
        }
        ReadOnlySpan<byte> result =
            machine.CompleteRead(length, whole: form == ReplyFlags.None, core.Counters, out Digest digest);
        bool tentative = machine.IsTentative;
        if (tentative)
        {
            form |= ReplyFlags.Tentative;
            core.Counters.ReadTentatively++;
        }
        replies.Send(client, request.Slot, request.Session, request.Timestamp, form, digest, machine.LastExecuted,
            result);
        core.Counters.ReadOnlyExecuted++;
    }
}
