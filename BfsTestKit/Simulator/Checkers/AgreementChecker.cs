using System.Numerics;
using BfsCore;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsSim.Checkers;

/// <summary>
/// Checks safety among correct replicas (§2.2) at every step. Batches prepared at one view and number are equal. A
/// committed batch prepared at f+1 replicas in one view, and no other prepares there in a later view. Batches executed
/// at one number are equal (tentative ones within a view). Each replica executes and commits in sequence, except after
/// a state transfer or rollback. Checkpoints of committed states are equal. The clients' histories, not this class,
/// check the batches' contents. In a crash-only cluster a batch counts as prepared where it is accepted.
/// </summary>
internal sealed class AgreementChecker(ClusterConfig config) : IReplicaObserver, IRestartObserver
{
    /// <summary>A crash-only view drops whatever follows a gap, so only an execution locks a batch in.</summary>
    private readonly bool _quorumLocksIn = config.Tolerates == FaultModel.Byzantine;
    private readonly bool[] _faulty = new bool[config.N];
    private readonly SeqNum[] _executed = new SeqNum[config.N];
    private readonly (SeqNum Seq, Digest Batch)[] _lastExecuted = new (SeqNum, Digest)[config.N];
    private readonly SeqNum[] _committed = new SeqNum[config.N];
    private readonly SeqNum[] _stable = new SeqNum[config.N];
    private readonly (SeqNum Seq, Digest Batch, View View)[] _lastPrepared = new (SeqNum, Digest, View)[config.N];
    private readonly Dictionary<SeqNum, Digest> _batches = [];
    private readonly Dictionary<(View, SeqNum), Digest> _prepared = [];
    private readonly Dictionary<SeqNum, SortedDictionary<long, ulong>> _preparedAt = [];
    private readonly Dictionary<(View, SeqNum), Digest> _tentative = [];
    private readonly Dictionary<SeqNum, Digest> _checkpoints = [];
    private readonly Dictionary<SeqNum, Digest>[] _ownCheckpoints =
        [.. config.Replicas.Select(_ => new Dictionary<SeqNum, Digest>())];

    /// <summary>
    /// Batches that had prepared at f+1 replicas before a power failure, and may or may not have survived.
    /// </summary>
    private readonly HashSet<(SeqNum, Digest)> _mayHaveSurvived = [];

    /// <summary>Batches executed before they had committed.</summary>
    public long TentativeExecutions { get; private set; }

    /// <summary>States that replicas fetched from others and went on from.</summary>
    public long StateTransfers { get; private set; }

    /// <summary>The number of rollbacks of executed batches.</summary>
    public long Rollbacks { get; private set; }

    /// <summary>Receives every step, for debugging; may be null.</summary>
    public Action<string>? Trace { get; set; }

    /// <summary>Called for every batch that a correct replica knows to be committed.</summary>
    public Action<ReplicaId, SeqNum, Digest>? Committed { get; set; }

    /// <summary>The highest stable checkpoint of any correct replica.</summary>
    public SeqNum HighestStable { get; private set; }

    /// <summary>Nothing that this replica does counts any more.</summary>
    public void MarkFaulty(ReplicaId replica)
    {
        _faulty[replica.Value] = true;
        // A batch that only it and f others prepared cannot have committed with faulty replicas' help: earlier faulty
        // ones have recovered, so everything they voted for is stable (§4.3.2).
        foreach (SortedDictionary<long, ulong> views in _preparedAt.Values)
        {
            foreach (long view in views.Keys.ToList())
            {
                views[view] &= ~(1UL << replica.Value);
            }
        }
    }

    /// <summary>The replica never runs again. It has not lied, so its votes still count.</summary>
    public void MarkStopped(ReplicaId replica) => _faulty[replica.Value] = true;

    /// <summary>The replica has recovered (§4.3.2), and is checked again from its current state on.</summary>
    public void MarkCorrect(ReplicaId replica, ReplicaNode node)
    {
        int i = replica.Value;
        _faulty[i] = false;
        (_executed[i], _committed[i], _stable[i]) = (node.Replica.LastExecuted, node.Replica.LastCommitted,
            node.Replica.StableCheckpoint);
        _ownCheckpoints[i].Clear();
        for (int k = 0; k < node.State.CheckpointCount; k++)
        {
            SeqNum seq = node.State.CheckpointAt(k);
            _ownCheckpoints[i][seq] = node.State.CheckpointDigest(seq);
            if (seq <= _committed[i] && seq.Value > 0)
            {
                Agree(_checkpoints, seq, _ownCheckpoints[i][seq], replica, "checkpoint after a recovery");
            }
        }
    }

