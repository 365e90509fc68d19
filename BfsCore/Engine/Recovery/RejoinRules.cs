using BfsCore.Engine.Checkpoints;
using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Recovery;

/// <summary>What a recovering or non-voting replica concludes from the others' REPLY-STABLE messages.</summary>
internal interface IRejoinRule
{
    /// <summary>Whether an attacker may have chosen an answer, or this replica's own view.</summary>
    bool ExpectsLies { get; }

    /// <summary>The longest time between two rounds of queries.</summary>
    long MaxRoundMicros { get; }

    void BeginRound() { }

    /// <summary>Whether a replica that has its disk resumes voting, although it may have lost votes.</summary>
    bool IsColdRestart(StableEstimate others);

    /// <summary>Finds c_M: no checkpoint above it was stable here.</summary>
    bool TryFindCheckpoint(StableEstimate others, out SeqNum checkpoint);

    /// <summary>A non-voting replica is about to log through which number it must not vote.</summary>
    void OnBoundFound(StableEstimate others) { }

    /// <summary>Whether a batch that a VIEW-CHANGE names keeps blank replicas from starting the cluster.</summary>
    bool ReportedVotesAreHistory { get; }

    /// <summary>Called when no quorum is left: whether this is the cluster's first start.</summary>
    bool IsFirstStart(StableEstimate others, bool hasHistory);

    /// <summary>Whether the others' answers let it vote in a first start. If not, they are asked again.</summary>
    bool TryAgreeOnFirstView(StableEstimate others);

    /// <summary>Prepares to vote in the first view. Called again at each tick until it returns true.</summary>
    bool TryBeginFirstView();
}

/// <summary>
/// The estimation of §4.3.2. A replica that has its disk restarts cold if 2f others have lost votes too, or if the
/// others make no progress without it. It needs no proof of that: at worst it uses up one of the f tolerated failures,
/// as it did while it was non-voting.
/// </summary>
internal sealed class ByzantineRejoin(ReplicaCore core, StateFetch fetch) : IRejoinRule
{
    /// <summary>How long replicas that remember their votes are waited for.</summary>
    private const long GraceMicros = 4_000_000;

    /// <summary>
    /// The longer wait if a quorum says that it votes. That quorum may be idle, and then helps this replica catch up
    /// only every few seconds.
    /// </summary>
    private const long GraceWithQuorumMicros = StableQueries.HelpIntervalMicros + GraceMicros;

    private (SeqNum Stable, long Work) _progress;

    /// <summary>Since when enough replicas have answered, and this one has come no closer to its bound.</summary>
    private long _stalledMicros = long.MaxValue;

    /// <summary>When 2f others with their disks last answered, and when 2f+1 last said that they vote.</summary>
    private long _answeredMicros;
    private long _quorumMicros;

    public bool ExpectsLies => true;

    public long MaxRoundMicros => StableQueries.MaxIntervalMicros;

    public bool ReportedVotesAreHistory => true;

    public bool IsColdRestart(StableEstimate others) => others.MostMayHaveLostVotes || IsStalled(others);

    public bool TryFindCheckpoint(StableEstimate others, out SeqNum checkpoint) =>
        others.TryFind(out checkpoint) && (core.Mode.IsVoting || others.MostRemember);

    public bool IsFirstStart(StableEstimate others, bool hasHistory) =>
        others.AllAreBlank && !hasHistory && core.View.Current.Value == 0;

    public bool TryAgreeOnFirstView(StableEstimate others) => true;

    public bool TryBeginFirstView() => true;

    private bool IsStalled(StableEstimate others)
    {
        if (others.WithDisks < core.Quorums.RestOfQuorum)
        {
            return false;
        }
        long now = core.NowMicros;
        (SeqNum, long) progress = (core.Marks.Stable, fetch.Work);
        if (progress != _progress || _stalledMicros > now || now - _answeredMicros > GraceWithQuorumMicros)
        {
            (_progress, _stalledMicros, _quorumMicros) = (progress, now, now);
        }
        _answeredMicros = now;
        if (others.Remembering >= core.Quorums.Quorum)
        {
            _quorumMicros = now;
        }
        return now - _quorumMicros >= GraceMicros || now - _stalledMicros >= GraceWithQuorumMicros;
    }
}

