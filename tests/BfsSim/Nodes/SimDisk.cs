using BfsCore;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Network;

namespace BfsSim.Nodes;

/// <summary>
/// What a replica's files hold: the image of a stable checkpoint, the vote log since, the counters of keys. It outlives
/// the process, whose memory does not.
/// </summary>
public sealed class SimDisk(SimRandom? chance = null)
{
    private readonly List<MemberChange> _members = [];
    private (MemoryVoteLog? Log, long Version) _read;
    private readonly Dictionary<SeqNum, Digest> _durable = [];

    public IReadOnlyList<MemberChange> Members => _members;

    public bool IsFull { get; set; }

    public bool Lies { get; set; }

    public bool Holds(SeqNum seq, Digest batch) => seq <= SavedCheckpoint || Votes.OnDisk.Any(bytes =>
        VoteRecord.TryParse(bytes, out VoteRecord record) && record.Seq == seq && record.Digest == batch);

    public bool IsClean { get; set; }

    public SeqNum DurableCheckpoint => SavedCheckpoint;

    public SeqNum DurableThrough
    {
        get
        {
            SeqNum through = SavedCheckpoint;
            while (DurableBatch(through.Next) is not null)
            {
                through = through.Next;
            }
            return through;
        }
    }

    public Digest? DurableBatch(SeqNum seq)
    {
        if (_read != (Votes, Votes.DiskVersion))
        {
            _read = (Votes, Votes.DiskVersion);
            _durable.Clear();
            foreach (byte[] bytes in Votes.OnDisk)
            {
                if (VoteRecord.TryParse(bytes, out VoteRecord record)
                    && record.Kind is VoteRecordKind.Committed or VoteRecordKind.Kept)
                {
                    _durable[record.Seq] = record.Digest;
                }
            }
        }
        return _durable.TryGetValue(seq, out Digest digest) ? digest : null;
    }

    public void KeepMember(MemberChange change)
    {
        if (!_members.Exists(c => c.Number == change.Number))
        {
            _members.Add(change);
        }
    }

    public void FailPower(PowerLoss loss)
    {
        if (loss == PowerLoss.Lying)
        {
            IsClean = false;
            Votes.Unsync(chance!.Below(200));
        }
        FailPower(loss == PowerLoss.None ? 0 : loss == PowerLoss.Some ? chance!.Below(60) : Votes.Count);
    }

    public void Lose(bool keepMembers = true)
    {
        LoseAll();
        (Counters, VotesLost, VotesMayLackTheirEnd) = (new SimStableStore(), false, true);
        if (!keepMembers)
        {
            _members.Clear();
        }
    }

    private readonly SortedDictionary<long, byte[]> _pages = [];

    /// <summary>What pages hold that are not what was saved; null: they cannot be read.</summary>
    private readonly SortedDictionary<long, byte[]?> _decayed = [];

    private (SeqNum Checkpoint, List<(long Page, byte[] Content)> Pages)? _save;

    /// <summary>A save was begun and not ended.</summary>
    public bool IsSaving => _save is not null;

    /// <summary>Some sectors of the image have gone bad since it was saved.</summary>
    public bool HasDecayed => _decayed.Count > 0;

    public MemoryVoteLog Votes { get; private set; } = new();

    public SimStableStore Counters { get; private set; } = new();

    /// <summary>There is no vote log, though there once was.</summary>
    public bool VotesLost { get; set; }

    /// <summary>The system was started anew since the vote log was last written.</summary>
    public bool VotesMayLackTheirEnd { get; set; }

    /// <summary>It did the last time.</summary>
    public bool LacksVotes { get; private set; }

    /// <summary>The checkpoint that the image holds; zero for the blank state.</summary>
    public SeqNum SavedCheckpoint { get; private set; }

    /// <summary>Brings the image to a checkpoint that the state holds.</summary>
    public void Save(PagedState state, SeqNum checkpoint)
    {
        BeginSave(state, checkpoint);
        EndSave(state);
    }

