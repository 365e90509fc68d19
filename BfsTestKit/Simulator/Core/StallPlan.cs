namespace BfsSim.Attacks;

/// <summary>How long a <see cref="StallingPrimary"/> holds the requests of correct clients.</summary>
internal enum Hold
{
    Forever,

    /// <summary>Nearly as long as excuses allow.</summary>
    Excused,

    /// <summary>Within the timeout, which grows with the response times.</summary>
    Unexcused,

    /// <summary>The same, but with a burst at full speed after every two windows of the backups.</summary>
    Intermittent,

    /// <summary>Longer and longer, so gradually that no operation is much slower than the one before.</summary>
    Creeping,

    /// <summary>So that just over half of the throughput remains.</summary>
    Halving,

    /// <summary>Until the client signs them, so that backups see no request wait.</summary>
    UntilSigned,
}

/// <summary>What the primary's <see cref="Accomplice"/> sends.</summary>
internal enum Cover
{
    None,

    /// <summary>Small requests, which keep the throughput up and the window busy.</summary>
    Throughput,

    /// <summary>Enough requests to fill batches, as under overload.</summary>
    FullBatches,

    /// <summary>Paced requests, as under backpressure.</summary>
    Backpressure,

    /// <summary>Paced requests, and signed ones that are ahead of all others in the backups' queues.</summary>
    Queue,
}

/// <summary>How a primary keeps clients waiting, and which excuses of the backups' timers it uses.</summary>
/// <param name="FillsLog">It keeps the log full with null batches.</param>
/// <param name="LeavesOut">It leaves out each backup in turn, which then has to catch up.</param>
internal sealed record StallPlan(Hold Hold, Cover Cover = Cover.None, bool FillsLog = false, bool LeavesOut = false)
{
    /// <summary>The plan that leaves correct clients the least throughput in the long run.</summary>
    public static StallPlan Worst { get; } = new(Hold.Halving);

    /// <summary>Each excuse alone, and all together.</summary>
    public static IReadOnlyList<StallPlan> All { get; } =
    [
        Worst,
        new(Hold.Forever, FillsLog: true),
        new(Hold.Forever, Cover.FullBatches),
        new(Hold.Forever, Cover.Backpressure),
        new(Hold.Forever, Cover.Queue),
        new(Hold.Forever, Cover.Queue, FillsLog: true, LeavesOut: true),
        new(Hold.Excused, Cover.FullBatches),
        new(Hold.Excused, Cover.FullBatches, FillsLog: true, LeavesOut: true),
        new(Hold.Unexcused, LeavesOut: true),
        new(Hold.Unexcused, FillsLog: true),
        new(Hold.Unexcused, Cover.Throughput),
        new(Hold.Intermittent),
        new(Hold.Creeping),
        new(Hold.UntilSigned),
    ];

    public static StallPlan Draw(SimRandom random) => new(random.Choose(Enum.GetValues<Hold>()),
        random.Choose(Cover.None, Cover.Queue), FillsLog: random.PerMille(500), LeavesOut: random.PerMille(500));
}