/// <summary>
/// A crash-only replica rejoins without any loss if a quorum of others remembers. Otherwise any quorum of replicas that
/// have their disks restarts cold: one of them has whatever was durable (docs/internals/agreement.md, "Crash-only
/// clusters").
/// </summary>
internal sealed class CrashRejoin(ReplicaCore core) : IRejoinRule
{
    /// <summary>How many rounds (5 s in all) to wait for replicas that may remember more.</summary>
    private const int GraceRounds = 20;

    /// <summary>
    /// The rounds in which a cold restart was possible, since a quorum last reported that it remembers its votes.
    /// </summary>
    private int _rounds;

    private bool _couldRestart;
    private View? _firstView;
    private long? _firstSync;

    public bool ExpectsLies => false;

    public long MaxRoundMicros => 250_000;

    /// <summary>
    /// Such batches were only accepted, not committed. A primary that ran alone has some, and no client has their
    /// results.
    /// </summary>
    public bool ReportedVotesAreHistory => false;

    public void BeginRound() => (_rounds, _couldRestart) = (_rounds + (_couldRestart ? 1 : 0), false);

    public bool IsColdRestart(StableEstimate others)
    {
        if (others.Remembering >= core.Quorums.Quorum)
        {
            (_rounds, _couldRestart) = (0, false);
            return false;
        }
        _couldRestart = others.WithDisks >= core.Quorums.RestOfQuorum;
        return _couldRestart && (others.Forgetful >= core.Quorums.Missing || _rounds >= GraceRounds);
    }

    /// <summary>
    /// Every stable checkpoint was announced by a quorum, and at least one replica of that quorum has answered.
    /// </summary>
    public bool TryFindCheckpoint(StableEstimate others, out SeqNum checkpoint)
    {
        checkpoint = others.HighestCheckpoint;
        return core.Mode.IsVoting ? others.WithDisks >= core.Quorums.RestOfQuorum
            : others.Remembering >= core.Quorums.Quorum;
    }

    /// <summary>
    /// A blank replica has also forgotten which view it left for, and its VIEW-CHANGE may still be in flight. If it now
    /// voted in an earlier view, that message would omit those votes (Michael and others, 2017). It can have been one
    /// view ahead of a quorum, so it goes to that view, and the others follow.
    /// </summary>
    public void OnBoundFound(StableEstimate others)
    {
        if (core.Mode.IsBlank)
        {
            LeaveForUnusedView(others);
        }
    }

    /// <summary>A replica that has its disk restarts cold instead.</summary>
    public bool IsFirstStart(StableEstimate others, bool hasHistory) => core.Mode.IsBlank;

    /// <summary>
    /// A new replica cannot be told from one that lost its disk during the first batch, whose proposal, vote or reply
    /// may still be in flight. Those count for nothing once all others have left their views without a commit.
    /// </summary>
    public bool TryAgreeOnFirstView(StableEstimate others)
    {
        _firstView ??= LeaveForUnusedView(others);
        return others.AllHaveReached(_firstView.Value);
    }

    /// <summary>
    /// First syncs a record that the replica votes. Otherwise it would be blank again after a power failure.
    /// </summary>
    public bool TryBeginFirstView()
    {
        if (_firstSync is null)
        {
            core.Wal.Mark(VoteRecordKind.ColdRestart, core.Marks.Stable);
            _firstSync = core.Ports.Log.RequestSync();
        }
        return core.Ports.Log.Synced >= _firstSync;
    }

    private View LeaveForUnusedView(StableEstimate others)
    {
        View view = View.Max(others.HighestView, core.View.Current).Next;
        if (view.Primary(core.N) == core.Id)
        {
            view = view.Next;
        }
        core.Ports.Store.SaveView(view);
        core.Agenda.PostLeave(view, ViewChangeReason.Forgotten);
        return view;
    }
}
