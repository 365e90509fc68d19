namespace BfsSim.Mutants;

/// <summary>What clients keep under leases.</summary>
public static partial class MutantList
{
    private const string ClientLeaseFile = "BfsCore/Client/ClientLease.cs";

    private static readonly Mutant[] _leases =
    [
        new("lease-wait", "no reply shows a change before the caches of lease holders are invalidated",
            "leases.md, Leases", Engine("ReplicatedState/LeaseTable"),
            "awaited.IsPendingAt(holder) || holder.FirstPending <= _everything", "holder.FirstPending < 0"),
        new("lease-reads", "nor does a read", "leases.md, Leases", Engine("Clients/ReadOnlyRequests"),
            "MustWait(leases.Executed(client))", "MustWait(leases.Executed(client) with { Clients = 0 })")
        {
            Test = "LeaseTests.A_change_is_invisible_until_the_clients_that_cached_the_old_value_know_of_it",
        },
        new("lease-restart", "a replica that may have forgotten promises answers when they have ended",
            "leases.md, Leases", Engine("ReplicatedState/LeaseTable"), "bool must = _nowMicros < _quietUntilMicros;",
            "bool must = _nowMicros < 0;")
        {
            Test = "LeaseTests.A_replica_that_started_again_answers_when_all_that_it_can_have_promised_has_ended",
        },
        new("lease-fetched", "changes that come with a state are told too", "leases.md, Leases",
            Engine("Clients/ClientLeases"), "table.EverythingChanges();", "")
        {
            Test = "LeaseTests.A_replica_that_fetched_its_state_says_that_everything_changed",
        },
        new("lease-again", "a lease that is requested again releases no reply", "leases.md, Leases",
            Engine("ReplicatedState/LeaseTable"), "holder.Incarnation = NewIncarnation();",
            "holder.Begin(NewIncarnation(), _nowMicros);")
        {
            Test = "LeaseTableTests.A_lease_asked_for_again_releases_no_reply",
        },
        new("lease-quorum", "what is kept rests on promises of 2f+1 replicas (one)", "leases.md, Leases",
            ClientLeaseFile,
            "BitOperations.PopCount(promised & gave & Promised) >= _quorum",
                "BitOperations.PopCount(promised & gave & Promised) >= 1")
        {
            Test = "LeaseTests.A_result_is_not_cached_on_the_promise_of_one_replica",
        },
        new("lease-term", "a client counts a lease no longer than replicas do", "leases.md, Leases", ClientLeaseFile,
            "Lease.TermMicros * 7 / 8", "Lease.TermMicros * 4"),
        new("lease-waived", "a client caches no part that it has waived", "leases.md, Leases", ClientLeaseFile,
            "&& !_waivers.Contains(number)", "")
        {
            Test = "LeaseTests.A_waived_part_delays_no_reply_and_the_other_parts_stay_cached",
        },
        new("lease-life", "a client notices that a replica has forgotten what it promised", "leases.md, Leases",
            ClientLeaseFile,
            "if (grant.Life != promise.Incarnation)", "if (grant.Life == 0)")
        {
            Test = "LeaseTests.A_cached_result_expires_when_a_replica_has_forgotten_its_promise",
        },
    ];
}
