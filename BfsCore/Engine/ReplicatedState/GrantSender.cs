using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>Sends the GRANT messages of a replica's <see cref="LeaseTable"/>.</summary>
internal sealed class GrantSender(ReplicaId id, ClusterConfig config, Outbox outbox)
{
    public void Send(LeaseHolder holder, bool renews)
    {
        int size = holder.WriteGrant(outbox.Buffer, renews, config.Clients[holder.Client].Id, id);
        outbox.Notify(holder.Client, outbox.Buffer.AsSpan(0, size), size - MessageHeader.TagBytes);
    }
}
