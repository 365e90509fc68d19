using BfsCore;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsSim.Byzantine;

/// <summary>Sends its own and invented messages in the names of other replicas, whose MACs it cannot compute.</summary>
internal sealed class Impersonator(FaultyReplica self) : ISendStrategy
{
    private readonly int _victim = self.DrawOther();

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (to >= self.N && Reply.TryParse(message, self.Format, out Reply reply))
        {
            SendReplies(reply, send);
        }
        send(message);
        if (to == _victim && Batch.TryRead(message, self.Format) is { } batch)
        {
            SendVotes(MessageTag.Prepare, batch, Batch.DigestOf(message), send);
            SendVotes(MessageTag.Commit, batch, Batch.DigestOf(message), send);
        }
    }

    /// <summary>In the name of every replica but the victim.</summary>
    private void SendVotes(MessageTag tag, Batch batch, Digest digest, Action<byte[]> send)
    {
        foreach (int name in Enumerable.Range(0, self.N).Where(name => name != _victim))
        {
            self.Count(this);
            send(self.WriteVote(tag, batch.View, batch.Seq, digest, name));
        }
    }

    /// <summary>An invented result in the name of every replica.</summary>
    private void SendReplies(Reply reply, Action<byte[]> send)
    {
        byte[] result = [7, .. reply.HasResult ? reply.Result : []];
        Digest digest = ContentDigest.Of(result);
        for (int name = 0; name < self.N; name++)
        {
            var forged = new byte[Reply.HeaderBytes + result.Length + self.Format.ReplyProofBytes];
            Reply.Write(forged, self.Format, ReplyFlags.None, reply.View, reply.Session, reply.Timestamp, reply.Client,
                reply.Slot, new ReplicaId(name), digest, reply.State, result);
            self.Count(this);
            send(self.Seal(forged));
        }
    }
}

/// <summary>Sends other content under a digest that stays: of requests, of batches, of results.</summary>
internal sealed class Substitutor(FaultyReplica self) : ISendStrategy
{
    private readonly int _victim = self.DrawOther();
    private readonly bool _requests = self.Random.PerMille(500);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (Reply.TryParse(message, self.Format, out Reply reply) && reply.HasResult && reply.Result.Length > 0)
        {
            message = (byte[])message.Clone();
            message[Reply.HeaderBytes + self.Random.Below(reply.Result.Length)]++;
            self.Count(this);
        }
        else if (to == _victim && PrePrepare.TryParse(message, self.Format, out PrePrepare prePrepare))
        {
            message = _requests ? WithOtherRequest(prePrepare) : WithOtherTime(message);
        }
        send(message);
    }

    private byte[] WithOtherRequest(in PrePrepare prePrepare)
    {
        byte[] changed = prePrepare.Message.ToArray();
        PrePrepare.EntryReader reader = prePrepare.Entries(self.Format);
        while (reader.Next())
        {
            int at = PrePrepare.HeaderBytes + reader.InlineOffset;
            if (reader.InlineBytes > 0
                && Request.TryParse(changed.AsSpan(at, reader.InlineBytes), self.Format, out Request request)
                && request.OperationBytes > 0)
            {
                // The last byte of an operation is of its value.
                changed[at + Request.HeaderBytes + request.OperationBytes - 1]++;
                self.Count(this);
            }
        }
        return changed;
    }

    private byte[] WithOtherTime(byte[] message)
    {
        if (Batch.TryRead(message, self.Format) is not { Entries.Count: > 0 } batch)
        {
            return message;
        }
        batch.TimeNanos++;
        self.Count(this);
        return Batch.WithDigest(self, batch.Write(self), Batch.DigestOf(message));
    }
}

/// <summary>As primary, orders forged requests in the name of an active client.</summary>
internal sealed class RequestForger(FaultyReplica self) : ISendStrategy
{
    private byte[]? _honest;
    private byte[] _forged = [];

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (FaultyReplica.TagOf(message) == MessageTag.PrePrepare && to < self.N)
        {
            if (!ReferenceEquals(_honest, message))
            {
                (_honest, _forged) = (message, Forge(message));
            }
            message = _forged;
        }
        send(message);
    }

    private byte[] Forge(byte[] message)
    {
        if (!PrePrepare.TryParse(message, self.Format, out PrePrepare prePrepare)
            || Batch.TryRead(message, self.Format) is not { } batch)
        {
            return message;
        }
        PrePrepare.EntryReader reader = prePrepare.Entries(self.Format);
        for (int i = 0; reader.Next(); i++)
        {
            if (reader.InlineBytes > 0 && self.Random.PerMille(300)
                && Request.TryParse(prePrepare.Payload.Slice(reader.InlineOffset, reader.InlineBytes), self.Format,
                    out Request like) && like.OperationBytes > 0)
            {
                byte[] operation = like.Operation.ToArray();
                operation[^1]++;
                var request = new byte[Request.SizeFor(operation.Length, self.Format)];
                Request.Write(request, self.Format, like.Client, like.Slot, readOnly: false, like.Session,
                    like.Timestamp, like.Replier, RequestFlags.None, operation);
                var bytes = new byte[4 + request.Length];
                PrePrepare.AppendInline(bytes, 0, request);
                Request.TryParse(request, self.Format, out Request forged);
                batch.Entries[i] = (bytes, like.Client, forged.Digest);
                self.Count(this);
            }
        }
        return batch.Write(self);
    }
}
