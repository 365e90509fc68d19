using System.Numerics;
using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsSim.Checkers;

/// <summary>
/// Checks the votes that correct replicas send (§2.3.3 to §2.3.5, §3.2.4), whether or not others rely on them. A
/// replica votes for one batch per view and number, only in its active view, and sends COMMIT only after a quorum
/// prepared. Its later VIEW-CHANGEs report its votes. All this holds across restarts.
/// </summary>
internal sealed class VoteChecker(ClusterConfig config, Func<ReplicaId, bool> isFaulty)
{
    private readonly MessageFormat _format = config.Format;

    /// <summary>The vote of which a quorum commits a batch, and which P reports.</summary>
    private readonly MessageTag _binding =
        config.Tolerates == FaultModel.Crashes ? MessageTag.Prepare : MessageTag.Commit;

    private readonly Dictionary<(int Replica, MessageTag Tag, View View, SeqNum Seq), Digest> _votes = [];
    private readonly Dictionary<(MessageTag Tag, View View, SeqNum Seq, Digest Batch), ulong> _voters = [];
    private readonly Dictionary<SeqNum, HashSet<View>> _viewsWithVotes = [];
    private readonly Dictionary<int, View> _left = [];

    /// <summary>
    /// Batches with a quorum of commits, not counting a replica's own commits that it may not have sent yet.
    /// </summary>
    private readonly HashSet<(SeqNum Seq, Digest Batch)> _committed = [];
    private readonly HashSet<(int Replica, View View)> _begun = [];
    private readonly List<(int Replica, View View, byte[] Message)> _newViews = [];

    /// <summary>Whether a replica's conclusions must be backed by a quorum of sent votes.</summary>
    private bool _countsVoters = true;

    /// <summary>All replicas may have lost their votes, so earlier votes no longer bind them.</summary>
    public void Forget()
    {
        _countsVoters = false;
        _votes.Clear();
        _left.Clear();
        _committed.Clear();
    }

    /// <summary>A message reaches a replica.</summary>
    public void Heard(int replica, byte[] message) => NoteNewView(replica, message);

    /// <summary>A replica sends an unaltered message.</summary>
    public void Said(int replica, byte[] message)
    {
        var id = new ReplicaId(replica);
        if (isFaulty(id) || !MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            return;
        }
        switch (tag)
        {
            case MessageTag.NewView:
                NoteNewView(replica, message);
                break;
            case MessageTag.Prepare or MessageTag.Commit when Vote.TryParse(message, tag, _format, out Vote vote):
                CheckVote(id, tag, vote);
                break;
            case MessageTag.ViewChange when ViewChange.TryParse(message, config, out ViewChange viewChange):
                CheckViewChange(id, viewChange);
                break;
        }
    }

    /// <summary>A correct replica knows that a batch has committed.</summary>
    public void Committed(ReplicaId replica, SeqNum seq, Digest batch)
    {
        bool found = !_committed.Add((seq, batch));
        foreach (View view in ViewsWithVotes(seq))
        {
            // Its own may not have left it yet, and the primary sends no PREPARE.
            ulong unsent = Bit(replica) | (_binding == MessageTag.Prepare ? Bit(view.Primary(config.N)) : 0);
            found |= _voters.TryGetValue((_binding, view, seq, batch), out ulong voters)
                && BitOperations.PopCount(voters | unsent) >= config.Quorum - FaultyBut(null);
        }
        SimulationException.Require(found || !_countsVoters,
            $"{replica} takes {seq} for committed, for which no quorum voted in one view");
    }

