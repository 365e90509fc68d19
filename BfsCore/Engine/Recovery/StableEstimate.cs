using System.Numerics;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Recovery;

/// <summary>
/// The estimation protocol of §4.3.2: derives, from the other replicas' checkpoints and prepared numbers, an upper
/// bound on any stable checkpoint that this replica may have had. A recovering replica adds its own values, as in the
/// thesis. One that may have lost its log does not, since those values may be lost; so a faulty replica can keep it
/// non-voting, but cannot make it vote too early.
/// </summary>
internal sealed class StableEstimate(int n, int f, ReplicaId self)
{
    private readonly Quorums _quorums = Quorums.Byzantine(f);
    private readonly SeqNum[] _checkpoint = new SeqNum[n];
    private readonly SeqNum[] _prepared = new SeqNum[n];
    private readonly View[] _view = new View[n];
    private ulong _answered;
    private ulong _nonVoting;
    private ulong _blank;
    private ulong _voting;
    private ulong _withoutHistory;
    private ulong _withoutLog;

    /// <inheritdoc cref="ClusterConfig.FirstCheckpoint"/>
    internal SeqNum First { get; init; }

    /// <summary>
    /// Records an answer: the smallest checkpoint and the highest prepared number of each replica count.
    /// </summary>
    public void Add(ReplicaId replica, SeqNum checkpoint, SeqNum prepared, View view, bool silent)
    {
        int j = replica.Value;
        ulong bit = 1UL << j;
        bool first = (_answered & bit) == 0;
        _checkpoint[j] = first ? checkpoint : SeqNum.Min(_checkpoint[j], checkpoint);
        _prepared[j] = first ? prepared : SeqNum.Max(_prepared[j], prepared);
        _view[j] = view;
        _answered |= bit;
        HighestView = View.Max(HighestView, view);
        _nonVoting = silent ? _nonVoting | bit : _nonVoting & ~bit;
        _voting = silent ? _voting & ~bit : _voting | bit;
        _blank = checkpoint.Value == 0 && prepared.Value == 0 && view.Value == 0 ? _blank | bit : _blank & ~bit;
        _withoutHistory = checkpoint <= First && prepared <= First ? _withoutHistory | bit : _withoutHistory & ~bit;
    }

    internal void Add(in ReplyStable reply)
    {
        ulong bit = 1UL << reply.Replica.Value;
        // The values that it reported while blank are no bound.
        _answered &= ~(_withoutLog & bit);
        Add(reply.Replica, reply.Checkpoint, reply.Prepared, reply.View, reply.Silent);
        _withoutLog = reply.Blank ? _withoutLog | bit : _withoutLog & ~bit;
    }

    /// <summary>
    /// Starts a new round of queries. Reports of lost votes count only within one round: replicas that were faulty at
    /// different times must not add up to more than f.
    /// </summary>
    public void BeginRound() => _nonVoting = _blank = _voting = _withoutHistory = 0;

    /// <summary>
    /// Whether 2f others have lost no votes. Otherwise more than f replicas may have, and the checkpoints that they and
    /// a faulty replica report are no bound.
    /// </summary>
    public bool MostRemember => BitOperations.PopCount(_voting) >= _quorums.RestOfQuorum;

    /// <summary>
    /// Whether staying non-voting serves no purpose. Either 2f others are non-voting too, so that more than f may have
    /// lost votes (a power failure of all, or a cluster's first start) and no quorum is left to contradict; or no
    /// replica has any history.
    /// </summary>
    public bool IsPointless => MostMayHaveLostVotes || NoneHasHistory;

    /// <summary>2f others may have lost the tail of their logs, but no more.</summary>
    internal bool MostMayHaveLostVotes => BitOperations.PopCount(_nonVoting & ~_withoutLog) >= _quorums.RestOfQuorum;

    /// <summary>All others have answered, and nothing has prepared at any of them.</summary>
    internal bool NoneHasHistory => BitOperations.PopCount(_withoutHistory & ~(1UL << self.Value)) == n - 1;

    /// <summary>One of the others has lost its whole log, or never had one.</summary>
    internal bool AnyIsBlank => _withoutLog != 0;

    /// <summary>How many others have lost no votes, as of this round.</summary>
    internal int Remembering => BitOperations.PopCount(_voting & ~(1UL << self.Value));

    /// <summary>How many others may have lost votes, blank ones included, as of this round.</summary>
    internal int Forgetful => BitOperations.PopCount(_nonVoting);

    /// <summary>How many others have answered in this round, and are not blank.</summary>
    internal int WithDisks => BitOperations.PopCount((_voting | _nonVoting) & ~_withoutLog & ~(1UL << self.Value));

    internal View HighestView { get; private set; }

    internal SeqNum HighestCheckpoint => _checkpoint.Where((_, replica) => Has(replica)).DefaultIfEmpty().Max();

    /// <summary>Whether each other replica's last answer came from this view or a later one.</summary>
    internal bool AllHaveReached(View view) => _view.Where((_, replica) => replica != self.Value).All(v => v >= view);

    /// <summary>No replica that answered has any history.</summary>
    public bool AllAreBlank => _blank == _answered;

    /// <summary>
    /// c_M: a checkpoint that one replica reports, that 2f others do not exceed, and that f others have prepared up to.
    /// </summary>
    public bool TryFind(out SeqNum checkpoint)
    {
        checkpoint = default;
        bool found = false;
        for (int j = 0; j < n; j++)
        {
            if (Has(j) && Count(k => k != j && _checkpoint[k] <= _checkpoint[j]) >= _quorums.RestOfQuorum
                && Count(k => k != j && _prepared[k] >= _checkpoint[j]) >= _quorums.RestOfWeak
                && (!found || _checkpoint[j] < checkpoint))
            {
                (checkpoint, found) = (_checkpoint[j], true);
            }
        }
        return found;
    }

    private bool Has(int replica) => (_answered & ~_withoutLog & (1UL << replica)) != 0;

    private int Count(Func<int, bool> holds) => Enumerable.Range(0, n).Count(k => Has(k) && holds(k));
}
