using BfsCore.Messages;

namespace BfsCore.Engine.Core;

/// <summary>Encodes the records of the write-ahead log: see <see cref="VoteRecord"/>.</summary>
internal sealed class VoteWriter(IVoteLog log)
{
    /// <param name="certificate">The record's proof: a BFT-PK certificate, or a signed member change.</param>
    public void Mark(VoteRecordKind kind, SeqNum seq, View view, in Digest digest,
        ReadOnlySpan<byte> certificate = default)
    {
        Span<byte> record = log.Reserve(VoteRecord.HeaderBytes + (certificate.IsEmpty ? 0 : 4 + certificate.Length));
        VoteRecord.Write(record, kind, seq, view, digest);
        if (!certificate.IsEmpty)
        {
            BatchMessage.Append(record, VoteRecord.HeaderBytes, certificate);
        }
        log.Append();
    }

    /// <summary>Logs a complete batch; the kind gives its role in the view.</summary>
    public void Batch(VoteRecordKind kind, View view, LogEntry entry)
    {
        ReadOnlySpan<byte> prePrepare = entry.PrePrepareMessage;
        int size = VoteRecord.HeaderBytes + 4 + prePrepare.Length;
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                size += 4 + body.Message.Length;
            }
        }
        Span<byte> record = log.Reserve(size);
        VoteRecord.Write(record, kind, entry.Seq, view, entry.Digest);
        int at = BatchMessage.Append(record, VoteRecord.HeaderBytes, prePrepare);
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                at = BatchMessage.Append(record, at, body.Message);
            }
        }
        log.Append();
    }

    public void Batch(VoteRecordKind kind, View view, OldBatch batch)
    {
        int size = VoteRecord.HeaderBytes + 4 + batch.PrePrepare.Length + batch.Bodies.Sum(body => 4 + body.Length);
        Span<byte> record = log.Reserve(size);
        VoteRecord.Write(record, kind, batch.Seq, view, batch.Digest);
        int at = BatchMessage.Append(record, VoteRecord.HeaderBytes, batch.PrePrepare);
        for (int i = 0; i < batch.Bodies.Count; i++)
        {
            at = BatchMessage.Append(record, at, batch.Bodies[i]);
        }
        log.Append();
    }

    /// <summary>
    /// Like <see cref="Batch(VoteRecordKind, View, OldBatch)"/>, but only refers to a batch that this generation
    /// already holds.
    /// </summary>
    public void Reference(VoteRecordKind kind, SeqNum seq, View view, in Digest digest)
    {
        VoteRecord.WriteReference(log.Reserve(VoteRecord.HeaderBytes), kind, seq, view, digest);
        log.Append();
    }

    /// <summary>Logs the messages with which a view was left or entered.</summary>
    public void Messages(VoteRecordKind kind, SeqNum stable, View view, IReadOnlyList<byte[]> messages)
    {
        int size = VoteRecord.HeaderBytes + messages.Sum(message => 4 + message.Length);
        Span<byte> record = log.Reserve(size);
        VoteRecord.Write(record, kind, stable, view, default);
        int at = VoteRecord.HeaderBytes;
        foreach (byte[] message in messages)
        {
            at = BatchMessage.Append(record, at, message);
        }
        log.Append();
    }
}
