namespace BfsSim.Mutants;

/// <summary>What bounds the harm that one faulty client or replica can do to the others.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _liars =
    [
        new("read-prepared", "a read is answered from a state that has all that had prepared when it came", "§5.1.3",
            Engine("Ordering/CommitRules"), "entry.MarkPrepared(); machine.NotePrepared(entry.Seq);",
            "entry.MarkPrepared();")
        {
            Profile = SimProfiles.ReturningName,
        },
        new("late-changes", "a late change does not undo what others have done since", "file-protocol.md, Changes",
            "BfsReplica/FileService/Access/Caller.cs",
            "IsLate && (HasMissedChangeOf(inode) || inode.IsReserved);",
            "IsLate && inode.Mode == 0;")
        {
            Profile = SimProfiles.LateMountName,
            Seeds = 40,
        },
        new("answer-budget", "what a replica is sent again is bounded, however often it asks", "§5.2",
            "BfsCore/Model/AnswerBudget.cs", "_left[replica.Value] >= Math.Min(amount, most)", "most >= 0")
        {
            Profile = SimProfiles.GreedyName,
            Seeds = 20,
        },
        new("time-pace", "agreed time passes no faster than a backup's clock", "§5.4, pitfall 11",
            Engine("Ordering/AgreedTime"),
            "&& (_mostAhead is null || timeNanos <= Math.Max(Latest(now), Oldest(now, parts: 4)));",
            "&& timeNanos > 0;")
        {
            Profile = SimProfiles.ClocksName,
            Seeds = 40,
        },
        new("far-checkpoint", "a silent replica finds its bound though a liar names a far checkpoint", "§4.3.2",
            Engine("Recovery/Rejoin"), "FindBoundByRequest();", "")
        {
            Profile = SimProfiles.FarSeerName,
            Seeds = 40,
            Stops = true,
        },
        new("silent-round", "more than f have forgotten their votes only if they say so at the same time", "§4.3.2",
            Engine("Recovery/StableQueries"), "_estimate?.BeginRound();", "")
        {
            Test = "SilenceTests.Two_liars_that_claim_to_be_silent_in_turn_do_not_make_a_silent_replica_vote",
        },
        new("client-standing", "what is held against a client outlives its session", "§3.2.2, pitfall 1",
            Engine("Requests/RequestAuthenticator"), "if (core.Format.Signed || core.IsReplica(client))",
            "if (core.Format.Signed || core.IsReplica(client) || request.Session != "
                + "core.Keys.ClientSession(client))")
        {
            Profile = SimProfiles.HopperName,
            Seeds = 60,
            Stops = true,
        },
        new("lease-delays", "what others wait for the holder of a lease adds up", "leases.md, Leases",
            Engine("ReplicatedState/LeaseTable"), "return before + waited > DelayBudgetMicros;",
            "return waited > DelayBudgetMicros;")
        {
            Profile = SimProfiles.SlowdownName,
            Seeds = 40,
            Stops = true,
        },
        new("slow-primary", "a primary that is slower than others could be is replaced", "pitfall 9",
            Engine("Core/PrimaryWatch"), "if (BitOperations.PopCount(_slowPrimaries) <= MaxFaulty)", "if (n < 0)")
        {
            Profile = SimProfiles.SlowPrimaryName,
            Seeds = 20,
            Stops = true,
        },
        new("complaints", "clients tell backups that operations take longer than they did", "pitfall 9", ClientFile,
            "        ComplainIfSlow(slot);\n", "")
        {
            Profile = SimProfiles.SlowPrimaryName,
            Seeds = 20,
            Stops = true,
        },
        new("large-requests", "the primary orders later, and passes on, what a client sends to nobody else", "§5.1.5",
            Engine("Ordering/Proposer"),
            "authenticator.PenaltyOf(item.ClientIndex).NoteLate(body.ArrivedMicros, core.NowMicros);", "")
        {
            Profile = SimProfiles.SlowdownName,
            Seeds = 40,
            Stops = true,
        },
        new("replaced-key", "the key of a replica that was replaced is worth nothing any more",
            "membership.md, Members",
            Engine("Core/Peers"), "keys.Replace(successor.Id.Value, successor.PublicKey);", "")
        {
            Profile = SimProfiles.ReplacedName,
            Stops = true,
        },
        new("replaced-votes", "what a replaced replica voted for counts only in complete certificates",
            "membership.md, Members", Engine("Administration/MemberConfirmation"),
            "core.Agenda.PostKeyRefresh();", "")
        {
            Test = "MemberTests.A_message_of_a_replaced_replica_completes_no_certificate",
        },
        new("replaced-silence", "who takes a replica's place votes for nothing that the one before can have voted for",
            "membership.md, Members", Engine("Recovery/Rejoin"), "&& stable >= ReplacedThrough)",
            "&& ReplacedThrough.Value >= 0)")
        {
            Test = "SilenceTests.A_successor_votes_for_no_number_that_its_predecessor_can_have_voted_for",
        },
    ];
}
