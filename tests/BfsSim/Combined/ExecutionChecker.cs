using BfsCore;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// What trusted replicas execute, checked at every step. The same batches from the same checkpoint give the same
/// results and the same digest, whether they are executed live, replayed from a disk or caught up with. Replicas agree
/// on each committed batch and stable checkpoint, except where a power failure of more than f may have undone it.
/// </summary>
internal sealed class ExecutionChecker(ClusterConfig config, Machine[] machines) : IReplicaObserver, IRestartObserver
{
    private readonly List<LedgerEntry>[] _executing = [.. machines.Select(_ => new List<LedgerEntry>())];

    /// <summary>Per replica, a hash of its last checkpoint and the batches since; null if that is unknown.</summary>
    private readonly TraceHash?[] _inputs = new TraceHash?[machines.Length];
    private readonly Dictionary<ulong, ulong> _results = [];
    private readonly Dictionary<(View View, SeqNum Seq, Digest Batch), ulong> _resultsInView = [];
    private readonly Dictionary<ulong, Digest> _digests = [];
    private readonly Dictionary<SeqNum, Digest> _committed = [];
    private readonly Dictionary<(int Replica, SeqNum Seq), Digest> _committedBy = [];
    private readonly Dictionary<SeqNum, Digest> _stable = [];
    private SeqNum _undoableThrough;
    private View _latestView;

    public Action<string>? Trace { get; set; }

    public SeqNum HighestStable { get; private set; }

    /// <summary>The batch that this replica last committed at a number; if it has not, that of another.</summary>
    public Digest CommittedAt(int replica, SeqNum seq) =>
        _committedBy.GetValueOrDefault((replica, seq), _committed.GetValueOrDefault(seq));

    /// <summary>More than f replicas may have forgotten their votes.</summary>
    public void AllowUndoing() => _undoableThrough = HighestStable + config.LogSize + config.CheckpointPeriod;

    /// <summary>A replica's service executes an operation of the present batch.</summary>
    public void Executing(int replica, LedgerEntry entry) => _executing[replica].Add(entry);

    public void OnRestarted(ReplicaId replica, SeqNum image)
    {
        Trace?.Invoke($"{replica} starts from image {image}");
        _executing[replica.Value].Clear();
    }

    public void OnRolledBack(ReplicaId replica, SeqNum checkpoint)
    {
        Trace?.Invoke($"{replica} rolls back to {checkpoint}");
        // A batch that met a damaged page has no end.
        _executing[replica.Value].Clear();
    }

    public void OnExecuted(ReplicaId replica, View view, SeqNum seq, Digest batch, bool tentative)
    {
        Trace?.Invoke($"{replica} executed {seq} in {view}{(tentative ? " tentatively" : "")}: {batch}");
        List<LedgerEntry> entries = _executing[replica.Value];
        entries.ForEach(entry => entry.Batches.Add((seq, batch)));
        ulong results = entries.Count > 0 ? entries[^1].Id : 0;
        entries.Clear();
        if (AddInput(replica.Value, seq, batch) is { } inputs && machines[replica.Value].IsTrusted)
        {
            SimulationException.Require(_results.TryAdd(inputs, results) || _results[inputs] == results,
                $"{replica} executes batch {seq} differently than it was executed before in the same state");
        }
        // A replica that has not heard of a cold restart yet may mix its old view's batches with the new history.
        if (machines[replica.Value] is { IsTrusted: true, Replica: { ViewActive: true } own } && own.View == view
            && view >= _latestView)
        {
            _latestView = view;
            SimulationException.Require(
                _resultsInView.TryAdd((view, seq, batch), results) || _resultsInView[(view, seq, batch)] == results,
                $"{replica} executes batch {seq} of {view} after another history than other correct replicas");
        }
    }

    private ulong? AddInput(int replica, SeqNum seq, Digest batch)
    {
        var before = new SeqNum(seq.Value - 1);
        if (before.Value % config.CheckpointPeriod == 0)
        {
            PagedState state = machines[replica].Node.State;
            _inputs[replica] = state.HasCheckpoint(before) ? new TraceHash() : null;
            _inputs[replica]?.Add(before.Value);
            _inputs[replica]?.Add(state.CheckpointDigest(before));
        }
        _inputs[replica]?.Add(batch);
        return _inputs[replica]?.Value;
    }

    public void OnCommitted(ReplicaId replica, SeqNum seq, Digest batch)
    {
        Trace?.Invoke($"{replica} committed {seq}: {batch}");
        if (!machines[replica.Value].IsTrusted)
        {
            return;
        }
        SimulationException.Require(seq <= _undoableThrough || _committed.GetValueOrDefault(seq, batch) == batch,
            $"{replica} commits {batch} at {seq}, another correct replica {_committed[seq]}");
        _committed[seq] = _committedBy[(replica.Value, seq)] = batch;
    }

    public void OnCheckpoint(ReplicaId replica, SeqNum seq, Digest state, bool stable)
    {
        Trace?.Invoke($"{replica} {(stable ? "made stable" : "took")} checkpoint {seq}: {state}");
        if (!machines[replica.Value].IsTrusted)
        {
            return;
        }
        if (stable)
        {
            HighestStable = SeqNum.Max(HighestStable, seq);
            SimulationException.Require(seq <= _undoableThrough || _stable.TryAdd(seq, state) || _stable[seq] == state,
                $"stable checkpoint {seq} of {replica} is {state}, another correct replica had {_stable[seq]}");
        }
        else if (_inputs[replica.Value]?.Value is { } inputs)
        {
            SimulationException.Require(_digests.TryAdd(inputs, state) || _digests[inputs] == state,
                $"{replica} reaches {state} at {seq}, where the same batches led to {_digests[inputs]} before");
        }
    }
}
