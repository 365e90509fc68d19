namespace BfsSim.Mutants;

/// <summary>Progress: without these the system stays safe and stops.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _liveness =
    [
        new("head-timer", "a backup waits only so long for a signed request", "§2.3.5, pitfall 10",
            Engine("Views/RequestTimer"), "isOverdue = authenticator.IsProven(request);",
            "authenticator.IsProven(request);"),
        new("commit-timer", "a batch in flight must commit in time", "pitfall 13", Engine("Views/ViewTimer"),
            "inFlight && machine.IsWhole", "inFlight && !machine.IsWhole")
        {
            Test = "ViewChangeTests.A_view_ends_if_a_tentative_batch_does_not_commit_in_time",
        },
        new("new-view-timer", "a view change that brings no new view in time is followed by the next", "§2.3.5",
            Engine("Views/NewViews"), "core.Timeouts.ExpectNewView(core.NowMicros);", ""),
        new("join-others", "a replica joins f+1 others that left", "§2.3.5", Engine("Views/ViewChangeStore"),
            "ahead.Length >= core.Quorums.Weak", "ahead.Length > core.N")
        {
            Test = "ComponentTests.A_replica_joins_the_lowest_view_that_f_plus_one_others_have_left_for",
        },
        new("timeout-doubles", "the timeout doubles with each view that brought nothing", "§2.3.5",
            Engine("Core/ViewTimeouts"), "_timeoutDoublings = Math.Min(_timeoutDoublings + 1, MaxTimeoutDoublings);",
            "_timeoutDoublings = 0;")
        {
            Test = "ComponentTests.The_timeout_doubles_with_each_failed_view_until_a_batch_commits",
        },
        new("resend-view-change", "view-changes are sent again whatever the timers say", "§5.2, pitfall 19",
            Engine("Retransmission/StatusTimer"), "viewChangeStatus.Send(); status.Send(); ownViewChange.Repeat();",
            "status.Send();")
        {
            Test = "ViewEntryTests.Lost_view_changes_are_sent_again_before_any_timeout",
        },
        new("help-into-view", "a replica in an earlier view is sent the view-changes it lacks", "§5.2, pitfall 23",
            Engine("Views/OwnViewChange"), "if (Sent is { } message)", "if (Sent is { Length: 0 } message)")
        {
            Test = "RetransmissionTests.A_replica_that_missed_a_view_change_is_helped_into_the_view",
        },
        new("resend-new-view", "a new view is sent again to those that lack it", "§5.2, pitfall 23",
            Engine("Retransmission/PendingStatusHandler"), "if (decision is not null && !status.HasNewView)",
            "if (decision is { Length: 0 })")
        {
            Test = "RetransmissionTests.A_replica_that_missed_a_view_change_is_helped_into_the_view",
        },
        new("resend-batches", "pre-prepares, prepares and commits are sent again when status asks", "§5.2",
            Engine("Retransmission/ActiveStatusHandler"), "batches.ResendVotes(status);", "")
        {
            Test = "RetransmissionTests.Lost_votes_are_sent_again",
        },
        new("resend-requests", "requests that travelled separately are sent again by any replica", "§5.2, pitfall 32",
            Engine("Retransmission/ActiveStatusHandler"), "batches.ResendRequests(status);", ""),
        new("resend-checkpoints", "checkpoints are sent again when status asks", "§5.2",
            Engine("Checkpoints/CheckpointAgreement"), "if (seq > above && seq.Value > 0 &&",
            "if (seq > above && seq.Value < 0 &&"),
        new("resend-committed", "replicas left behind learn what committed", "pitfall 13",
            Engine("Retransmission/ActiveStatusHandler"), "batches.ResendCommitted(status);",
            "if (core.View.Accepts(status.View)) { batches.ResendCommitted(status); }")
        {
            Test = "ViewChangeTests.A_replica_that_left_alone_learns_what_commits_and_fetches_no_state",
        },
        new("wanted-batches", "batches that a new view names are fetched by digest", "§3.2.4",
            Engine("Retransmission/PendingStatusHandler"), "SendWantedBatches(status);", ""),
        new("state-transfer", "a replica that fell behind fetches a state", "§5.3.2",
            Engine("Checkpoints/StateTransfers"), "if (!found)", "if (!found || seq.Value > 0)"),
        new("view-after-transfer", "view entry is resumed when the transfer is complete", "pitfall 24",
            Engine("Checkpoints/StableCheckpoints"), "core.View.DecidedThrough > previous + core.Config.LogSize",
            "core.View.DecidedThrough.Value < 0")
        {
            Test = "RetransmissionTests."
                + "A_replica_that_was_behind_votes_for_the_batches_of_a_new_view_once_it_has_the_state",
        },
        new("client-retries", "clients send again what has no certificate, to all", "§2.3.2", ClientFile,
            "        Send(slot, retransmission: true);\n", "        slot.WaitUntil(long.MaxValue);\n"),
        new("relay", "a backup passes on to the primary what a client sent again", "§2.3.2",
            Engine("Requests/RequestRelay"), "if ((retransmitted ||", "if (core.N < 0 && (retransmitted ||")
        {
            Test = "RetransmissionTests.A_backup_relays_a_small_or_retransmitted_request_to_the_primary",
        },
        new("retained-start", "retained batches replace the transfer of a view's start", "agreement.md",
            Engine("Views/ViewStart"), "transfers.Target <= start && transfers.MayAbandon", "false")
        {
            Test = "PlausibleNumberTests.A_liar_s_entry_in_p_does_not_stall_a_cold_restart",
        },
        new("doubt-keeps-transfer", "a replica in doubt keeps the transfer of a view's start", "agreement.md",
            Engine("Views/ViewStart"), "isRetained && !machine.IsInDoubt", "isRetained")
        {
            Test = "PlausibleNumberTests."
                + "A_new_primary_abandons_the_transfer_of_a_retained_checkpoint_unless_it_is_in_doubt",
        },
        new("forced-primary", "a forced primary leaves out no VIEW-CHANGE", "agreement.md",
            Engine("Views/ViewStart"), "core.Marks.Low || core.Mode.BelievesAnyOne", "core.Marks.Low")
        {
            Test = "PlausibleNumberTests.A_forced_primary_leaves_out_no_view_change",
        },
        new("invented-p-entry", "one liar's P does not keep a new primary from deciding", "§3.2.4",
            Engine("Views/NewViews"), "TryDecide(inside);", "")
        {
            Test = "PlausibleNumberTests.A_liar_s_entry_in_p_does_not_make_a_new_primary_wait_for_a_stable_checkpoint",
        },
    ];
}
