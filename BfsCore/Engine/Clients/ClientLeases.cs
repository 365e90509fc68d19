using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Engine.Syncing;
using BfsCore.Messages;

namespace BfsCore.Engine.Clients;

/// <summary>
/// Leases: clients cache results, and are told of a change before any reply shows it (docs/internals/leases.md,
/// "Leases").
/// </summary>
internal sealed class ClientLeases(ReplicaCore core, LeaseTable table, DurableReplies durable)
{
    private long _startMicros;

    public long DeadlineMicros => table.NextDeadlineMicros;

    /// <summary>
    /// Every reply certificate must share a correct replica with the quorum that granted a lease. Without the read-only
    /// optimization f+1 replies make a certificate (§5.1.3), and that fails.
    /// </summary>
    private bool AreSafe => core.Config.ReadOnlyOptimization;

    /// <summary>
    /// Leases granted before this start are forgotten, and must expire. Without clients there were none.
    /// </summary>
    public void Start()
    {
        _startMicros = core.NowMicros;
        table.Tick(_startMicros);
        if ((core.Keys.HadClients || !core.Mode.IsVoting) && AreSafe)
        {
            table.StartQuietPeriod(_startMicros);
        }
    }

    /// <summary>A fetched state brings unknown changes. A replica that lost its own may have granted leases.</summary>
    public void OnStateFetched()
    {
        table.EverythingChanges();
        if (AreSafe)
        {
            table.StartQuietPeriod(_startMicros);
        }
    }

    public void OnLease(ReadOnlySpan<byte> message)
    {
        if (!Lease.TryParse(message, out Lease lease))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        int client = core.Config.ClientIndex(lease.Client);
        if (client < 0)
        {
            core.Inbox.Drop(DropReason.UnknownClient, lease.Client);
            return;
        }
        if (!core.Keys.VerifyFromClient(client, lease.Header, lease.Mac))
        {
            core.Inbox.Drop(DropReason.BadMac, lease.Client);
            core.Inbox.RequestKeys(lease.Client.Value);
            return;
        }
        if (AreSafe)
        {
            // Outside a view a replica may fetch the state repeatedly, which would invalidate its clients' caches.
            table.OnLease(client, lease, grants: core.View.IsActive);
            SendReadyReplies();
        }
    }

    public void Tick()
    {
        table.Tick(core.NowMicros);
        SendReadyReplies();
    }

    /// <summary>Replies that waited for invalidations.</summary>
    private void SendReadyReplies()
    {
        while (table.TryTakeReady(out int place))
        {
            durable.ReplyAfterLeases(place);
        }
    }
}
