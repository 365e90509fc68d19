namespace BfsSim.Mutants;

/// <summary>What keeps bulk requests readable, unaltered and available.</summary>
internal static class BulkMutants
{
    private const string Source = "transport.md, Bulk requests";

    public static Mutant[] All { get; } =
    [
        new("bulk-version", "no bulk request is accepted before all builds can read it", Source,
            Engine("ReplicatedState/StateMachine"), "m.Replies.Version) >= ProtocolFeatures.BulkRequests",
            "m.Replies.Version) >= 0")
        {
            Test = "BulkRequestTests.A_bulk_request_is_not_ordered_until_all_builds_can_read_it",
        },
        new("bulk-digest", "the data of a bulk request is checked against its digest", Source,
            Engine("Clients/RequestRouter"), "request.DigestIsRight(_blocks, out request)",
            "request.DigestIsRight(_blocks, out request) || request.IsBulk")
        {
            Test = "BulkRequestTests.A_bulk_request_whose_data_was_altered_is_refused",
        },
        new("bulk-resend", "replicas supply the bulk data that a client has withheld", Source,
            Engine("Retransmission/BulkRetransmissions"), "clock.Micros - last.Micros < wait", "wait >= 0")
        {
            Test = "BulkRequestTests.A_replica_that_clients_leave_out_gets_each_request_about_once",
        },
    ];

    private static string Engine(string component) => $"BfsCore/Engine/{component}.cs";
}
