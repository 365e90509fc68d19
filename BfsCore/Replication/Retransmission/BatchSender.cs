using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Sends a batch whole, with its separately transmitted requests, in one BATCH message.</summary>
internal sealed class BatchSender(ReplicaCore core)
{
    private readonly byte[] _message = new byte[Limits.MaxMessageBytes];

    public void Send(ReplicaId to, OldBatch batch)
    {
        if (BatchMessage.HeaderBytes + batch.WholeBytes <= _message.Length)
        {
            int size = BatchMessage.Write(_message, batch.Seq, batch.PrePrepare, batch.Bodies);
            core.Outbox.ForwardAgain(to, _message.AsSpan(0, size));
        }
    }

    public void Send(ReplicaId to, LogEntry entry)
    {
        if (BatchMessage.HeaderBytes + entry.WholeBytes > _message.Length)
        {
            return;
        }
        int at = BatchMessage.Append(_message, BatchMessage.HeaderBytes, entry.PrePrepareMessage);
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                at = BatchMessage.Append(_message, at, body.Message);
            }
        }
        BatchMessage.WriteHeader(_message, entry.Seq, at);
        core.Outbox.ForwardAgain(to, _message.AsSpan(0, at));
    }
}