    /// <summary>
    /// After a total power failure other batches may replace lost ones. The clients' histories check that no durable
    /// operation is among them.
    /// </summary>
    public void ForgetAll()
    {
        foreach ((SeqNum seq, SortedDictionary<long, ulong> views) in _preparedAt)
        {
            foreach ((long view, _) in views.Where(v => BitOperations.PopCount(v.Value) > config.F))
            {
                _mayHaveSurvived.Add((seq, _prepared[(new View(view), seq)]));
            }
        }
        Array.Clear(_lastPrepared);
        _batches.Clear();
        _prepared.Clear();
        _preparedAt.Clear();
        _tentative.Clear();
        _checkpoints.Clear();
    }

    /// <summary>Whether a correct replica is non-voting, because it may have lost votes.</summary>
    public Func<ReplicaId, bool> IsSilent { get; set; } = _ => false;

    /// <summary>Whether a replica withholds its progress, because the others may restart below it.</summary>
    public Func<ReplicaId, bool> IsAdopting { get; set; } = _ => false;

    public bool IsFaulty(ReplicaId replica) => _faulty[replica.Value];

    /// <summary>The last batch that this replica knows to have committed.</summary>
    public SeqNum LastCommitted(ReplicaId replica) => _committed[replica.Value];

    /// <summary>The highest number that prepared at this replica, and the last batch that did, with its view.</summary>
    public (SeqNum Seq, Digest Batch, View View) LastPrepared(ReplicaId replica) => _lastPrepared[replica.Value];

    public bool HasCommitted(SeqNum seq, Digest batch) => _batches.TryGetValue(seq, out Digest found) && found == batch;

    /// <summary>Whether the state after a batch is there to stay, as this replica or another knows.</summary>
    public bool IsCommittedState(ReplicaId replica, SeqNum seq) =>
        seq <= _committed[replica.Value] || _checkpoints.ContainsKey(seq) || IsAside(replica);

    public void OnPrepared(ReplicaId replica, View view, SeqNum seq, Digest batch)
    {
        Trace?.Invoke($"{replica} prepared {seq} in {view}: {batch}");
        if (_faulty[replica.Value])
        {
            return;
        }
        Agree(_prepared, (view, seq), batch, replica, "prepared batch", isVote: true);
        if (seq >= _lastPrepared[replica.Value].Seq)
        {
            _lastPrepared[replica.Value] = (seq, batch, view);
        }
        if (!_preparedAt.TryGetValue(seq, out SortedDictionary<long, ulong>? views))
        {
            _preparedAt[seq] = views = [];
        }
        views[view.Value] = views.GetValueOrDefault(view.Value) | (1UL << replica.Value);
        if (_quorumLocksIn)
        {
            RequireLockedIn(seq);
        }
    }

    /// <summary>
    /// Where f+1 correct replicas prepared a batch it may have committed (§2.3.3), and every later view must choose it.
    /// In an earlier view another batch may still prepare, at fewer.
    /// </summary>
    private void RequireLockedIn(SeqNum seq)
    {
        Digest? locked = null;
        foreach ((long view, ulong who) in _preparedAt[seq])
        {
            Digest batch = _prepared[(new View(view), seq)];
            SimulationException.Require(locked is null || locked == batch,
                $"in v{view} {seq} prepared as {batch}, though in an earlier view f+1 correct replicas prepared "
                + $"{locked}");
            if (BitOperations.PopCount(who) > config.F)
            {
                locked = batch;
            }
        }
    }

    private void RequirePrepared(ReplicaId replica, SeqNum seq, Digest batch)
    {
        bool found = _preparedAt.TryGetValue(seq, out SortedDictionary<long, ulong>? views)
            && views.Any(v => _prepared[(new View(v.Key), seq)] == batch
            && BitOperations.PopCount(v.Value) > config.F);
        SimulationException.Require(found || IsAside(replica) || _mayHaveSurvived.Contains((seq, batch)),
            $"{replica} takes {seq} for committed as {batch}, which f+1 correct replicas prepared in no view");
    }

    public void OnRolledBack(ReplicaId replica, SeqNum checkpoint)
    {
        Trace?.Invoke($"{replica} goes back to {checkpoint}");
        if (_faulty[replica.Value])
        {
            return;
        }
        SimulationException.Require(checkpoint >= _stable[replica.Value] && checkpoint <= _executed[replica.Value],
            $"{replica} went back to {checkpoint} from {_executed[replica.Value]}, stable {_stable[replica.Value]}");
        _executed[replica.Value] = _committed[replica.Value] = checkpoint;
        Rollbacks++;
    }

