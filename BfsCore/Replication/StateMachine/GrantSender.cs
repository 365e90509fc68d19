using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Sends the GRANT messages of a replica's <see cref="LeaseTable"/>.</summary>
internal sealed class GrantSender(ReplicaCore core)
{
    public void Send(LeaseHolder holder, bool renews)
    {
        int size = holder.WriteGrant(core.Outbox.Buffer, renews, core.Config.Clients[holder.Client].Id, core.Id);
        core.Outbox.Notify(holder.Client, core.Outbox.Buffer.AsSpan(0, size), size - MessageHeader.TagBytes);
    }
}
