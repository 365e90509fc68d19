namespace BfsSim.Mutants;

/// <summary>What lets 2f+1 correct replicas continue after any power failure. Without it, the drive stops.</summary>
internal static class OutageMutants
{
    private const string Restart = "durability.md, After a power failure", Receipts = "durability.md, Receipts";

    public static Mutant[] All { get; } =
    [
        new("stall-restart", "a replica that lost votes restarts cold if the others do not get on without it", Restart,
            Engine("Recovery/RejoinRules"), "others.MostMayHaveLostVotes || IsStalled(others);",
            "others.MostMayHaveLostVotes || (IsStalled(others) && core.N == 0);")
        {
            Test = "PowerFailureProgressTests.A_late_starter_takes_the_place_of_a_liar_that_stops_voting",
        },
        new("receipts", "a lost vote is handed back to its replica", Receipts, Engine("Recovery/LostVotes"),
            "sets.AddPrePrepared(vote);", "")
        {
            Test = "PowerFailureProgressTests."
                + "A_batch_that_one_survivor_has_prepared_is_kept_by_the_receipt_of_a_lost_vote",
        },
        new("receipts-logged", "the receipts of a prepared batch survive a restart", Receipts,
            Engine("Restart/VoteReplay"), "voted.Proof.CopyTo(entry.Receipts, 0);", ""),
        new("restart-keeps-p", "a cold restart keeps P, so that no view begins before a stable checkpoint", Receipts,
            Engine("Views/VoteHistory"), "sets.Weaken(p => !core.ReceiptEra.Covers(p.Seq));",
            "sets.WeakenAbove(core.Marks.Low);")
        {
            Test = "PowerFailureProgressTests.A_cold_restart_keeps_a_batch_with_receipts_in_P",
        },
        new("vote-believes", "after --vote, blank replicas back the P of the survivor", Restart,
            Engine("Recovery/LostVotes"), "!(isBelieved || core.ReceiptKey.HasIssued(receipt, vote))",
            "!core.ReceiptKey.HasIssued(receipt, vote)")
        {
            Test = "SurvivorTests.Blank_replicas_that_are_told_to_vote_back_a_batch_that_only_prepared_at_the_survivor",
        },
    ];

    private static string Engine(string component) => $"BfsCore/Engine/{component}.cs";
}
