using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Requests;
using BfsCore.Messages;

namespace BfsCore.Engine.Syncing;

/// <summary>Detects that a client has its result: it has sent the next request in the same slot.</summary>
internal sealed class NextRequests(ReplicaCore core, StateMachine machine, PendingRequests pending)
{
    public bool HasArrived(int place)
    {
        if (place < 0 || !machine.IsWhole)
        {
            return false;
        }
        (int client, int slot) = Math.DivRem(place, core.Config.SlotsPerClient);
        return (pending.At(client, slot) is { } waiting && IsNew(client, slot, waiting.Session, waiting.Timestamp))
            || IsProposed(client, slot);
    }

    /// <summary>
    /// A backup first sees a small request in a batch. A faulty primary can put any request there, so it must be
    /// authentic.
    /// </summary>
    private bool IsProposed(int client, int slot)
    {
        if (core.EntryInView(machine.LastExecuted.Next) is not { HasPrePrepare: true } entry)
        {
            return false;
        }
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.ClientIndex == client && item.Slot == slot && item is { Authentic: true, Present: true }
                && entry.TryGetRequest(item, core.Format, out Request request)
                && IsNew(client, slot, request.Session, request.Timestamp))
            {
                return true;
            }
        }
        return false;
    }

    private bool IsNew(int client, int slot, ulong session, ulong timestamp) =>
        machine.Replies.Compare(client, slot, session, timestamp) > 0;
}
