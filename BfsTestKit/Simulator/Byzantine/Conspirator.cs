using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsSim.Byzantine;

/// <summary>
/// A coordinated attack. As primary it proposes one batch to one backup and another to the rest, and sends each the
/// matching votes, also as a backup. In a view change it claims that the single backup's batch prepared, which that
/// backup can partly confirm; or that nothing or the null batch did; or it repeats an old VIEW-CHANGE, as if it lagged;
/// or it invents a checkpoint. This exercises the checkpoint choice and conditions A1, A2 and B of §3.2.4.
/// </summary>
internal sealed class Conspirator(FaultyReplica self) : ISendStrategy
{
    private const int Behind = 4, Ahead = 5;
    private const int Remembered = 8;

    private readonly int _group = self.DrawOther();
    private readonly int _lyingPerMille = self.Random.Choose(50, 300, 1000);

    // The same for all receivers, or no backup would acknowledge it.
    private readonly Digest _invented = self.Random.NextDigest();
    private readonly int _back = self.Random.Choose(1, 1, 1, 2);
    private readonly int _claim = self.Random.Choose(0, 0, 1, 1, 2, 3, Behind, Ahead);
    private readonly Dictionary<(long View, long Seq), Digest> _told = [];
    private readonly Queue<ViewChangeFacts> _said = new();

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        switch (FaultyReplica.TagOf(message))
        {
            case MessageTag.PrePrepare:
                Propose(to, message, send);
                break;
            case MessageTag.Commit or MessageTag.Committed when to == _group
                && _told.TryGetValue(Batch.NumbersOf(message), out Digest told):
                send(Batch.WithDigest(self, (byte[])message.Clone(), told));
                break;
            case MessageTag.ViewChange when self.IsViewChangeOf(self.Address, message, out ViewChange honest):
                self.Count(this);
                send(Claim(honest));
                break;
            default:
                send(message);
                break;
        }
    }

    /// <summary>To the one another batch; to all, as if it were a backup, a prepare.</summary>
    private void Propose(int to, byte[] message, Action<byte[]> send)
    {
        (long View, long Seq) numbers = Batch.NumbersOf(message);
        if (to == _group && (_told.ContainsKey(numbers) || self.Random.PerMille(_lyingPerMille))
            && Batch.TryRead(message, self.Format) is { } batch)
        {
            batch.TimeNanos++;
            message = batch.Write(self);
            _told[numbers] = Batch.DigestOf(message);
            self.Count(this);
        }
        send(message);
        if (to == _group)
        {
            // It commits first, so that the one may commit alone.
            send(Vote(MessageTag.Commit));
        }
        send(Vote(MessageTag.Prepare));

        byte[] Vote(MessageTag tag) =>
            self.WriteVote(tag, new View(numbers.View), new SeqNum(numbers.Seq), Batch.DigestOf(message));
    }

    private byte[] Claim(in ViewChange honest)
    {
        ViewChangeFacts facts = ViewChangeFacts.From(honest);
        long last = honest.View.Value - 1;
        if (_claim == Behind)
        {
            return ClaimFewer(honest, facts);
        }
        var p = new SortedDictionary<long, ViewChangeEntry>();
        var q = new SortedDictionary<long, ViewChangeEntry>();
        foreach (((long view, long number), Digest told) in _told)
        {
            var seq = new SeqNum(number);
            if (_claim < 2 && seq > honest.StableCheckpoint && seq <= honest.StableCheckpoint + self.Config.LogSize
                && view <= last)
            {
                // In its own view, or in one so late that nothing else that prepared is later.
                p[number] = q[number] = new ViewChangeEntry(seq, told, new View(_claim == 0 ? view : last));
            }
        }
        foreach (ViewChangeEntry e in facts.Prepared)
        {
            if (_claim == 2)
            {
                p[e.Seq.Value] = q[e.Seq.Value] = new ViewChangeEntry(e.Seq, default, new View(last));
            }
        }
        IReadOnlyList<ViewChangeEntry> checkpoints = facts.Checkpoints;
        if (_claim == Ahead && checkpoints.Count > 0)
        {
            SeqNum next = checkpoints[^1].Seq + self.Config.CheckpointPeriod;
            if (next <= honest.StableCheckpoint + self.Config.LogSize)
            {
                checkpoints = [.. checkpoints, new ViewChangeEntry(next, _invented, default)];
            }
        }
        return Write(honest, honest.StableCheckpoint, checkpoints, [.. p.Values], [.. q.Values]);
    }

    /// <summary>Reports the state of some view changes ago, as if nothing had prepared since.</summary>
    private byte[] ClaimFewer(in ViewChange honest, ViewChangeFacts facts)
    {
        if (_said.Count == 0 || _said.Last().StableCheckpoint < facts.StableCheckpoint)
        {
            _said.Enqueue(facts);
        }
        if (_said.Count > Remembered)
        {
            _said.Dequeue();
        }
        // Mostly one checkpoint behind, where correct replicas may be too.
        ViewChangeFacts then = _said.ElementAt(Math.Max(0, _said.Count - 1 - _back));
        return Write(honest, then.StableCheckpoint, [.. then.Checkpoints.Where(c => c.Seq == then.StableCheckpoint)],
            [], []);
    }

    private byte[] Write(in ViewChange honest, SeqNum stable, IReadOnlyList<ViewChangeEntry> checkpoints,
        IReadOnlyList<ViewChangeEntry> p, IReadOnlyList<ViewChangeEntry> q)
    {
        self.ViewChanges.Learn(honest);
        return self.ViewChanges.Write(honest.View, stable, honest.Replica, checkpoints, p, q);
    }
}
