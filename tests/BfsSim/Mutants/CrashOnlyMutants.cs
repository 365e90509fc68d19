namespace BfsSim.Mutants;

/// <summary>The rules of a crash-only cluster.</summary>
internal static class CrashOnlyMutants
{
    private const string Source = "agreement.md, Crash-only clusters";

    public static Mutant[] All { get; } =
    [
        new("crash-commit", "a batch commits when f backups have accepted it (none)", Source,
            Engine("Ordering/CommitRules"), "uncounted) >= core.Quorums.RestOfQuorum", "uncounted) >= 0")
        {
            Test = "ViewstampedTests.A_batch_commits_only_when_f_backups_have_accepted_it",
        },
        new("crash-disks", "a durable result is on the disks of a quorum (one)", Source, "BfsCore/Client/ClientSlot.cs",
            ">= quorums.SufficientDisks", ">= quorums.Weak")
        {
            Test = "ClientSlotTests.A_durable_result_of_a_crash_only_cluster_is_on_the_disks_of_a_majority",
        },
        new("crash-accepted", "a VIEW-CHANGE names what its sender has accepted", Source,
            Engine("Views/AcceptedHistory"), "binds: true", "binds: false")
        {
            Test = "ViewstampedTests.A_view_change_names_the_batches_that_its_sender_has_accepted",
        },
        new("crash-log-reported", "a batch is logged before a VIEW-CHANGE names it", Source,
            Engine("Views/OwnViewChange"), "history.LogNamedBatches();", "")
        {
            Test = "ViewstampedTests.A_batch_that_a_non_voting_replica_has_accepted_and_reported_outlives_its_process",
        },
        new("crash-own-log", "a replica fetches no stable checkpoint that its log leads to", Source,
            Engine("MessageDispatcher"), "parts.RetainedCheckpoints.ReachIfStable(seq);", "")
        {
            Test = "ViewstampedTests.A_replica_reaches_a_stable_checkpoint_by_its_own_log_instead_of_a_transfer",
        },
        new("crash-late-notice", "a notice shows nothing about later batches", Source,
            Engine("Execution/RetainedCheckpoints"), "checkpoint > machine.LastCommitted && ", "")
        {
            Test = "ViewstampedTests.A_late_notice_of_a_retained_checkpoint_makes_no_later_batch_durable",
        },
        new("crash-replaced", "a replaced replica is no part of a quorum that remembers", Source,
            Engine("Recovery/StableQueries"), "!rule.ExpectsLies && members.", "rule.ExpectsLies && members.")
        {
            Test = "ViewstampedTests.A_replaced_replica_that_still_runs_prevents_no_cold_restart",
        },
        new("crash-damaged-log", "a replica whose log is damaged is blank", Source,
            "BfsCore/Host/ReplicaStorage.cs",
            "_votes.HasLostRecords && !_toleratesLiars", "_votes.HasLostRecords && _toleratesLiars")
        {
            Test = "ReplicaStartTests.A_replica_whose_log_is_damaged_is_blank_in_a_crash_only_cluster",
        },
        new("unreadable-journal", "an unreadable journal counts as incomplete", "state.md, Starting",
            "BfsCore/Storage/Image/FoundImage.cs", "ReadJournal(disk)?.For(", "StateJournal.Read(disk)?.For("),
        new("unreadable-meta", "an unreadable state.meta counts as damaged", "state.md, Starting",
            "BfsCore/Storage/Image/StateDisk.cs", "return new byte[bytes.Length];", "throw;"),
    ];

    private static string Engine(string component) => $"BfsCore/Engine/{component}.cs";
}
