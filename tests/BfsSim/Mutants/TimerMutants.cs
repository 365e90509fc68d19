namespace BfsSim.Mutants;

/// <summary>What keeps a faulty primary from stalling clients, and a faulty client from deposing a primary.</summary>
internal static class TimerMutants
{
    private const string Ages = "pitfall 10", Pace = "pitfall 9", Clients = "pitfall 1";

    public static IEnumerable<Mutant> All =>
    [
        .. OfPrimaries.Select(m => m with { Profile = SimProfiles.StallingName, Seeds = 100, Stops = true }),
        .. OfClients.Select(m => m with { Profile = SimProfiles.ProvokerName, Seeds = 20, Stops = true }),
    ];

    private static Mutant[] OfPrimaries =>
    [
        new("age-limit", "the excuses for a request have a fixed total", Ages, Engine("Views/RequestTimer"),
            " || age.TotalMicros >= limit + request.TurnMicros", " || limit < 0"),
        new("age-full-log", "a full log resets no age", Ages, Engine("Views/RequestTimer"),
            "Excuses.Set excused = excuses.Find();",
            "Excuses.Set excused = excuses.Find(); if (excuses.IsLogFull) { ResetAges(); }"),
        new("age-behind-first", "requests age behind the first one too", Ages, Engine("Views/RequestTimer"),
            "age.TotalMicros += elapsed;", "if (request != first) { continue; } age.TotalMicros += elapsed;"),
        new("watch-catch-up", "a backup that catches up keeps measuring", Pace, Engine("Core/PrimaryWatch"),
            "internal void CaughtUp() => _hasCaughtUp = true;",
            "internal void CaughtUp() { _hasCaughtUp = true; _clients.Clear(); }")
        {
            Test = "SlowPrimaryTests.A_backup_that_keeps_catching_up_still_notices_a_slow_primary",
        },
        new("watch-deficit", "a fast window does not cancel the slow ones", Pace, Engine("Core/PrimaryWatch"),
            "Math.Max(0, _deficitMicros - (windowMicros / PayoffPart))", "0")
        {
            Test = "SlowPrimaryTests.A_primary_that_is_fast_in_every_third_window_is_replaced",
        },
        new("watch-accomplice", "an accomplice's throughput does not count", Pace, Engine("Core/PrimaryWatch"),
            "RelativeThroughput(PerSecond(work.Small, windowMicros),",
            "RelativeThroughput(PerSecond(_work.Small, windowMicros),")
        {
            Test = "SlowPrimaryTests.A_primary_that_serves_an_accomplice_and_the_others_seldom_is_replaced",
        },
        new("watch-waiting", "a request that still waits counts in each window", Pace, Engine("Core/PrimaryWatch"),
            "if (waitedMicros >= ComplaintMicros)", "if (waitedMicros < 0)")
        {
            Test = "SlowPrimaryTests.A_primary_that_serves_an_accomplice_and_the_others_seldom_is_replaced",
        },
        new("watch-pauses", "full batches do not explain the pauses between them", Pace, Engine("Execution/Complaints"),
            "pauseMicros > 2 * busy", "busy < 0")
        {
            Test = "SlowPrimaryTests.A_primary_that_pauses_between_full_batches_is_replaced",
        },
        new("watch-passed-over", "batches that pass a request over do not explain its wait", Pace,
            Engine("Execution/Complaints"), "request.Age.PassedOverMicros ??= entry.PrePreparedMicros;", ""),
        new("watch-late-batch", "a pause before an earlier batch counts for the requests behind it", Pace,
            Engine("Execution/Complaints"), "waited : 0, paused)", "waited : 0, 0)")
        {
            Test = "SlowPrimaryTests.A_primary_that_delays_clients_behind_one_late_batch_is_replaced",
        },
        new("watch-late-body", "a request that reaches the backups late is no pause of the primary", Pace,
            Engine("Execution/Complaints"), "request.Age.IncompleteMicros += Math.Min(pause, incomplete);", "")
        {
            Test = "SlowPrimaryTests.A_client_s_late_large_requests_are_not_blamed_on_the_primary",
        },
        new("complain-more", "a client signs more while the primary favors signed requests", Pace,
            "BfsCore/Client/ComplaintSchedule.cs", "wereFavored ? _perPeriod * 2", "wereFavored ? _perPeriod")
        {
            Test = "RequestAgeTests.A_client_keeps_its_throughput_under_a_primary_that_orders_only_signed_requests",
        },
    ];

    private static Mutant[] OfClients =>
    [
        new("signed-delay", "a client's penalty ends before the backups' timeout", Clients,
            Engine("Clients/OrderedRequests"), "(request.Signed || proven) &&", "core.N < 0 &&")
        {
            Test = "RequestAgeTests.A_signed_request_waits_for_only_a_part_of_its_client_s_delay",
        },
        new("slot-turn", "a request takes over the turn of the one that it replaces", Clients,
            Engine("Requests/PendingRequests"), "if (core.View.IsPrimary &&", "if (core.N < 0 &&")
        {
            Test = "ComponentTests.At_the_primary_a_request_takes_over_the_turn_of_the_one_that_it_replaces",
        },
        new("remind", "a backup relays a request before it blames the primary", Clients,
            Engine("Views/RequestTimer"), "relay.Remind(request);", "_ = relay;")
        {
            Test = "RequestAgeTests.Signed_requests_that_only_backups_get_end_no_view",
        },
    ];

    private static string Engine(string component) => $"BfsCore/Engine/{component}.cs";
}
