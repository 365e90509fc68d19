namespace BfsSim.Mutants;

/// <summary>What lets a large state transfer end in bounded memory and space, and makes its steps safe.</summary>
internal static class TransferMutants
{
    private const string Source = "state.md, State transfer";
    private const string Saves = "BfsCore/Engine/Checkpoints/TransferSaves.cs";
    private const string Image = "BfsCore/Storage/Image/StateFile.cs";

    public static Mutant[] All { get; } =
    [
        new("transfer-give-up", "the old state is given up only when a quorum has gone beyond it", Source, Saves,
            "return rule.ShowsThatQuorumIsAhead(target, holders);", "return count > 0;")
        {
            Test = "LargeTransferTests.A_state_is_given_up_only_if_a_quorum_has_gone_beyond_it",
        },
        new("transfer-below-mark", "a state below the low water mark is still a copy of durable data", Source, Saves,
            "own < core.Config.FirstCheckpoint)", "own < core.Marks.Low)")
        {
            Test = "LargeTransferTests.A_state_below_the_low_water_mark_is_given_up_by_the_same_rule",
        },
        new("transfer-survivor", "under --vote, a replica without its image believes a single other one", Source,
            "BfsCore/Engine/Restart/LogReplay.cs", "isOldLog || needsSurvivor)", "isOldLog)")
        {
            Test = "SurvivorTests.Replicas_with_only_their_logs_that_are_told_to_vote_fetch_the_survivors_state",
        },
        new("transfer-crash-survivor", "under --vote, a crash-only replica without its image goes on voting", Source,
            "BfsCore/Engine/Restart/LogReplay.cs", " && core.Quorums.Lying > 0", "")
        {
            Test = "LostImageTests.A_crash_only_primary_keeps_what_only_its_log_has_though_its_transfer_ends_last",
        },
        new("transfer-partial", "a saved step is marked as partial, so that no start takes it for a checkpoint", Source,
            Image, "IsPartial = State.IsPartial,", "IsPartial = false,")
        {
            Test = "PartialImageTests.After_any_crash_the_image_is_the_old_checkpoint_or_a_step_with_true_digests",
        },
        new("transfer-memory", "a transfer waits for the disk when a step is full", Source, Saves,
            "return !awaitsRetry && !IsStepFull(rounds.Transfer, holders);", "return !awaitsRetry;")
        {
            Test = "LargeTransferTests.A_transfer_waits_for_a_slow_disk_and_then_ends",
        },
        new("transfer-follows", "a transfer leaves a target that its sources discard", Source,
            "BfsCore/Engine/Checkpoints/StateFetch.cs",
            "isUrgent || IsStalled || ahead >= (long)MaxLag * core.Config.CheckpointPeriod", "isUrgent")
        {
            Test = "LargeTransferTests.A_transfer_ends_beside_a_client_that_writes_at_half_its_speed",
        },
        new("transfer-full-disk", "on a full disk, cleared pages are punched ahead of the next step", Source, Image,
            "_save.MakeRoom(_metaFile, _meta);", "")
        {
            Test = "PartialImageTests.A_save_that_failed_on_a_full_disk_succeeds_with_the_space_of_its_cleared_pages",
        },
    ];
}
