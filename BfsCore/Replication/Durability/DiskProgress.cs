namespace BfsCore.Replication;

/// <summary>
/// How far the disks are. What 2f+1 replicas have on theirs outlasts a power failure of all; but after one a replica
/// can hold to that only if it remembers that they had it, or if all of them did (docs/protocol.md, "What is on the
/// disks").
/// </summary>
internal sealed class DiskProgress(ReplicaId self, ClusterConfig config, IVoteLog log)
{
    /// <summary>What each replica said of its disk in this view.</summary>
    private readonly SeqNum[] _claims = new SeqNum[config.N];

    private readonly bool _waits = config.Durability == Durability.Disk;

    /// <summary>The request to the log that is under way, and what is on the disk once it is fulfilled.</summary>
    private (long Number, SeqNum Committed, SeqNum Marked, bool HasView)? _sync;

    /// <summary>The first and the last number that somebody waits for, and that no request to the log covers.</summary>
    private (SeqNum First, SeqNum Last) _wanted;

    /// <summary>All that committed through this number is on this replica's disk.</summary>
    public SeqNum Own { get; private set; }

    /// <summary>Marked on this replica's disk: 2f+1 have all through this number on theirs.</summary>
    public SeqNum Marked { get; private set; }

    /// <summary>No power failure takes what committed through this number.</summary>
    public SeqNum Durable { get; private set; }

    /// <summary>2f+1 replicas, this one among them perhaps, say that they have all through this number.</summary>
    public SeqNum Quorum => Nth(config.Quorum);

    /// <summary>The log on the disk says that the present view was entered.</summary>
    public bool HasView { get; private set; } = true;

    public bool IsSyncing => _sync is not null;

    private SeqNum Covered => _sync is { } sync && sync.Committed > Own ? sync.Committed : Own;

    /// <summary>The replica starts with this on its disk.</summary>
    public void Begin(SeqNum committed, SeqNum marked) =>
        (Own, Marked, Durable, _claims[self.Value]) = (committed, marked, marked, committed);

    /// <summary>What was found in the log at the start turns out to have committed.</summary>
    public void Confirm(SeqNum committed) =>
        Own = _claims[self.Value] = committed > Own ? committed : Own;

    /// <summary>What committed above this number is no longer what the others have.</summary>
    public void GoBack(SeqNum committed)
    {
        Own = _claims[self.Value] = committed < Own ? committed : Own;
        _sync = _sync is { } sync && sync.Committed > committed ? sync with { Committed = committed } : _sync;
    }

    /// <summary>Nothing is known of the others' disks above this number any more.</summary>
    public void ForgetDurableAbove(SeqNum seq)
    {
        Durable = seq < Durable ? seq : Durable;
        Marked = seq < Marked ? seq : Marked;
        _sync = _sync is { } sync && sync.Marked > seq ? sync with { Marked = seq } : _sync;
    }

    /// <summary>Somebody waits until all through this number is on the disk.</summary>
    public void Want(SeqNum seq)
    {
        SeqNum covered = Covered;
        if (seq > covered)
        {
            _wanted = _wanted.Last <= covered ? (seq, seq)
                : (seq < _wanted.First ? seq : _wanted.First, seq > _wanted.Last ? seq : _wanted.Last);
        }
    }

    /// <summary>
    /// Whether it is time to bring the log to the disk: what somebody waits for has committed. Before that a write
    /// would be in vain.
    /// </summary>
    public bool IsDue(SeqNum committed) => !HasView || (_wanted.Last > Covered && _wanted.First <= committed);

    /// <summary>Brings the log to the disk; nothing if that is under way.</summary>
    /// <param name="marked">The last number that the log says 2f+1 replicas have.</param>
    public void Sync(SeqNum committed, SeqNum marked)
    {
        if (_sync is null)
        {
            _sync = (_waits ? log.RequestSync() : 0, committed, marked, true);
            // Of what is wanted between the two it is not known: it comes with the last.
            _wanted.First = _wanted.First <= committed ? _wanted.Last : _wanted.First;
        }
    }

    /// <summary>Whether the disk has got further.</summary>
    public bool TryEndSync()
    {
        if (_sync is not { } sync || (_waits && log.Synced < sync.Number))
        {
            return false;
        }
        _sync = null;
        Own = _claims[self.Value] = sync.Committed;
        (Marked, HasView) = (sync.Marked, sync.HasView);
        UpdateDurable();
        return true;
    }

    /// <summary>What another replica says of its disk.</summary>
    public void Claim(ReplicaId replica, SeqNum committed)
    {
        if (committed > _claims[replica.Value])
        {
            _claims[replica.Value] = committed;
            UpdateDurable();
        }
    }

    /// <summary>Who has not said that it has all through a number, one bit for each.</summary>
    public ulong Lacking(SeqNum seq)
    {
        ulong lacking = 0;
        for (int j = 0; j < _claims.Length; j++)
        {
            lacking |= _claims[j] < seq ? 1UL << j : 0;
        }
        return lacking;
    }

    /// <summary>The next view may begin with less than this one had: claims and marks count no more.</summary>
    public void LeaveView()
    {
        Array.Clear(_claims);
        _claims[self.Value] = Own;
        ForgetDurableAbove(default);
        UpdateDurable();
    }

    public void EnterView()
    {
        HasView = false;
        _sync = _sync is { } sync ? sync with { HasView = false } : null;
    }

    private void UpdateDurable()
    {
        SeqNum all = Nth(_claims.Length);
        SeqNum durable = !_waits ? Own : all > Marked ? all : Marked;
        durable = durable > Own ? Own : durable;
        Durable = durable > Durable ? durable : Durable;
    }

    /// <summary>The highest number that so many claim to have.</summary>
    private SeqNum Nth(int count)
    {
        SeqNum highest = default;
        foreach (SeqNum claim in _claims)
        {
            int equal = 0;
            foreach (SeqNum other in _claims)
            {
                equal += other >= claim ? 1 : 0;
            }
            highest = equal >= count && claim > highest ? claim : highest;
        }
        return highest;
    }
}