    public void OnRestarted(ReplicaId replica, SeqNum image)
    {
        Trace?.Invoke($"{replica} starts again from {image}");
        _executed[replica.Value] = _committed[replica.Value] = _stable[replica.Value] = image;
        _ownCheckpoints[replica.Value].Clear();
    }

    public void OnExecuted(ReplicaId replica, View view, SeqNum seq, Digest batch, bool tentative)
    {
        Trace?.Invoke($"{replica} executed {seq} in {view}{(tentative ? " tentatively" : "")}: {batch}");
        if (_faulty[replica.Value])
        {
            return;
        }
        SimulationException.Require(seq == _executed[replica.Value].Next,
            $"{replica} executed {seq} after {_executed[replica.Value]}, committed {_committed[replica.Value]}");
        _executed[replica.Value] = seq;
        _lastExecuted[replica.Value] = (seq, batch);
        if (tentative)
        {
            TentativeExecutions++;
            Agree(_tentative, (view, seq), batch, replica, "tentatively executed batch");
        }
        else
        {
            Agree(_batches, seq, batch, replica, "executed batch");
            RequirePrepared(replica, seq, batch);
        }
    }

    public void OnCommitted(ReplicaId replica, SeqNum seq, Digest batch)
    {
        Trace?.Invoke($"{replica} knows that {seq} committed: {batch}");
        if (_faulty[replica.Value])
        {
            return;
        }
        SimulationException.Require(seq == _committed[replica.Value].Next && seq <= _executed[replica.Value],
            $"{replica} committed {seq} after {_committed[replica.Value]}, executed {_executed[replica.Value]}");
        _committed[replica.Value] = seq;
        // It may have executed it before it recovered.
        (SeqNum last, Digest executed) = _lastExecuted[replica.Value];
        SimulationException.Require(last != seq || executed == batch,
            $"{replica} takes {seq} for committed as {batch}, and has executed {executed}");
        Agree(_batches, seq, batch, replica, "committed batch");
        RequirePrepared(replica, seq, batch);
        Committed?.Invoke(replica, seq, batch);
        if (seq.Value % config.CheckpointPeriod == 0)
        {
            SimulationException.Require(_ownCheckpoints[replica.Value].TryGetValue(seq, out Digest own),
                $"{replica} took no checkpoint at {seq}");
            Agree(_checkpoints, seq, own, replica, "checkpoint");
        }
    }

    public void OnCheckpoint(ReplicaId replica, SeqNum seq, Digest state, bool stable)
    {
        Trace?.Invoke($"{replica} {(stable ? "made stable" : "took")} checkpoint {seq}: {state}");
        if (_faulty[replica.Value])
        {
            return;
        }
        if (!stable)
        {
            // Of a tentative state perhaps: counts once the batch commits.
            _ownCheckpoints[replica.Value][seq] = state;
            return;
        }
        // The same once more where it went back to it, as its state was damaged and was repaired.
        SimulationException.Require(seq > _stable[replica.Value]
            || (seq == _stable[replica.Value] && seq == _executed[replica.Value]),
            $"{replica} made {seq} stable after {_stable[replica.Value]}");
        _stable[replica.Value] = seq;
        if (seq > _committed[replica.Value])
        {
            // Fetched, not executed (§5.3.2).
            StateTransfers++;
            _executed[replica.Value] = _committed[replica.Value] = seq;
        }
        HighestStable = SeqNum.Max(HighestStable, seq);
        Agree(_checkpoints, seq, state, replica, "stable checkpoint");
    }

    /// <summary>The replica may hold batches that the others have lost, and does not report them.</summary>
    private bool IsAside(ReplicaId replica, bool isVote = false) =>
        _mayHaveSurvived.Count > 0 && (IsSilent(replica) || (!isVote && IsAdopting(replica)));

    private void Agree<TKey>(Dictionary<TKey, Digest> known, TKey key, Digest digest, ReplicaId replica,
        string what, bool isVote = false)
        where TKey : notnull
    {
        if (!IsAside(replica, isVote) && !known.TryAdd(key, digest))
        {
            SimulationException.Require(known[key] == digest,
                $"{what} {key} of {replica} is {digest}, another correct replica has {known[key]}");
        }
    }
}