    /// <summary>The first step of a save that takes a while: what is to be saved is known.</summary>
    public void BeginSave(PagedState state, SeqNum checkpoint)
    {
        state.BeginSave(checkpoint);
        var pages = new List<(long, byte[])>();
        for (long page = state.Saving.Next(0); page >= 0; page = state.Saving.Next(page + 1))
        {
            pages.Add((page, state.PageAt(checkpoint, page).ToArray()));
        }
        _save = (checkpoint, pages);
    }

    /// <summary>The last step; a process that ended before it has saved nothing.</summary>
    public void EndSave(PagedState state)
    {
        (SeqNum checkpoint, List<(long Page, byte[] Content)> pages) = _save!.Value;
        foreach ((long page, byte[] content) in pages)
        {
            _pages[page] = content;
            _decayed.Remove(page);
        }
        (SavedCheckpoint, _save) = (checkpoint, null);
        state.EndSave(saved: true);
    }

    /// <summary>The process that was saving has ended.</summary>
    public void ForgetSave()
    {
        _save = null;
        Votes.Abandon();
    }

    /// <summary>The memory of a process that starts from these files.</summary>
    /// <param name="libraryBytes">The engine's own pages, which are compared at the start.</param>
    public PagedState Load(long sizeBytes, long libraryBytes = 0)
    {
        PagedState state = LoadWhole(sizeBytes);
        if (SavedCheckpoint.Value == 0 || _decayed.Count == 0)
        {
            return state;
        }
        state = SimImage.Load(state, SavedCheckpoint, _decayed);
        if (!state.Compare(0, libraryBytes / PagedState.PageBytes))
        {
            state.GiveUpDamaged();
            state.Distrust();
        }
        return state;
    }

    private PagedState LoadWhole(long sizeBytes)
    {
        var state = new PagedState(sizeBytes);
        if (SavedCheckpoint.Value > 0)
        {
            foreach ((long page, byte[] content) in _pages)
            {
                state.InstallPage(page, content, PartitionTree.PageDigest(content));
            }
            state.TakeCheckpoint(SavedCheckpoint);
            state.DiscardBefore(SavedCheckpoint);
            state.BeginSave(SavedCheckpoint);
            state.EndSave(saved: true);
        }
        return state;
    }

    /// <summary>The state's files are gone; the log is not.</summary>
    public void LoseImage()
    {
        _pages.Clear();
        _decayed.Clear();
        SavedCheckpoint = default;
    }

    /// <summary>The last records of the vote log had not reached the disk.</summary>
    public void FailPower(int lostRecords)
    {
        if (Lies)
        {
            IsClean = false;
            Votes.Unsync(chance!.Below(200));
        }
        Votes.LoseEnd(lostRecords);
        LacksVotes = lostRecords > 0;
        VotesMayLackTheirEnd |= !IsClean;
    }

    /// <summary>Sectors go bad: some pages of the image are wrong, or cannot be read.</summary>
    public void Decay(SimRandom random)
    {
        foreach ((long page, byte[] content) in _pages)
        {
            if (random.PerMille(100))
            {
                byte[] wrong = [.. content];
                wrong[random.Below(wrong.Length)] ^= 4;
                _decayed[page] = random.PerMille(500) ? wrong : null;
            }
        }
    }

    /// <summary>Somebody changed bytes of the image, as often as not of many pages.</summary>
    public void Corrupt(SimRandom random)
    {
        foreach (byte[] content in _pages.Values)
        {
            if (random.PerMille(500))
            {
                content[random.Below(content.Length)] ^= (byte)random.Between(1, 255);
            }
        }
    }

    /// <summary>Holds what another disk holds.</summary>
    public void CopyFrom(SimDisk other)
    {
        _pages.Clear();
        _decayed.Clear();
        foreach ((long page, byte[] content) in other._pages)
        {
            _pages[page] = content;
        }
        SavedCheckpoint = other.SavedCheckpoint;
        Votes = other.Votes.Copy();
        other._members.ForEach(KeepMember);
    }

    /// <summary>Everything is gone but the counters, which are kept with the key.</summary>
    public void LoseAll()
    {
        LoseImage();
        Votes = new MemoryVoteLog();
        VotesLost = true;
    }
}
