using BfsCore;
using BfsCore.Messages;

namespace BfsSim.Checkers;

/// <summary>
/// Checks correct replicas' statements about their state. A read's reply is marked tentative if it depends on an
/// uncommitted batch (§5.1.3). No read is answered from a state that lacks a batch which had prepared at that replica
/// when the read arrived and later committed (docs/internals/agreement.md, "Reads of tentative state"). Only committed
/// states are announced as checkpoints (pitfall 27). A client accepts a result only if f+1 correct replicas reported it
/// for the same execution, in committed states or in one tentative state (§5.1.2, §5.1.3). The clients' histories check
/// the results themselves.
/// </summary>
internal sealed class StatementChecker(AgreementChecker agreement, ClusterConfig config)
{
    private readonly MessageFormat _format = config.Format;
    private readonly Dictionary<(int Client, int Slot, ulong Timestamp), List<Answer>> _answers = [];
    private readonly Dictionary<(int Replica, int Client, int Slot, ulong Timestamp), (SeqNum, Digest, View)>
        _asked = [];

    /// <summary>Their replies have a verifier for a state, even if a garbled copy looked like a read.</summary>
    private readonly HashSet<(int Client, int Slot, ulong Timestamp)> _ordered = [];

    /// <summary>The last sequence number of each NEW-VIEW that a replica sent or received.</summary>
    private readonly List<(int Replica, View View, SeqNum Last)> _newViews = [];
    private readonly List<(int Replica, SeqNum State, SeqNum Prepared, Digest Batch)> _before = [];

    /// <summary>A message reaches a replica.</summary>
    public void Heard(int replica, byte[] message)
    {
        NoteNewView(replica, message);
        if (!Request.TryParse(message, _format, out Request request))
        {
            return;
        }
        if (request.ReadOnly)
        {
            _asked.TryAdd((replica, request.Client.Value, request.Slot, request.Timestamp),
                agreement.LastPrepared(new ReplicaId(replica)));
        }
        else
        {
            _ordered.Add((request.Client.Value, request.Slot, request.Timestamp));
        }
    }

    private void NoteNewView(int replica, byte[] message)
    {
        if (NewView.TryParse(message, config, out NewView newView))
        {
            _newViews.Add((replica, newView.View, newView.Checkpoint + newView.BatchCount));
        }
    }

    /// <summary>A replica sends an unaltered message.</summary>
    public void Said(int replica, byte[] message)
    {
        var id = new ReplicaId(replica);
        if (agreement.IsFaulty(id))
        {
            return;
        }
        NoteNewView(replica, message);
        if (Checkpoint.TryParse(message, _format, out Checkpoint checkpoint))
        {
            SimulationException.Require(agreement.IsCommittedState(id, checkpoint.Seq),
                $"{id} announces checkpoint {checkpoint.Seq} before its batch has committed");
        }
        else if (Reply.TryParse(message, _format, out Reply reply)
            && (reply.Flags & (ReplyFlags.Stale | ReplyFlags.MustSign)) == 0)
        {
            if (!_answers.TryGetValue(Question(reply), out List<Answer>? answers))
            {
                _answers[Question(reply)] = answers = [];
            }
            answers.Add(new Answer(replica, reply.Digest, reply.View, reply.State,
                (reply.Flags & ReplyFlags.Tentative) == 0));
            if (reply.State.Value > 0 && !_ordered.Contains(Question(reply))
                && _asked.ContainsKey((replica, reply.Client.Value, reply.Slot, reply.Timestamp)))
            {
                CheckRead(id, reply);
            }
        }
    }

    /// <summary>A reply has completed an operation of a correct client.</summary>
    public void Accepted(byte[] last)
    {
        SimulationException.Require(Reply.TryParse(last, _format, out Reply reply), "something else than a reply");
        _answers.Remove(Question(reply), out List<Answer>? answers);
        Digest digest = reply.Digest;
        List<Answer> equal = [.. (answers ?? []).Where(a => a.Digest == digest)];
        int final = Count(equal.Where(a => a.IsFinal));
        bool enough = final > config.F || (!config.ReadOnlyOptimization && final > 0)
            || equal.GroupBy(a => (a.View, a.State)).Any(g => Count(g) > config.F);
        SimulationException.Require(enough, $"{reply.Client} takes a result of slot {reply.Slot} that {config.F + 1} "
            + $"correct replicas did not name of one execution: {string.Join(", ", equal)}");
    }

    private static int Count(IEnumerable<Answer> answers) => answers.Select(a => a.Replica).Distinct().Count();

    private static (int, int, ulong) Question(in Reply reply) => (reply.Client.Value, reply.Slot, reply.Timestamp);

    /// <summary>A correct replica's reply.</summary>
    private readonly record struct Answer(int Replica, Digest Digest, View View, SeqNum State, bool IsFinal);

    private void CheckRead(ReplicaId id, in Reply reply)
    {
        SimulationException.Require(
            (reply.Flags & ReplyFlags.Tentative) != 0 || reply.State <= agreement.LastCommitted(id),
            $"{id} answers a read from {reply.State}, which has not committed there, and does not say so");
        if (_asked.TryGetValue((id.Value, reply.Client.Value, reply.Slot, reply.Timestamp),
            out (SeqNum Seq, Digest Batch, View View) prepared) && reply.State < prepared.Seq
            // A new view without it knows that it had not committed, though the same may be proposed again.
            && !_newViews.Exists(v => v.Replica == id.Value && v.View > prepared.View && v.Last < prepared.Seq))
        {
            // Right if a new view has chosen something else.
            _before.Add((id.Value, reply.State, prepared.Seq, prepared.Batch));
        }
    }

    /// <summary>Call at the end of the run, when the committed batches are known.</summary>
    public void CheckReads()
    {
        foreach ((int replica, SeqNum state, SeqNum prepared, Digest batch) in _before)
        {
            SimulationException.Require(!agreement.HasCommitted(prepared, batch),
                $"replica {replica} answered a read from {state}, though {prepared} had prepared there");
        }
    }
}
