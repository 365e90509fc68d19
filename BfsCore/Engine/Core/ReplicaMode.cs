using BfsCore.Model;

namespace BfsCore.Engine.Core;

internal enum VotingMode
{
    Voting,

    /// <summary>
    /// The log may have lost its end, and with it votes that others count on. The replica executes, but neither votes
    /// nor replies.
    /// </summary>
    NonVoting,

    /// <summary>Non-voting, and its log may lack any amount of what was durable, as after a lost disk.</summary>
    Blank,
}

/// <summary>After more than f replicas have lost votes, they resume voting together.</summary>
internal enum ColdRestart
{
    None,

    /// <summary>The replica is about to leave its view. Its earlier votes alone must not bind the next view.</summary>
    LeavingView,

    /// <summary>
    /// The replica has not yet seen a quorum commit a batch since the restart, and all batches that its view decided.
    /// </summary>
    AwaitingCommit,
}

/// <summary>
/// What a replica may do. The modes are independent, with the exceptions in <see cref="FirstIllegalCombination"/>. In
/// particular a replica can be non-voting while it awaits the first commit of an earlier cold restart.
/// </summary>
internal sealed class ReplicaMode(Quorums quorums)
{
    public VotingMode Voting { get; private set; }
    public ColdRestart ColdRestart { get; private set; }
    public RecoveryPhase Recovery { get; private set; }

    /// <summary>
    /// A non-voting replica resumes voting when a checkpoint at or above this number is stable; zero while the number
    /// is unknown.
    /// </summary>
    public SeqNum NonVotingThrough { get; private set; }

    /// <summary>A checkpoint that the state rests on and that a later view may still discard; or zero.</summary>
    public SeqNum Provisional { get; private set; }

    /// <summary>
    /// The write-ahead log is being replayed, so the replayed steps are neither logged again nor sent.
    /// </summary>
    public bool IsReplaying { get; private set; }

    /// <summary>An operator has vouched that no quorum is left (Replica.VoteAnyway).</summary>
    public bool IsForced { get; private set; }

    /// <summary>A recovery has found no estimate, and the replica takes part until it tries again.</summary>
    public bool IsEstimationPaused { get; private set; }

    public bool IsVoting => Voting == VotingMode.Voting;
    public bool IsBlank => Voting == VotingMode.Blank;
    public bool IsAfterColdRestart => ColdRestart != ColdRestart.None;
    public bool IsEstimating => Recovery == RecoveryPhase.Estimation && !IsEstimationPaused;
    public bool IsProvisional => Provisional.Value > 0;

    /// <summary>
    /// What this replica reports to the others. After a cold restart it stays true until a batch commits. Otherwise the
    /// replicas that start last would conclude that enough others vote without them.
    /// </summary>
    public bool MayHaveLostVotes => !IsVoting || IsAfterColdRestart;

    /// <summary>An operator has forced the replica to vote, and it is first learning what the others have.</summary>
    public bool IsListening => IsForced && !IsVoting && !IsEstimating;

    /// <summary>
    /// How many other replicas must agree on what has committed. After --vote one suffices, because no more may be
    /// left.
    /// </summary>
    public int Believable => BelievesAnyOne ? 1 : quorums.Weak;

    public bool BelievesAnyOne => IsListening || (IsForced && IsAfterColdRestart);

    public void StopVoting(SeqNum through = default) =>
        (Voting, NonVotingThrough) = (IsBlank ? VotingMode.Blank : VotingMode.NonVoting, through);

    public void BecomeBlank() => (Voting, NonVotingThrough) = (VotingMode.Blank, default);

    public void ResumeVoting() => Voting = VotingMode.Voting;

    public void Force() => IsForced = true;

    public void Enter(ColdRestart phase) => ColdRestart = phase;

    public void Enter(RecoveryPhase phase) => Recovery = phase;

    public void PauseEstimation() => IsEstimationPaused = true;

    public void ResumeEstimation() => IsEstimationPaused = false;

    public void SetProvisional(SeqNum checkpoint) => Provisional = checkpoint;

    public void BeginReplay() => IsReplaying = true;

    public void EndReplay() => IsReplaying = false;

    /// <summary>Between two inputs; null if the modes are legal.</summary>
    public string? FirstIllegalCombination() => this switch
    {
        { IsReplaying: true } => "it still replays its log",
        { ColdRestart: ColdRestart.LeavingView } => "it has not left its view for a cold restart",
        _ => null,
    };
}
