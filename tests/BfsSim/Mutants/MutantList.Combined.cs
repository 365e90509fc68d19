namespace BfsSim.Mutants;

/// <summary>What keeps acknowledged data where faults and operations coincide.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _combined =
    [
        new("replay-members", "execution follows the members that the state names, on every path",
            "membership.md, Members", Engine("ReplicatedState/StateMachine"), "members.Follow(Replies.Members.Digest);",
            ""),
        new("members-missing", "execution waits for a member change that the state names", "membership.md, Members",
            Engine("ReplicatedState/StateMachine"), "IsWhole && members.Missing.IsZero", "IsWhole"),
        new("members-durable", "a member change is confirmed only when it is durable", "membership.md, Members",
            Engine("Administration/MemberConfirmation"), "seq <= machine.LastCommitted && seq <= disk.Durable",
            "seq <= machine.LastCommitted && disk is not null"),
        new("retired-request", "a retired key's request is not executed for the successor", "membership.md, Members",
            Engine("ReplicatedState/StateMachine"), "_version < ProtocolFeatures.Incarnations ||", "true ||")
        {
            Test = "MemberReplayTests.A_replaced_machine_cannot_use_up_its_successor_s_counters",
        },
        new("member-queued", "a state transfer drops the replicas' queued requests", "membership.md, Members",
            Engine("Checkpoints/StateInstaller"), "pending.Remove(pending.Of(new ReplicaId(i)));", "")
        {
            Test = "MemberReplayTests.A_request_for_a_change_that_a_fetched_state_contains_ends_no_view",
        },
        new("replica-chain", "a replica that missed replacements follows the signed chain", "membership.md, Members",
            Engine("Administration/MemberConfirmation"),
            "_follower.Hear(answer, seeksSurvivor ? rollCall : null, core.NowMicros)", "[]")
        {
            Test = "AbsentMemberTests.A_replica_with_a_new_disk_rejoins_after_others_were_replaced",
        },
        new("client-chain", "so does a client", "membership.md, Members", "BfsCore/Client/ClientMembers.cs",
            "_chain.Advance(nowMicros)", "Array.Empty<MemberChange>()")
        {
            Test = "AbsentMemberTests.A_client_that_was_away_learns_of_the_successors",
        },
        new("change-threshold", "a change needs enough signatures", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Refusal.cs", "change.Signatures.Count >= signers.Needed ? null",
            "change.Signatures.Count > 0 ? null"),
        new("change-retired", "a hand-over retires the founding administrator's key", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Authority.cs",
            "Administrators = change.Kind == ChangeKind.Administrators ? change.Administrators : Administrators,", "")
        {
            Test = "AuthorityTests.A_hand_over_retires_the_keys_and_the_basic_encoding",
        },
        new("invitation-expiry", "an acceptance that is ordered after its expiry does nothing",
            "membership.md, Who signs", Engine("Administration/MemberOperation"),
            "change.IsTooLateAt(timeNanos)", "change.IsTooLateAt(long.MinValue)"),
        new("invitation-once", "an invitation ends when it is used or withdrawn", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Authority.cs",
            "_ => [.. Invitations.Where(other => other.Principal != change.Principal)", "_ => [.. Invitations")
        {
            Test = "AuthorityTests.An_invitation_ends_with_a_withdrawal_a_successor_or_its_administrators",
        },
        new("replica-moved", "replicas send to the address that a replica has moved to", "membership.md, Members",
            Engine("Core/Peers"), "network.Move(moved.Id, moved.Host, moved.Port);", "")
        {
            Stops = true,
        },
        new("client-address", "a client's address is not the one that its NEW-KEY came from first",
            "transport.md, Between machines", "BfsCore/Messages/Authentication/ReplicaKeys.cs",
            "serial > _addressSerial[clientIndex]", "false")
        {
            Test = "ClientAddressTests.A_client_is_reached_where_it_is_whoever_forwards_its_keys",
        },
        new("key-asked", "a forwarded request does not use up its client's KEY-REQUEST",
            "transport.md, Between machines", "BfsCore/Messages/Authentication/ReplicaKeys.cs",
            "|| source != _askedAt[index - config.N]", "")
        {
            Test = "ClientAddressTests.A_client_is_asked_for_its_key_whoever_forwards_its_requests",
        },
        new("loss-report", "a client is told of operations that a power failure undid",
            "durability.md, After a power failure", ClientRepliesFile, "OperationsLost?.Invoke();", "")
        {
            Test = "LostOperationsTests.A_durable_request_reports_that_earlier_ones_were_lost",
        },
        new("loss-result", "also of those that were executed again with another result",
            "durability.md, After a power failure", "BfsCore/Messages/Verifier.cs", "result.Write(digest);",
            "digest.Clear();")
        {
            Test = "LostOperationsTests.A_request_that_is_executed_again_with_another_result_is_reported_as_lost",
        },
        new("loss-held", "a durable result waits until a loss is ruled out", "durability.md, After a power failure",
            ClientRepliesFile, "OperationsLost is not null && !_losses.IsSettled", "false")
        {
            Test = "LostOperationsTests.A_durable_request_waits_for_the_reply_to_one_that_was_executed_before_it",
        },
        new("handle-reuse", "file handles are not reused after a power failure", "durability.md, After a power failure",
            "BfsReplica/FileService/Files/InodeFactory.cs",
            "Generations.Next(volume, caller.ClockNanos, caller.StepBackNanos)",
            "volume.ChangeSuper().NextGeneration++")
        {
            Test = "ClockTests.A_power_failure_while_the_clock_stands_still_repeats_no_generation",
        },
        new("blank-restart", "blank replicas take no part in a cold restart", "durability.md, After a power failure",
            Engine("Restart/LogReplay"), "if (blank || records == 0) { core.Mode.BecomeBlank(); }",
            "core.Mode.ResumeVoting(); core.Mode.StopVoting();"),
        new("recovery-restart", "a recovering replica leaves its view in a cold restart",
            "durability.md, After a power failure", Engine("Recovery/Rejoin"), "bool firstStart =",
            "bool firstStart = core.Mode.IsEstimating ||")
        {
            Test = "ColdRestartTests.A_recovering_primary_proposes_nothing_more_in_its_view_after_a_cold_restart",
        },
        new("silent-restart", "a replica that was silent already joins a cold restart",
            "durability.md, After a power failure", Engine("Recovery/Rejoin"),
            "!core.Mode.IsVoting && IsQuorumLost(others)",
            "!core.Mode.IsVoting && !queries.HasBound && IsQuorumLost(others)")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("survivor-undo", "a replica that kept its power undoes what a cold restart dropped",
            "durability.md, After a power failure", Engine("Views/ViewEntry"), "rollback.UndoCommitted(newView);",
            "")
        {
            Test = "ColdRestartTests.A_replica_that_kept_its_power_undoes_what_the_others_lost",
        },
        new("learned-named", "a VIEW-CHANGE names all executed batches", "durability.md, After a power failure",
            Engine("Views/ViewExit"), "history.AddExecutedBatches();", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("left-out-votes", "a voting replica gives up a stable checkpoint that a view leaves out",
            "durability.md, After a power failure", Engine("Views/HistoryRollback"),
            "entry.View < core.View.Current &&", "entry.View > core.View.Current &&")
        {
            Test = "PowerFailureSafetyTests.A_replica_gives_up_a_stable_checkpoint_that_a_view_leaves_out",
        },
        new("left-out-silent", "a non-voting replica gives up a stable checkpoint that a view leaves out",
            "durability.md, After a power failure", Engine("Views/ViewStart"),
            "&& last < reported;", "&& last < start;")
        {
            Test = "PowerFailureSafetyTests.A_replica_gives_up_a_stable_checkpoint_that_a_view_leaves_out",
        },
        new("doubt-view", "a view that starts before a fetched checkpoint puts it in doubt",
            "durability.md, After a power failure", Engine("Checkpoints/CheckpointDoubt"),
            "|| start <= core.Marks.Stable", "|| start == core.Marks.Stable")
        {
            Test = "LeftOutTransferTests.A_replica_executes_nothing_on_a_checkpoint_that_a_view_leaves_out",
        },
        new("doubt-transfer", "a transfer that outlasts its view ends in doubt",
            "durability.md, After a power failure", Engine("Checkpoints/StateTransfers"),
            "doubt.Judge(report.Checkpoint);", "doubt.Judge(default);")
        {
            Test = "LeftOutTransferTests.A_replica_executes_nothing_on_a_checkpoint_that_a_view_leaves_out",
        },
        new("doubt-replies", "a state in doubt repeats no result",
            "durability.md, After a power failure", Engine("Clients/OrderedRequests"),
            "order <= 0 && machine.IsInDoubt", "order < 0 && machine.IsInDoubt")
        {
            Test = "LeftOutTransferTests.A_replica_repeats_no_result_of_a_checkpoint_in_doubt",
        },
        new("doubt-restart", "the doubt survives a restart",
            "durability.md, After a power failure", Engine("Restart/LogReplay"),
            "doubt.EndReplay();", "")
        {
            Test = "LeftOutTransferTests.The_doubt_survives_a_restart",
        },
        new("doubt-fetch-logged", "a restarted replica knows which start it has fetched",
            "durability.md, After a power failure", Engine("Restart/LogReplay"),
            "doubt.NoteFetchOfStart(record.Seq);", "")
        {
            Test = "LeftOutTransferTests.A_restart_before_the_next_view_does_not_prevent_the_doubt",
        },
        new("doubt-contradicted", "the log takes no contradiction for a confirmation",
            "durability.md, After a power failure", Engine("Checkpoints/CheckpointDoubt"),
            " && isHere && machine.IsWhole", "")
        {
            Test = "LeftOutTransferTests.A_checkpoint_that_a_view_contradicts_is_in_doubt_after_a_restart",
        },
        new("doubt-ends", "2f announcements end the doubt",
            "durability.md, After a power failure", Engine("Checkpoints/CheckpointDoubt"),
            "others >= core.Quorums.RestOfQuorum", "others >= core.N")
        {
            Test = "LeftOutTransferTests.Announcements_of_two_others_end_the_doubt",
        },
        new("missed-view", "a replica follows f+1 others that work in a later view", "agreement.md, View changes",
            Engine("Views/MissedView"), "ahead.Length >= core.Quorums.Weak", "ahead.Length > core.N")
        {
            Test = "ViewEntryTests.A_rebuilt_replica_joins_others_that_have_no_view_changes",
        },
        new("missed-view-quorum", "one status moves no replica to a later view", "agreement.md, View changes",
            Engine("Views/MissedView"), "ahead.Length >= core.Quorums.Weak", "ahead.Length >= 1")
        {
            Test = "ViewEntryTests.A_rebuilt_replica_joins_others_that_have_no_view_changes",
        },
        new("missed-view-timer", "a replica that cannot enter the others' view times out", "agreement.md, View changes",
            Engine("Views/MissedView"), ".Length >= core.Quorums.RestOfQuorum", ".Length > core.N")
        {
            Test = "ViewEntryTests.A_rebuilt_replica_joins_others_that_have_no_view_changes",
        },
        new("late-copies", "a backup drops late copies of a replica's request", "membership.md, Versions",
            Engine("Administration/SystemRequests"), "core.NowMicros < untilMicros", "untilMicros < 0")
        {
            Test = "VersionTests.Late_copies_of_the_request_do_not_keep_the_replicas_busy",
        },
        new("receipt-after-view", "a receipt shows a lost checkpoint also to a replica that has entered a view",
            "durability.md, Receipts", Engine("Recovery/LostVotes"), " && !QuorumHasReached(lost))",
            " && !QuorumHasReached(lost + 100))")
        {
            Test = "PowerFailureProgressTests."
                + "A_replica_takes_back_its_votes_above_its_log_also_after_it_has_entered_a_view",
        },
        new("mark-view", "a durability mark makes batches safe in its own view only",
            "durability.md, What is on the disks", Engine("Syncing/DurabilityMark"),
            "views.Accepts(View) ? Seq : default", "Seq")
        {
            Seeds = 5000,
        },
        new("mark-lowered", "a durability mark does not outlive its batches", "durability.md, What is on the disks",
            Engine("Syncing/DurabilityMark"), "if (Seq > seq)", "if (Seq.Value < 0)")
        {
            Test = "ComponentTests.The_durability_mark_waits_once_for_the_last_disk_and_goes_down_with_its_batches",
        },
        new("image-safe", "a request in an image is not safe by that alone", "durability.md, What is on the disks",
            Engine("ReplicatedState/StateMachine"), "_inherited = pages.LastCheckpoint", "_inherited = default"),
        new("delayed-safe", "a reply that waited for leases is checked against the disks again",
            "durability.md, What is on the disks", Engine("Syncing/DurableReplies"),
            "if (MustWait(place, _answering.GetValueOrDefault(place).Durable)) { SendReady(); } else",
            "if (!_waiting.ContainsKey(place))")
        {
            Test = "ColdRestartTests.A_reply_that_waited_for_leases_is_not_safe_by_the_mark_of_an_earlier_view",
        },
        new("kept-rotated", "kept batches outlive a rotation of the log", "durability.md, What a replica remembers",
            Engine("Restart/WalRotation"), "LogRetained();",
            "LogRetained(); if (core.View.IsActive && core.View.NewViewMessage is not null) { viewEntry.Log(); }")
        {
            Stops = true,
        },
        new("silent-replay", "batches that committed in silence are replayed",
            "durability.md, What a replica remembers",
            Engine("Recovery/Rejoin"), "VoteRecordKind.NonVotingThrough", "VoteRecordKind.NonVoting")
        {
            Test = "ColdRestartTests.Batches_that_a_silent_replica_executed_before_it_knew_its_bound_are_replayed",
        },
        new("clock-back", "agreed dates follow clocks that are set back", "agreement.md, Time",
            Engine("ReplicatedState/BatchTime"),
            "proposed < Clock - (SkewsOfCorrection * (config.MaxClockSkewMillis * 1_000_000L))", "false"),
        new("clock-forward", "a clock that is set forward does not expire timeouts", "agreement.md, Time",
            Engine("ReplicatedState/BatchTime"), "Math.Clamp(clock - Clock, 1, MaxStepNanos)",
            "Math.Max(clock - Clock, 1)"),
        new("clock-recovery", "recoveries go on after clocks are set back", "agreement.md, Time",
            Engine("Administration/RecoveryOperation"), "is > -IntervalNanos and < IntervalNanos", "< IntervalNanos")
        {
            Test = "ClockCorrectionTests.A_replica_recovers_again_after_the_clocks_were_set_back",
        },
    ];
}
