using BfsCore.Engine.Core;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsCore.Engine.Retransmission;

/// <summary>
/// During a view change, hands a replica back its lost votes: those that this replica's P depends on, and that the
/// other's VIEW-CHANGE does not list.
/// </summary>
internal sealed class ReceiptSender(ReplicaCore core, ViewChangeSets sets, OldBatches oldBatches, ViewChangeStore store,
    BatchSender batches)
{
    /// <summary>
    /// Per replica, the number at which to continue after the send budget ran out. Only that replica's next VIEW-CHANGE
    /// shows what has arrived, so the votes are sent in rotation.
    /// </summary>
    private readonly SeqNum[] _next = new SeqNum[core.N];

    public void Send(ReplicaId to)
    {
        if (core.View.IsActive || !core.ReceiptKey.IsInUse || !store[to.Value].IsFor(core.View.Current))
        {
            return;
        }
        ViewChangeFacts facts = store[to.Value].Facts!;
        SeqNum first = SeqNum.Max(_next[to.Value], facts.StableCheckpoint.Next);
        _next[to.Value] = default;
        foreach (ViewChangeEntry prepared in sets.Prepared.Where(p => p.Seq >= first && !facts.SaysPrePrepared(p)))
        {
            if (!TrySend(to, prepared))
            {
                _next[to.Value] = prepared.Seq;
                return;
            }
        }
    }

    /// <summary>After --vote the others believe this replica without a receipt.</summary>
    private bool TrySend(ReplicaId to, in ViewChangeEntry prepared)
    {
        ulong receipt = Receipts.Of(to, sets.ReceiptsOf(prepared));
        if (receipt == 0 && !core.Mode.IsForced)
        {
            return true;
        }
        return core.Outbox.TryReturnReceipt(to, prepared, receipt)
            && (oldBatches.Find(prepared.Seq, prepared.Digest) is not { } batch
                || batches.Send(to, batch, isUrgent: true));
    }
}
