using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Syncing;

/// <summary>
/// Tracks what each replica has on disk. Batches on 2f+1 disks survive a power failure of all replicas; but afterwards
/// a replica can rely on that only if it logged a durability mark, or if all replicas had them in P
/// (docs/internals/durability.md, "What is on the disks"). In a crash-only cluster a quorum of disks suffices without a
/// mark.
/// </summary>
internal sealed class DiskProgress(ReplicaId self, ClusterConfig config, IVoteLog log, ReplicaMode mode)
{
    /// <summary>Each replica's reported disk progress in this view.</summary>
    private readonly SeqNum[] _claims = new SeqNum[config.N];

    private readonly bool _syncsToDisk = config.Durability == Durability.Disk;
    private readonly Quorums _quorums = config.Quorums;

    /// <summary>The log sync in flight, and what will be on disk when it completes.</summary>
    private (long Number, SeqNum Committed, SeqNum Marked, bool HasView)? _sync;

    /// <summary>The first and the last number that somebody waits for and that no sync covers yet.</summary>
    private (SeqNum First, SeqNum Last) _wanted;

    /// <summary>All batches committed through this number are on this replica's disk.</summary>
    public SeqNum Own { get; private set; }

    /// <summary>
    /// How much of <see cref="Own"/> counts towards durability. In a cluster without durability marks, this disk may be
    /// the only one that the next view hears of. So it counts only if it records the current view and the replica is
    /// voting.
    /// </summary>
    public SeqNum Vouched => _quorums.NeedsMark || (HasView && mode.IsVoting) ? Own : default;

    /// <summary>The durability mark on this replica's disk: 2f+1 replicas have synced through this number.</summary>
    public SeqNum Marked { get; private set; }

    /// <summary>The batches committed through this number survive any power failure.</summary>
    public SeqNum Durable { get; private set; }

    /// <summary>2f+1 replicas, possibly including this one, report having synced through this number.</summary>
    public SeqNum Quorum => Nth(config.Quorum);

    /// <summary>The synced log records that the current view was entered.</summary>
    public bool HasView { get; private set; } = true;

    public bool IsSyncing => _sync is not null;

    private SeqNum Covered => _sync is { } sync && sync.Committed > Own ? sync.Committed : Own;

    /// <summary>Sets the progress found on disk at startup.</summary>
    public void Begin(SeqNum committed, SeqNum marked) =>
        (Own, Marked, Durable, _claims[self.Value]) = (committed, marked, marked, committed);

    /// <summary>Batches found in the log at startup have turned out to be committed.</summary>
    public void Confirm(SeqNum committed) => Own = _claims[self.Value] = SeqNum.Max(Own, committed);

    /// <summary>
    /// Lowers this replica's progress, because its committed batches above this number differ from the others'.
    /// </summary>
    public void RollBack(SeqNum committed)
    {
        Own = _claims[self.Value] = SeqNum.Min(Own, committed);
        if (_sync is { } sync && sync.Committed > committed)
        {
            _sync = sync with { Committed = committed };
        }
    }

    /// <summary>Discards what is known of the other replicas' disks above this number.</summary>
    public void ResetDurableAbove(SeqNum seq)
    {
        (Durable, Marked) = (SeqNum.Min(Durable, seq), SeqNum.Min(Marked, seq));
        if (_sync is { } sync && sync.Marked > seq)
        {
            _sync = sync with { Marked = seq };
        }
    }

    /// <summary>Registers a waiter for the batches through this number to reach the disk.</summary>
    public void Want(SeqNum seq)
    {
        SeqNum covered = Covered;
        if (seq > covered)
        {
            _wanted = _wanted.Last <= covered ? (seq, seq)
                : (SeqNum.Min(_wanted.First, seq), SeqNum.Max(_wanted.Last, seq));
        }
    }

    /// <summary>Whether to sync the log now: an awaited batch has committed. An earlier sync would be wasted.</summary>
    public bool IsDue(SeqNum committed) => !HasView || (_wanted.Last > Covered && _wanted.First <= committed);

    /// <summary>Starts a log sync, unless one is in flight.</summary>
    /// <param name="marked">The last durability mark in the log.</param>
    public void Sync(SeqNum committed, SeqNum marked)
    {
        if (_sync is null)
        {
            _sync = (_syncsToDisk ? log.RequestSync() : 0, committed, marked, true);
            // Awaited numbers between the first and the last are not tracked: they are synced with the last.
            if (_wanted.First <= committed)
            {
                _wanted.First = _wanted.Last;
            }
        }
    }

    /// <summary>Completes the sync in flight, if the disk has finished it.</summary>
    public bool TryEndSync()
    {
        if (_sync is not { } sync || (_syncsToDisk && log.Synced < sync.Number))
        {
            return false;
        }
        _sync = null;
        Own = _claims[self.Value] = sync.Committed;
        (Marked, HasView) = (sync.Marked, sync.HasView);
        UpdateDurable();
        return true;
    }

    public void Claim(ReplicaId replica, SeqNum committed)
    {
        if (committed > _claims[replica.Value])
        {
            _claims[replica.Value] = committed;
            UpdateDurable();
        }
    }

    /// <summary>A bit for each replica that has not reported syncing through a number.</summary>
    public ulong Lacking(SeqNum seq)
    {
        ulong lacking = 0;
        for (int j = 0; j < _claims.Length; j++)
        {
            lacking |= _claims[j] < seq ? 1UL << j : 0;
        }
        return lacking;
    }

    /// <summary>Discards reports and marks, because the next view may start with fewer batches.</summary>
    public void LeaveView()
    {
        Array.Clear(_claims);
        _claims[self.Value] = Own;
        ResetDurableAbove(default);
        UpdateDurable();
    }

    public void EnterView()
    {
        HasView = false;
        _sync = _sync is { } sync ? sync with { HasView = false } : null;
    }

    private void UpdateDurable()
    {
        _claims[self.Value] = Vouched;
        // An ON-DISK may cover batches that its sender does not have in P. So in a Byzantine cluster with MACs, even
        // the reports of all replicas do not replace the mark.
        SeqNum all = _quorums.NeedsMark && !config.Format.Signed ? default : Nth(_quorums.SufficientDisks);
        Durable = SeqNum.Max(Durable, _syncsToDisk ? SeqNum.Min(Own, SeqNum.Max(all, Marked)) : Own);
    }

    /// <summary>The highest number that the given count of replicas report having synced.</summary>
    private SeqNum Nth(int count)
    {
        Span<SeqNum> sorted = stackalloc SeqNum[_claims.Length];
        _claims.CopyTo(sorted);
        sorted.Sort();
        return sorted[^count];
    }
}
