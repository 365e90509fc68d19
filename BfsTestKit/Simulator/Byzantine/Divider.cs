using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.Views;
using BfsCore.Messages;

namespace BfsSim.Byzantine;

/// <summary>
/// Advances one replica a checkpoint beyond the rest: it sends its CHECKPOINT to that replica alone, and delays its
/// commit of the last batch before a checkpoint, so that only there the checkpoint is stable when the view ends. As the
/// next primary it waits for a replica that saw none of this, copies that one's VIEW-CHANGE, starts the view from their
/// old checkpoint, and proposes other batches for committed numbers. The checkpoint choice (§3.2.4) must prevent this.
/// </summary>
internal sealed class Divider(FaultyReplica self) : ISendStrategy, IListener
{
    private readonly int _ahead = self.DrawOther();
    private readonly long _commitDelayMicros = self.Random.Choose(2_000, 10_000, 30_000);
    private readonly Dictionary<int, (byte[] Message, ViewChangeFacts Facts)> _heard = [];
    private byte[]? _proposal;
    private View _view;
    private bool _decided;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        MessageTag tag = FaultyReplica.TagOf(message);
        if (to >= self.N)
        {
            send(message);
        }
        else if (tag == MessageTag.Commit && to == _ahead
            && Batch.NumbersOf(message).Seq % self.Config.CheckpointPeriod == 0)
        {
            self.After(_commitDelayMicros, () => send(message));
        }
        else if (!(tag == MessageTag.Checkpoint && to != _ahead)
            && !(tag == MessageTag.NewView && self.Leads(self.Engine.View))
            && !(self.IsViewChangeOf(self.Address, message, out ViewChange own) && self.Leads(own.View)))
        {
            send(message);
        }
    }

    public void Hear(int from, byte[] message)
    {
        if (PrePrepare.TryParse(message, self.Format, out PrePrepare proposal)
            && Batch.TryRead(message, self.Format) is { } batch
            && batch.Entries.TrueForAll(e => e.Bytes.Length > PrePrepare.SeparateEntryBytes)
            && proposal.RequestCount > 0)
        {
            _proposal = message;
        }
        if (!self.IsViewChangeOf(from, message, out ViewChange other) || !self.Leads(other.View) || other.View < _view)
        {
            return;
        }
        if (other.View > _view)
        {
            (_view, _decided) = (other.View, false);
            _heard.Clear();
        }
        _heard[from] = (message, ViewChangeFacts.From(other));
        Divide();
    }

    /// <summary>
    /// Looks for a replica whose VIEW-CHANGE, duplicated, supports a start below another replica's checkpoint.
    /// </summary>
    private void Divide()
    {
        foreach ((int behind, (_, ViewChangeFacts facts)) in _heard)
        {
            if (facts.Checkpoints.Count == 0 || self.Config.F > 1)
            {
                continue;
            }
            foreach (int ahead in _heard.Keys.Where(r => _heard[r].Facts.StableCheckpoint > facts.StableCheckpoint))
            {
                Consider(facts.Checkpoints[0], [behind, ahead]);
            }
        }
    }

    /// <summary>Starts the view there if the messages support it and report nothing above it.</summary>
    private void Consider(ViewChangeEntry start, int[] others)
    {
        byte[] own = self.WriteViewChange(_view, start.Seq, self.Address, [start], [], []);
        ViewChange said = self.ParseViewChange(own);
        List<ViewChangeFacts> s = [ViewChangeFacts.From(said), .. others.Select(o => _heard[o].Facts)];
        if (_decided || !NewViewDecision.TryChooseCheckpoint(s, self.Config.F, out SeqNum checkpoint, out Digest state)
            || s.TrueForAll(m => m.StableCheckpoint <= checkpoint)
            || NewViewDecision.HighestUseful(s, checkpoint, self.Config.LogSize) > checkpoint)
        {
            return;
        }
        Begin(own, others, checkpoint, state);
    }

    private void Begin(byte[] own, int[] others, SeqNum checkpoint, Digest state)
    {
        _decided = true;
        self.Count(this);
        var named = new List<ViewChangeEntry>();
        foreach (byte[] message in others.Select(o => _heard[o].Message).Append(own))
        {
            ViewChange parsed = self.ParseViewChange(message);
            named.Add(new ViewChangeEntry(new SeqNum(parsed.Replica.Value), parsed.Identity, default));
        }
        var newView = new byte[NewView.SizeFor(named.Count, 0, self.Format)];
        NewView.Write(newView, self.Format, _view, checkpoint, state, new ReplicaId(self.Address), named, []);
        self.SendToOthers(own);
        self.SendToOthers(self.Seal(newView));
        if (_proposal is not null && Batch.TryRead(_proposal, self.Format) is { } batch)
        {
            // A little later, or it would be there before the view.
            (batch.View, batch.Seq, batch.Primary) = (_view, checkpoint.Next, new ReplicaId(self.Address));
            batch.TimeNanos++;
            byte[] proposal = batch.Write(self);
            self.After(_commitDelayMicros, () => self.SendToOthers(proposal));
        }
    }
}
