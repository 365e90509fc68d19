using BfsCore;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsSim.Byzantine;

/// <summary>Answers fetches of state or batches with wrong data.</summary>
internal sealed class StateCorrupter(FaultyReplica self) : ISendStrategy
{
    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        MessageTag tag = FaultyReplica.TagOf(message);
        if (tag is MessageTag.MetaData or MessageTag.Data or MessageTag.Batch && self.Random.PerMille(700))
        {
            message = (byte[])message.Clone();
            if (tag == MessageTag.MetaData && self.Random.PerMille(500))
            {
                // Two children change so that a sum over them would not (pitfall 28).
                int a = MetaData.HeaderBytes + (Digest.SizeBytes * self.Random.Below(PagedState.Fanout));
                int b = MetaData.HeaderBytes + (Digest.SizeBytes * self.Random.Below(PagedState.Fanout));
                message[a]++;
                message[b]--;
            }
            else
            {
                message[MessageHeader.SizeBytes
                    + self.Random.Below(message.Length - MessageHeader.SizeBytes)] ^= (byte)(1
                    + self.Random.Below(255));
            }
            self.Count(this);
        }
        send(message);
    }
}

/// <summary>Chooses new session keys all the time, so that others' messages to it are under old ones.</summary>
internal sealed class KeyChanger : ISendStrategy
{
    public KeyChanger(FaultyReplica self) => self.Repeatedly(self.Random.Choose(5_000, 100_000, 1_000_000), () =>
    {
        if (!self.IsLost)
        {
            self.Count(this);
            self.Engine.Keys.Refresh();
        }
    });
}

/// <summary>Fetches state that it does not need, so that others retain checkpoints for it.</summary>
internal sealed class GreedyFetcher : ISendStrategy
{
    public GreedyFetcher(FaultyReplica self) => self.Repeatedly(20_000, () => Fetch(self));

    private void Fetch(FaultyReplica self)
    {
        int to = self.DrawOther();
        var checkpoint = new SeqNum(Math.Max(0, self.Engine.StableCheckpoint.Value
            - (self.Config.CheckpointPeriod * self.Random.Below(3))));
        var message = new byte[BfsCore.Messages.Fetch.TotalBytes];
        BfsCore.Messages.Fetch.Write(message, checkpoint, self.Random.Below(4), self.Random.Choose(0, 1, 1000),
            self.Random.PerMille(500) ? 0 : self.Random.NextUInt64(), new ReplicaId(self.Address));
        self.Engine.Keys.AuthenticateTo(new ReplicaId(to), message.AsSpan(0, BfsCore.Messages.Fetch.HeaderBytes),
            message.AsSpan(BfsCore.Messages.Fetch.HeaderBytes));
        self.Count(this);
        self.Send(to, message);
    }
}

/// <summary>Two strategies in sequence: the second sees the output of the first.</summary>
internal sealed class Chain(ISendStrategy first, ISendStrategy second) : ISendStrategy, IListener
{
    public void Hear(int from, byte[] message)
    {
        (first as IListener)?.Hear(from, message);
        (second as IListener)?.Hear(from, message);
    }

    public void Send(int to, byte[] message, Action<byte[]> send) =>
        first.Send(to, message, m => second.Send(to, m, send));
}
