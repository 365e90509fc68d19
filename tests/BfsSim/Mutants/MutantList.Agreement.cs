namespace BfsSim.Mutants;

/// <summary>Quorums and what a vote counts for.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _agreement =
    [
        new("prepared-quorum", "a prepared certificate has 2f prepares of others (2f-1 suffice)", "§2.3.3",
            Engine("Ordering/CommitRules"), ">= core.Quorums.Prepares(PrimaryCounts(entry)))",
            ">= core.Quorums.Prepares(PrimaryCounts(entry)) - 1)"),
        new("reproposal-quorum", "a re-proposal needs one more prepare", "§3.2.2",
            Engine("Ordering/CommitRules"), "return !entry.IsReproposal;", "return true;")
        {
            Profile = SimProfiles.DoubterName,
            Seeds = 3000,
        },
        new("revocable-commit", "the primary counts for a revocable proposal only by its commit", "§3.2.2",
            Engine("Ordering/CommitRules"), "core.View.IsPrimary || entry.Commits.Has(core.View.Primary, entry.Digest)",
            "core.N > 0")
        {
            Test = "RevocableProposalTests.A_backup_waits_for_the_primarys_commit_of_a_revocable_proposal",
        },
        new("committed-quorum", "a committed certificate has 2f+1 commits (f+1 suffice)", "§2.3.3",
            Engine("Ordering/CommitRules"), "entry.Commits.Count(entry.Digest) >= core.Quorums.Quorum",
            "entry.Commits.Count(entry.Digest) >= core.Quorums.Weak"),
        new("primary-votes-twice", "the pre-prepare is the primary's vote; its prepares do not count", "§2.3.3",
            Engine("Ordering/Agreement"), "vote.Replica == core.View.Primary ||", ""),
        new("first-vote-stands", "the first vote of a replica for a number stands", "§5.5", Engine("Core/VoteSet"),
            "if (Has(replica))", "if (Has(replica) && _digests[replica.Value] == digest)")
        {
            Test = "ComponentTests.A_second_vote_of_a_replica_does_not_replace_its_first",
        },
        new("counts-messages", "equal votes are counted, not messages", "§2.3.3, pitfall 30", Engine("Core/VoteSet"),
            "count += _digests[BitOperations.TrailingZeroCount(rest)] == digest ? 1 : 0;",
            "count += digest == digest ? 1 : 0;"),
        new("one-pre-prepare", "one pre-prepare per view and number", "§2.3.3", Engine("Ordering/Agreement"),
            "if (entry.PrePrepared || (other && !reproposed))",
            "if (other && entry.PrePrepared) { entry.Withdraw(core.Pool); other = false; "
                + "IncompleteBatches++; } if (entry.PrePrepared)"),
        new("water-marks", "votes and pre-prepares outside the water marks are refused", "§2.3.4",
            Engine("Ordering/Agreement"), "if (core.Marks.Contain(seq))", "if (seq.Value > 0)"),
        new("view-of-votes", "votes of other views are refused", "§2.3.3", Engine("Ordering/Agreement"),
            "if (!core.View.Accepts(vote.View))", "if (!core.View.IsActive)"),
        new("stable-quorum", "a checkpoint is stable with 2f+1 votes (one suffices)", "§3.2.3",
            Engine("Checkpoints/CheckpointRules"), "=> votes.Count(seq, own) >= core.Quorums.Quorum",
            "=> votes.Count(seq, own) >= 1") { Stops = true },
        new("stable-weak", "a checkpoint is stable with 2f+1 votes (f+1 suffice)", "§3.2.3",
            Engine("Checkpoints/CheckpointRules"), "=> votes.Count(seq, own) >= core.Quorums.Quorum",
            "=> votes.Count(seq, own) >= core.Quorums.Weak")
        {
            Test = "NormalCaseTests.A_checkpoint_is_stable_only_with_a_quorum_of_votes",
        },
        new("committed-claims", "what committed is believed to f+1 others (to one)", "pitfall 13",
            Engine("Execution/ClaimRules"), "seq, quorums.Weak, out digest)",
            "seq, Math.Min(1, quorums.Weak), out digest)")
        {
            Test = "NormalCaseTests.A_missed_batch_is_executed_only_if_f_plus_one_others_claim_that_it_committed",
        },
    ];
}
