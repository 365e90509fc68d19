namespace BfsSim.Mutants;

/// <summary>Leaving a view, deciding on the next, entering it.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _decisions =
    [
        new("a1", "condition A1: 2f+1 view-changes do not contradict the batch", "§3.2.4, pitfall 16",
            Engine("Views/NewViewDecision"), "other.Digest == p.Digest)) >= Quorum(f)",
            "other.Digest == p.Digest)) >= 0"),
        new("a1-later-view", "condition A1: nothing else prepared in a later view", "§3.2.4, pitfall 16",
            Engine("Views/NewViewDecision"), "|| other.Rank < p.Rank || other.D",
            "|| other.Rank != p.Rank || other.D")
        {
            Test = "NewViewDecisionTests.A_batch_is_not_chosen_against_one_that_prepared_in_a_later_view",
        },
        new("a2", "condition A2: f+1 replicas pre-prepared the batch", "§3.2.4, pitfall 16",
            Engine("Views/NewViewDecision"), "m.SaysPrePrepared(p)) >= Weak(f);", "m.SaysPrePrepared(p)) >= 0;")
        {
            Test = "NewViewDecisionTests.A_batch_that_only_one_replica_pre_prepared_is_not_chosen",
        },
        new("a2-view", "condition A2: they did so in its view or a later one", "§3.2.4, pitfall 16",
            Engine("Core/ViewChangeFacts"),
            "PrePrepared[i].Digest == batch.Digest && PrePrepared[i].Rank >= batch.Rank)",
            "PrePrepared[i].Digest == batch.Digest)")
        {
            Test = "NewViewDecisionTests.A_pre_prepare_of_an_earlier_view_does_not_support_a_claim_of_a_later_one",
        },
        new("b", "condition B: 2f+1 replicas have nothing prepared where null is chosen (f+1 suffice)", "§3.2.4",
            Engine("Views/NewViewDecision"), "out _)) >= Quorum(f);", "out _)) >= Weak(f);"),
        new("b-water-mark", "condition B: replicas whose h is not below the number do not count", "§3.2.4, pitfall 16",
            Engine("Views/NewViewDecision"), "s.Count(m => m.StableCheckpoint < seq && !m", "s.Count(m => !m")
        {
            Test = "NewViewDecisionTests.A_message_whose_checkpoint_covers_a_number_does_not_count_for_the_null_batch",
        },
        new("checkpoint-weak", "the checkpoint of a new view is named by f+1 (one suffices)", "§3.2.4",
            Engine("Views/NewViewDecision"), "Vouches(s, f, o, c)) >= Weak(f))",
            "Vouches(s, f, o, c)) >= 1)")
        {
            Test = "NewViewDecisionTests.The_checkpoint_is_chosen_as_in_the_figure",
        },
        new("checkpoint-quorum", "2f+1 replicas have an h that is not above the new view's checkpoint",
            "§3.2.4, pitfall 17", Engine("Views/NewViewDecision"), "o.StableCheckpoint <= c.Seq) >= Quorum(f)",
            "o.StableCheckpoint <= c.Seq) >= 0")
        {
            Profile = SimProfiles.DividerName,
        },
    ];

    private static readonly Mutant[] _viewChanges =
    [
        new("p-set", "PSet: what prepared in an earlier view is told", "§3.2.4", Engine("Core/ViewChangeSets"),
            "if (entry.Prepared)", "if (entry.Prepared && entry.Seq.Value < 0)"),
        new("q-set", "QSet: what pre-prepared in an earlier view is told", "§3.2.4", Engine("Core/ViewChangeSets"),
            "known.Add(found);", "known.Clear();") { Stops = true },
        new("q-bound", "QSet keeps f+2 digests of a number (one)", "§3.2.4, pitfall 18", Engine("Core/ViewChangeSets"),
            "if (known.Count > f + 2)", "if (known.Count > 1)")
        {
            Test = "ViewChangeSafetyTests.The_sets_are_those_of_the_figure",
        },
        new("backups-verify", "backups check the new primary's decision", "§3.2.4", Engine("Views/NewViews"),
            "if (IsSupported(newView, s))", "if (IsSupported(newView, s) || newView.BatchCount >= 0)"),
        new("acks", "view-changes are acknowledged by 2f-1 others before they count", "§3.2.4",
            Engine("Views/NewViews"), ">= core.Quorums.ViewChangeAcks", ">= 0")
        {
            Test = "VouchedViewChangeTests.The_primary_decides_only_on_acknowledged_view_changes",
        },
        new("vouched", "a view-change that is not authentic here is vouched for by f others", "§3.2.4",
            Engine("Views/ViewChangeStore"), ">= core.Quorums.RestOfWeak", ">= 0")
        {
            Profile = SimProfiles.ForgerName,
        },
        new("vouched-primary", "the primary's own word does not count among those f", "§3.2.4",
            Engine("Views/ViewChangeStore"), "| core.View.SelfAndPrimary;", "| (1UL << core.Id.Value);")
        {
            Profile = SimProfiles.ForgerName,
        },
        new("join-one", "a replica joins f+1 others that left (one)", "§2.3.5", Engine("Views/ViewChangeStore"),
            "ahead.Length >= core.Quorums.Weak", "ahead.Length >= 1")
        {
            Test = "ComponentTests.A_replica_joins_the_lowest_view_that_f_plus_one_others_have_left_for",
        },
        new("view-undecided", "a replica takes part in a view only once it is decided what the view starts with",
            "§2.3.5", Engine("Core/ViewState"), "(view, ViewStatus.Changing, null)", "(view, ViewStatus.Active, null)"),
    ];
}
