using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Status;
using BfsCore.Messages;

namespace BfsCore.Engine.Views;

/// <summary>Sends STATUS-PENDING: which VIEW-CHANGEs, NEW-VIEW and batches a view change still needs (§5.2).</summary>
internal sealed class ViewChangeStatus(ReplicaCore core, DecidedBatches decided, StatusSender status,
    ViewChangeStore store)
{
    /// <summary>The most batches that were asked for at once in this view.</summary>
    private int _requested;

    public void Send()
    {
        ulong have = 0;
        for (int j = 0; j < core.N; j++)
        {
            have |= store.Has(new ReplicaId(j)) ? 1UL << j : 0;
        }
        int size = StatusPending.Write(core.Outbox.Buffer, core.Format, core.View.Current, status.ReportedStable,
            core.Id, core.View.NewViewMessage is not null || core.View.IsActive, have, decided.Missing);
        core.Outbox.Multicast(core.Outbox.Buffer.AsSpan(0, size), StatusPending.HeaderBytes);
        core.Counters.StatusSent++;
    }

    /// <summary>Asks at once if more batches are missing than before; the status timer retries.</summary>
    public void RequestMissingBatches()
    {
        if (decided.Missing.Count > _requested)
        {
            _requested = decided.Missing.Count;
            Send();
        }
    }

    public void LeaveView() => _requested = 0;
}
