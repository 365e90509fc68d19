namespace BfsSim.Mutants;

/// <summary>What clients keep under leases.</summary>
public static partial class MutantList
{
    private const string ClientLeaseFile = "BfsCore/Client/ClientLease.cs";

    private static readonly Mutant[] _leases =
    [
        new("lease-wait", "no reply shows a change before the caches of lease holders are invalidated",
            "leases.md, Leases", Engine("StateMachine/LeaseTable"),
            "awaited.IsPendingAt(holder) || holder.FirstPending <= _everything", "holder.FirstPending < 0"),
        new("lease-reads", "nor does a read", "leases.md, Leases", Engine("Clients/ReadOnlyRequests"),
            "MustWait(leases.Executed(client))", "MustWait(leases.Executed(client) with { Clients = 0 })"),
        new("lease-restart", "a replica that may have forgotten promises answers when they have ended",
            "leases.md, Leases", Engine("StateMachine/LeaseTable"), "bool must = _nowMicros < _quietUntilMicros;",
            "bool must = _nowMicros < 0;")
        {
            Survives = "takes f liars beside the one that forgot, and a change just after its start; LeaseTests sees "
                + "it",
        },
        new("lease-fetched", "changes that come with a state are told too", "leases.md, Leases",
            Engine("Clients/ClientLeases"), "table.EverythingChanges();", "")
        {
            Survives = "as lease-restart",
        },
        new("lease-again", "a lease that is requested again releases no reply", "leases.md, Leases",
            Engine("StateMachine/LeaseTable"), "holder.Incarnation = NewIncarnation();",
            "holder.Begin(NewIncarnation(), _nowMicros);")
        {
            Survives = "takes a client that restarts while a reply waits for it; LeaseTableTests sees it",
        },
        new("lease-quorum", "what is kept rests on promises of 2f+1 replicas (one)", "leases.md, Leases",
            ClientLeaseFile,
            "BitOperations.PopCount(promised & gave & Promised) >= _quorum",
                "BitOperations.PopCount(promised & gave & Promised) >= 1"),
        new("lease-term", "a client counts a lease no longer than replicas do", "leases.md, Leases", ClientLeaseFile,
            "Lease.TermMicros * 7 / 8", "Lease.TermMicros * 4"),
        new("lease-waived", "a client caches no part that it has waived", "leases.md, Leases", ClientLeaseFile,
            "&& !_waivers.Contains(number)", ""),
        new("lease-life", "a client notices that a replica has forgotten what it promised", "leases.md, Leases",
            ClientLeaseFile,
            "if (grant.Life != promise.Incarnation)", "if (grant.Life == 0)")
        {
            Survives = "as lease-restart",
        },
    ];
}