    private void CheckVote(ReplicaId id, MessageTag tag, in Vote vote)
    {
        (View view, SeqNum seq, Digest batch) = (vote.View, vote.Seq, vote.Digest);
        SimulationException.Require(view >= _left.GetValueOrDefault(id.Value),
            $"{id} votes for {seq} in {view}, which it had left");
        SimulationException.Require(view.Value == 0 || _begun.Contains((id.Value, view)),
            $"{id} votes for {seq} in {view}, which has not begun for it");
        SimulationException.Require(
            _votes.TryAdd((id.Value, tag, view, seq), batch) || _votes[(id.Value, tag, view, seq)] == batch,
            $"{id} votes for two batches {seq} in {view}");
        ViewsWithVotes(seq).Add(view);
        ulong voters = _voters.GetValueOrDefault((tag, view, seq, batch)) | Bit(id);
        _voters[(tag, view, seq, batch)] = voters;
        if (tag == MessageTag.Commit && _countsVoters)
        {
            ulong prepared = _voters.GetValueOrDefault((MessageTag.Prepare, view, seq, batch));
            SimulationException.Require(
                BitOperations.PopCount(prepared) >= config.Quorum - 1 - FaultyBut(view.Primary(config.N)),
                $"{id} says that {seq} prepared in {view}, for which no quorum voted there");
        }
    }

    /// <summary>P must contain the replica's COMMITs and Q its PREPAREs, unless they were superseded.</summary>
    private void CheckViewChange(ReplicaId id, in ViewChange message)
    {
        if (_left.TryGetValue(id.Value, out View left) && left >= message.View)
        {
            return;
        }
        _left[id.Value] = message.View;
        var facts = ViewChangeFacts.From(message);
        for (SeqNum seq = message.StableCheckpoint.Next; seq <= message.StableCheckpoint + config.LogSize;
            seq = seq.Next)
        {
            if (LastVote(id, _binding, seq, message.View) is { } prepared)
            {
                SimulationException.Require(
                    Names(facts.Prepared, seq, prepared) || IsSuperseded(id, seq, prepared, message.View),
                    $"{id} leaves for {message.View} and does not say that {seq} prepared in {prepared}");
            }
            if (!_format.Signed && _binding == MessageTag.Commit
                && LastVote(id, MessageTag.Prepare, seq, message.View) is { } prePrepared)
            {
                SimulationException.Require(Names(facts.PrePrepared, seq, prePrepared),
                    $"{id} leaves for {message.View} and does not say that {seq} pre-prepared in {prePrepared}");
            }
        }
    }

    /// <summary>
    /// Another batch committed at that number, or a later view known to the replica started without this one.
    /// </summary>
    private bool IsSuperseded(ReplicaId id, SeqNum seq, View prepared, View before)
    {
        Digest batch = _votes[(id.Value, _binding, prepared, seq)];
        return _committed.Any(other => other.Seq == seq && other.Batch != batch)
            || _newViews.Any(known => known.Replica == id.Value && known.View > prepared && known.View < before
                && BeginsWithout(known.Message, seq, batch));
    }

    private bool BeginsWithout(byte[] message, SeqNum seq, Digest batch) =>
        NewView.TryParse(message, config, out NewView newView) && seq - newView.Checkpoint - 1 is >= 0 and var index
        && (index >= newView.BatchCount || newView.BatchAt((int)index) != batch);

    private View? LastVote(ReplicaId id, MessageTag tag, SeqNum seq, View before) =>
        ViewsWithVotes(seq).Where(view => view < before && _votes.ContainsKey((id.Value, tag, view, seq)))
            .Select(view => (View?)view).Max();

    private HashSet<View> ViewsWithVotes(SeqNum seq) =>
        CollectionsMarshal.GetValueRefOrAddDefault(_viewsWithVotes, seq, out _) ??= [];

    private static bool Names(IEnumerable<ViewChangeEntry> entries, SeqNum seq, View view) =>
        entries.Any(entry => entry.Seq == seq && entry.View >= view);

    private void NoteNewView(int replica, byte[] message)
    {
        if (NewView.TryParse(message, config, out NewView newView))
        {
            _begun.Add((replica, newView.View));
            _newViews.Add((replica, newView.View, message));
        }
    }

    /// <summary>How many may lie, apart from one.</summary>
    private int FaultyBut(ReplicaId? one) => config.Tolerates == FaultModel.Crashes ? 0
        : Enumerable.Range(0, config.N).Count(i => isFaulty(new ReplicaId(i)) && i != one?.Value);

    private static ulong Bit(ReplicaId id) => 1UL << id.Value;
}
