using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// The estimation of §4.3.2: from what the others say of their checkpoints and of what prepared there, a number that no
/// stable checkpoint this replica may once have had is above. A recovering replica adds its own values, as in the
/// thesis; one that may have lost its log does not: its own are what may be lost; so a liar can keep it silent, but not
/// make it speak too early.
/// </summary>
public sealed class StableEstimate(int n, int f, ReplicaId self)
{
    private readonly Quorums _quorums = Quorums.Byzantine(f);
    private readonly SeqNum[] _checkpoint = new SeqNum[n];
    private readonly SeqNum[] _prepared = new SeqNum[n];
    private ulong _answered;
    private ulong _silent;
    private ulong _blank;
    private ulong _remembering;
    private ulong _withoutHistory;
    private ulong _withoutLog;

    /// <summary>
    /// Records an answer: the smallest checkpoint and the highest prepared number of each replica count.
    /// </summary>
    public void Add(ReplicaId replica, SeqNum checkpoint, SeqNum prepared, View view, bool silent)
    {
        int j = replica.Value;
        ulong bit = 1UL << j;
        bool first = (_answered & bit) == 0;
        _checkpoint[j] = first || checkpoint < _checkpoint[j] ? checkpoint : _checkpoint[j];
        _prepared[j] = first || prepared > _prepared[j] ? prepared : _prepared[j];
        _answered |= bit;
        _silent = silent ? _silent | bit : _silent & ~bit;
        _remembering = silent ? _remembering & ~bit : _remembering | bit;
        _blank = checkpoint.Value == 0 && prepared.Value == 0 && view.Value == 0 ? _blank | bit : _blank & ~bit;
        _withoutHistory = checkpoint.Value == 0 && prepared.Value == 0 ? _withoutHistory | bit : _withoutHistory & ~bit;
    }

    internal void Add(in ReplyStable reply)
    {
        ulong bit = 1UL << reply.Replica.Value;
        // What it said while it was blank bounds nothing.
        _answered &= ~(_withoutLog & bit);
        Add(reply.Replica, reply.Checkpoint, reply.Prepared, reply.View, reply.Silent);
        _withoutLog = reply.Blank ? _withoutLog | bit : _withoutLog & ~bit;
    }

    /// <summary>
    /// The question goes out once more. Who has forgotten its votes must say so in the same round as others: replicas
    /// that were faulty one after the other are never more than f.
    /// </summary>
    public void BeginRound() => _silent = _blank = _remembering = _withoutHistory = 0;

    /// <summary>
    /// Whether 2f others have forgotten nothing. With fewer more than f may have forgotten, and what a liar and those
    /// who have say of their checkpoints bounds nothing.
    /// </summary>
    public bool MostRemember => BitOperations.PopCount(_remembering) >= _quorums.RestOfQuorum;

    /// <summary>
    /// Whether nobody needs this replica's silence: 2f others are silent too, so that more than f would have forgotten
    /// their votes (a power failure of all, or the first start of a cluster), and no quorum is left to contradict; or
    /// nobody has done anything yet.
    /// </summary>
    public bool IsPointless => MostForgot || NoneHasHistory;

    /// <summary>2f others may have lost the end of their logs, and no more than that.</summary>
    internal bool MostForgot => BitOperations.PopCount(_silent & ~_withoutLog) >= _quorums.RestOfQuorum;

    /// <summary>All others have answered, and nothing has prepared at any of them.</summary>
    internal bool NoneHasHistory => BitOperations.PopCount(_withoutHistory & ~(1UL << self.Value)) == n - 1;

    /// <summary>One of the others has lost its whole log, or never had one.</summary>
    internal bool AnyIsBlank => _withoutLog != 0;

    /// <summary>Nobody who answered has done anything yet.</summary>
    public bool AllAreBlank => _blank == _answered;

    /// <summary>
    /// c_M: a checkpoint that one replica names, that 2f others do not exceed, and that f others have prepared up to.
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

    private int Count(Func<int, bool> holds)
    {
        int count = 0;
        for (int k = 0; k < n; k++)
        {
            count += Has(k) && holds(k) ? 1 : 0;
        }
        return count;
    }
}
