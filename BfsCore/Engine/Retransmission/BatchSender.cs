using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Retransmission;

/// <summary>Sends a batch whole, with its separately transmitted requests, in one BATCH message.</summary>
internal sealed class BatchSender(MessageFormat format, Outbox outbox, BulkRetransmissions bulk)
{
    private readonly byte[] _message = new byte[BulkLimits.MaxMessageBytes];

    /// <param name="isUrgent">A view change needs it.</param>
    /// <returns>False if the receiver's budget is used up.</returns>
    public bool Send(ReplicaId to, OldBatch batch, bool isUrgent = false)
    {
        bool isBulk = batch.Bodies.Any(body => Request.TryParse(body, format, out Request r) && r.IsBulk);
        return MaySend(to, batch.Digest, batch.WholeBytes, isBulk, isUrgent)
            && Forward(to, BatchMessage.Write(_message, batch.Seq, batch.PrePrepare, batch.Bodies), isBulk);
    }

    public void Send(ReplicaId to, LogEntry entry)
    {
        if (!MaySend(to, entry.Digest, entry.WholeBytes, entry.HasBulk, isUrgent: false))
        {
            return;
        }
        int at = BatchMessage.Append(_message, BatchMessage.HeaderBytes, entry.PrePrepareMessage);
        foreach (ref BatchItem item in entry.Items)
        {
            if (item.Body is { } body)
            {
                at = BatchMessage.Append(_message, at, body.Message);
            }
        }
        BatchMessage.WriteHeader(_message, entry.Seq, at);
        Forward(to, at, entry.HasBulk);
    }

    private bool MaySend(ReplicaId to, in Digest digest, long wholeBytes, bool isBulk, bool isUrgent) =>
        BatchMessage.HeaderBytes + wholeBytes <= _message.Length
        && (!isBulk || bulk.TrySpend(to, digest, wholeBytes, isUrgent));

    private bool Forward(ReplicaId to, int sizeBytes, bool isBulk)
    {
        if (!isBulk)
        {
            return outbox.ForwardAgain(to, _message.AsSpan(0, sizeBytes));
        }
        outbox.Forward(to, _message.AsSpan(0, sizeBytes));
        return true;
    }
}
