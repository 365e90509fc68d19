namespace BfsSim.Mutants;

/// <summary>State transfer, and what a replica knows after its process has ended.</summary>
public static partial class MutantList
{
    private const string TransferFile = "BfsCore/Engine/Checkpoints/StateTransfer.cs";

    private static readonly Mutant[] _state =
    [
        new("transfer-quorum", "a checkpoint is fetched when f+1 others name it alike (one)", "§5.3.2, pitfall 30",
            Engine("Checkpoints/CheckpointRules"), "votes.TryFindAhead(above, core.Mode.Believable,",
            "votes.TryFindAhead(above, 1,")
        {
            Test = "StateTransferTests.A_checkpoint_is_fetched_only_if_f_plus_one_others_announce_it",
        },
        new("meta-data", "META-DATA is checked against the digest above it", "§5.3.2, pitfall 28", TransferFile,
            "if (PartitionTree.HashChildren(depth, item.Index, children) == item.Digest)",
            "if (depth >= 0 && !children.IsEmpty)") { Stops = true },
        new("data", "pages are checked against their digests", "§5.3.2, pitfall 28", TransferFile,
            "if (digests[position] != item.PageDigests![child])", "if (digests.IsEmpty)")
        {
            Test = "StateTransferTests.Forged_DATA_is_refused_and_fetched_elsewhere",
        },
        new("diverged", "a replica whose state differs from a quorum's fetches it again", "§5.3.3",
            Engine("Checkpoints/CheckpointAgreement"), "machine.MarkDiverged();", "")
        {
            Test = "DerivedStateTests.A_replica_whose_checkpoint_differs_from_a_quorum_s_fetches_the_state",
        },
    ];

    private static readonly Mutant[] _restarts =
    [
        new("log-pre-prepared", "what pre-prepared is written down before the prepare is sent", "pitfall 33",
            Engine("Core/Voter"), "wal.PrePrepared(entry);", ""),
        new("log-prepared", "what prepared is written down before the commit is sent", "pitfall 33",
            Engine("Core/Voter"), "wal.Prepared(entry);", ""),
        new("log-left", "the VIEW-CHANGE is written down before it is sent", "pitfall 33", Engine("Core/Voter"),
            "wal.Messages(VoteRecordKind.Left, [message, receipts]);", ""),
        new("log-entered", "the view that was entered is written down", "pitfall 33", Engine("Views/ViewEntry"),
            "rollback.UndoCommitted(newView); Log();", "rollback.UndoCommitted(newView);"),
        new("log-committed", "what committed is written down before its checkpoint is announced", "pitfall 33",
            Engine("Execution/BatchExecutor"), "core.Wal.Mark(VoteRecordKind.Committed, entry.Seq, entry.Digest);", "")
        {
            Test = "VoteLogTests.Committed_batches_are_executed_again_after_a_restart",
        },
        new("restart-p-q", "P and Q survive a restart", "pitfall 18", Engine("Restart/VoteReplay"),
            "sets.Replace(ViewChangeFacts.From(own));", ""),
        new("floor", "nothing is voted for up to the last stable checkpoint that the log speaks of", "pitfall 33",
            Engine("Core/WaterMarks"), "Low => SeqNum.Max(Stable, Floor);", "Low => Stable;")
        {
            Test = "VoteLogTests.A_replica_without_its_state_votes_only_above_the_checkpoint_that_its_log_begins_with",
        },
        new("image-needed", "a fetched state is saved before the log begins above it", "pitfalls 33, 35",
            Engine("Checkpoints/StateInstaller"), "sync.NoteFetched(seq);", "_ = sync;")
        {
            Test = "VoteLogTests.A_replica_whose_fetched_state_is_not_saved_votes_but_announces_no_checkpoint",
        },
    ];

    private static readonly Mutant[] _powerFailures =
    [
        new("silence", "a replica whose log may lack its end votes for nothing at first", "§4.3.2, pitfall 33",
            Engine("Recovery/Rejoin"), "queries.Start();", "Resume();"),
        new("silent-view-change", "what it would have said in silence is not said after it", "pitfall 33",
            Engine("Restart/VoteReplay"), "if (record.Kind == VoteRecordKind.Left)", "if (record.View.Value >= 0)")
        {
            Test = "SilentTests.A_view_change_that_was_held_back_in_silence_is_not_sent_afterwards",
        },
        new("forgotten-together", "who votes again because more than f had forgotten says so to those who start later",
            "pitfall 34", Engine("Recovery/StableQueries"), "core.Mode.MayHaveLostVotes, core.Mode.IsBlank);",
            "!core.Mode.IsVoting, core.Mode.IsBlank);")
        {
            Test = "ColdRestartTests.A_late_starter_joins_an_unfinished_cold_restart_without_a_grace_period",
        },
    ];

    private static readonly Mutant[] _blackouts =
    [
        new("adopted", "a state that others may go back behind is told to nobody", "pitfall 34",
            Engine("Checkpoints/ProvisionalCheckpoint"),
            "mode.MayHaveLostVotes && checkpoint > Seq && !rule.FetchesAreFinal", "checkpoint < Seq")
        {
            Test =
                "ColdRestartTests.No_client_gets_a_result_from_a_provisional_checkpoint_until_a_quorum_has_it_stable",
        },
        new("assured-since", "what is on enough disks binds a new view since a view that its holders remember",
            "pitfall 34", Engine("Core/ViewChangeSets"), "batch with { View = view }",
            "batch with { View = view.Next }")
        {
            Test = "ColdRestartTests.A_new_view_can_choose_a_batch_that_only_one_durability_mark_binds",
        },
    ];
}
