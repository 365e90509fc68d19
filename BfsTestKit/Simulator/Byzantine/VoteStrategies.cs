using BfsCore;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsSim.Byzantine;

/// <summary>Authenticators that are right for some replicas and wrong for others.</summary>
internal sealed class PartialAuthenticator(FaultyReplica self) : ISendStrategy
{
    private readonly ulong _wrongFor = self.Random.NextUInt64();
    private readonly int _perMille = self.Random.Choose(100, 500, 1000);

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (to < self.N && (_wrongFor >> to & 1) != 0 && self.Random.PerMille(_perMille)
            && FaultyReplica.AuthenticatedBytes(FaultyReplica.TagOf(message)) > 0)
        {
            message = (byte[])message.Clone();
            self.Spoil(message, to);
            self.Count(this);
        }
        send(message);
    }
}

/// <summary>Votes for batches and states that are not: in PREPARE, COMMIT, CHECKPOINT and COMMITTED.</summary>
internal sealed class WrongDigests(FaultyReplica self) : ISendStrategy
{
    private readonly int _perMille = self.Random.Choose(200, 600, 1000);
    private Digest _last;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        // Another strategy before this one may have shortened it.
        if (message.Length >= 24 + Digest.SizeBytes
            && FaultyReplica.TagOf(message) is MessageTag.Prepare or MessageTag.Commit or MessageTag.Checkpoint
                or MessageTag.Committed
            && self.Random.PerMille(_perMille))
        {
            Digest wrong = self.Random.Below(3) switch { 0 => default, 1 => _last, _ => self.Random.NextDigest() };
            _last = Digest.Read(message.AsSpan(24));
            message = Batch.WithDigest(self, (byte[])message.Clone(), wrong);
            self.Count(this);
        }
        send(message);
    }
}

/// <summary>Claims false commits and unreached checkpoints, to lure others ahead.</summary>
internal sealed class FalseProphet : ISendStrategy
{
    public FalseProphet(FaultyReplica self) => self.Repeatedly(100_000, () => Lie(self));

    private void Lie(FaultyReplica self)
    {
        SeqNum next = self.Engine.LastCommitted + 1 + self.Random.Below(self.Config.LogSize);
        byte[] message;
        if (self.Random.PerMille(500))
        {
            message = self.WriteVote(MessageTag.Committed, self.Engine.View, next, self.Random.NextDigest());
        }
        else
        {
            long period = self.Config.CheckpointPeriod;
            var seq = new SeqNum((next.Value / period * period) + (period * self.Random.Choose(1, 2, 1000)));
            message = new byte[Checkpoint.SizeFor(self.Format)];
            Checkpoint.Write(message, self.Format, seq, self.Random.NextDigest(), new ReplicaId(self.Address));
            self.Seal(message);
        }
        self.Count(this);
        self.SendToOthers(message);
    }
}

/// <summary>Answers clients with results that it made up, from views that are not.</summary>
internal sealed class ReplyLiar(FaultyReplica self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (Reply.TryParse(message, self.Format, out Reply reply) && self.Random.PerMille(700))
        {
            self.Count(this);
            message = Change(reply);
        }
        send(message);
    }

    private byte[] Change(in Reply reply)
    {
        byte[] result = reply.HasResult ? reply.Result.ToArray() : [];
        if (result.Length > 0)
        {
            result[self.Random.Below(result.Length)]++;
        }
        Digest digest = reply.HasResult ? ContentDigest.Of(result) : self.Random.NextDigest();
        ReplyFlags flags = self.Random.PerMille(100) ? reply.Flags ^ ReplyFlags.Tentative : reply.Flags;
        View view = self.Random.PerMille(300) ? new View(self.Random.Below(long.MaxValue)) : reply.View;
        var changed = new byte[Reply.HeaderBytes + result.Length + self.Format.ReplyProofBytes];
        Reply.Write(changed, self.Format, flags, view, reply.Session, reply.Timestamp, reply.Client, reply.Slot,
            reply.Replica, digest, reply.State, result);
        return self.Seal(changed);
    }
}

/// <summary>Sends false status messages, which cause repeated retransmissions.</summary>
internal sealed class StatusLiar(FaultyReplica self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        MessageTag tag = FaultyReplica.TagOf(message);
        if (tag is MessageTag.StatusActive or MessageTag.StatusPending)
        {
            message = (byte[])message.Clone();
            int field = self.Random.Below(tag == MessageTag.StatusActive ? 3 : 2);
            long value = self.Random.Choose(0, 1, self.Engine.LastCommitted.Value + self.Random.Below(100),
                long.MaxValue - 7);
            BitConverter.TryWriteBytes(message.AsSpan(8 + (8 * field)), value);
            self.Seal(message);
            self.Count(this);
            for (int i = self.Random.Below(4); i > 0; i--)
            {
                send(message);
            }
        }
        send(message);
    }
}
