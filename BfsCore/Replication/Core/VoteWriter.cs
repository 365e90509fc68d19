using System.Buffers.Binary;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>Encodes the records of the write-ahead log: see <see cref="VoteRecord"/>.</summary>
/// <param name="mayOmitBlocks">The blocks of large requests may go to an <see cref="IBulkLog"/> instead.</param>
internal sealed class VoteWriter(IVoteLog log, bool mayOmitBlocks = true)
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
        int taken = -1;
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                ReadOnlySpan<Digest> digests = body.Blocks.AsSpan(0, body.BlockCount);
                if (taken < 0 && TryTakeBlocks(entry.Seq, body.Message, digests, size))
                {
                    taken = i;
                }
                size += SizeOf(body.Message, i == taken);
            }
        }
        Span<byte> record = log.Reserve(size);
        VoteRecord.Write(record, kind, entry.Seq, view, entry.Digest);
        int at = BatchMessage.Append(record, VoteRecord.HeaderBytes, prePrepare);
        for (int i = 0; i < entry.ItemCount; i++)
        {
            if (entry.Items[i].Body is { } body)
            {
                at = AppendRequest(record, at, body.Message, i == taken);
            }
        }
        log.Append();
    }

    public void Batch(VoteRecordKind kind, View view, OldBatch batch)
    {
        int size = VoteRecord.HeaderBytes + 4 + batch.PrePrepare.Length;
        int taken = -1;
        for (int i = 0; i < batch.Bodies.Count; i++)
        {
            if (taken < 0 && TryTakeBlocks(batch.Seq, batch.Bodies[i], [], size))
            {
                taken = i;
            }
            size += SizeOf(batch.Bodies[i], i == taken);
        }
        Span<byte> record = log.Reserve(size);
        VoteRecord.Write(record, kind, batch.Seq, view, batch.Digest);
        int at = BatchMessage.Append(record, VoteRecord.HeaderBytes, batch.PrePrepare);
        for (int i = 0; i < batch.Bodies.Count; i++)
        {
            at = AppendRequest(record, at, batch.Bodies[i], i == taken);
        }
        log.Append();
    }

    /// <summary>As <see cref="Batch(VoteRecordKind, View, OldBatch)"/>, for one that the generation holds.</summary>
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

    /// <param name="at">Where in the record the request's part begins.</param>
    private bool TryTakeBlocks(SeqNum seq, ReadOnlySpan<byte> request, ReadOnlySpan<Digest> digests, int at)
    {
        (int start, int bytes) = BlocksOf(request);
        return mayOmitBlocks && log is IBulkLog bulk && bytes >= bulk.MinBlocks * ContentDigest.BlockBytes
            && bulk.TryTakeBlocks(seq, Request.DigestOf(request), request.Slice(start, bytes), digests, at + 4 + start);
    }

    private static int SizeOf(ReadOnlySpan<byte> request, bool omitsBlocks) =>
        4 + request.Length - (omitsBlocks ? BlocksOf(request).Bytes : 0);

    private static int AppendRequest(Span<byte> record, int at, ReadOnlySpan<byte> request, bool omitsBlocks)
    {
        (int start, int bytes) = omitsBlocks ? BlocksOf(request) : default;
        BinaryPrimitives.WriteInt32LittleEndian(record[at..], request.Length);
        request[..start].CopyTo(record[(at + 4)..]);
        request[(start + bytes)..].CopyTo(record[(at + 4 + start)..]);
        return at + 4 + request.Length - bytes;
    }

    /// <summary>The blocks are counted from the operation's end; see <see cref="ContentDigest"/>.</summary>
    private static (int Start, int Bytes) BlocksOf(ReadOnlySpan<byte> request)
    {
        int operation = Request.OperationBytesOf(request), head = operation % ContentDigest.BlockBytes;
        return (Request.HeaderBytes + head, operation - head);
    }
}
