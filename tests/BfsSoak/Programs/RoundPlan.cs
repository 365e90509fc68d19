namespace BfsSoak.Programs;

/// <summary>The shapes of a round; docs/internals/soak.md describes them under these names, in lower case.</summary>
internal enum RoundKind
{
    Busy,
    Handover,
    Solo,
    Idle,
    Quiet,
    Sleep,
    Outage,
    Homes,
    Kill,
}

/// <summary>Whose processes are stopped (SIGSTOP) during a phase.</summary>
internal enum Stopped
{
    Nobody,
    FocusMount,
    Replicas,
}

/// <summary>What some programs do in a phase.</summary>
/// <param name="VisitMillis">The mean time between a program's visits to others' homes; 0 for none.</param>
internal sealed record Part(Mode Mode, Activity Activities = Activity.None, int VisitMillis = 250);

/// <summary>A period in which each program has one order.</summary>
/// <param name="Lead">For the first program of the round's focus mount.</param>
/// <param name="Neighbours">For the other programs of that mount.</param>
/// <param name="Others">For the programs of the other mounts.</param>
internal sealed record Phase(int Millis, Part Lead, Part Neighbours, Part Others)
{
    public Phase(int millis, Part all)
        : this(millis, all, all, all)
    {
    }

    public Stopped Stopped { get; init; }

    /// <summary>It is extended until several mounts hold partial delegations, within the round's bound.</summary>
    public bool AwaitsHolders { get; init; }

    /// <summary>At its end the partial delegations are sampled.</summary>
    public bool IsSampled { get; init; }

    /// <summary>At its end the relay of the focus mount is killed.</summary>
    public bool EndsWithKill { get; init; }

    /// <summary>On a slow machine it is extended, within bounds, until the programs have recorded so much.</summary>
    public int MinSteps { get; init; }

    /// <summary>The files that programs create have the same names as in the last phase.</summary>
    public bool KeepsNames { get; init; }
}

/// <summary>Programs work in a new directory, phase by phase; in the end they close everything.</summary>
/// <param name="Focus">Chooses the mount that some phases single out.</param>
/// <param name="Programs">How many programs of each mount take part.</param>
internal sealed record Round(RoundKind Kind, int Focus, int Programs, Signals Signals, int PauseMillis, Phase[] Phases)
{
    /// <summary>By default longer than replicas refuse leases after the contention of earlier rounds.</summary>
    public int HolderWaitMillis { get; init; } = 70_000;

    public Activity Activities => Phases.Select(p => p.Lead.Activities | p.Others.Activities).Union();

    public override string ToString() => ($"{Kind}, {Phases.Sum(p => p.Millis) / 1000.0:F1} s; {Programs} on each "
        + $"mount; {(Activities == ActivitySets.All ? "all activities" : Activities)}"
        + (Signals == Signals.None ? "" : $"; signals {Signals}")).ToLowerInvariant();
}

/// <summary>
/// The rounds of a seed. Most have few activities, as races between two calls are rare among many other calls.
/// </summary>
internal sealed class RoundPlan(int seed, RoundKind[] kinds, Activity[] activities, Signals[] signals)
{
    public const int ProgramsPerMount = 4;

    private const int BusyRoundsInARow = 8;
    private const int BusySteps = 200;

    /// <summary>Longer than leases, and than locks and removed files last unconfirmed.</summary>
    private const int LongMillis = 42_000;

    /// <summary>A mount gets the delegation within this time, and one without open files stops its heartbeat.</summary>
    private const int SettleMillis = 14_000;

    /// <summary>A mount syncs by itself within this time. Until then, stopping it would block every sync(2).</summary>
    private const int SyncMillis = 5000;

    /// <summary>Programs come upon what a dead mount holds, and its delegation is revoked.</summary>
    private const int RevokeMillis = 13_000;

    /// <summary>With rare visits mounts keep their leases, also on a busy machine.</summary>
    private const int RareVisitMillis = 4000, FrequentVisitMillis = 250;

    private static readonly Part s_pause = new(Mode.Pause), s_rest = new(Mode.Rest);

    private readonly Part _work = new(Mode.Work, activities.Union());
    private readonly Random _random = new(seed);
    private readonly Queue<RoundKind> _kinds = [];
    private readonly Queue<Activity> _featured = [];

    private Part Hold => Restricted(Mode.Hold, ActivitySets.Locks);

    private bool HasHomes => _work.Activities.HasFlag(Activity.Home);

    public Round Next()
    {
        RoundKind kind = NextKind();
        if (kind != RoundKind.Busy)
        {
            return new Round(kind, _random.Next(1000), ProgramsPerMount, Signals.None, 15, PhasesOf(kind));
        }
        return new Round(kind, _random.Next(1000), _random.Next(4) == 0 ? _random.Next(1, 3) : ProgramsPerMount,
            OneOf(signals), OneOf(1, 4, 15), PhasesOf(kind));
    }

    /// <summary>Every chosen kind has its turn before one comes again; the short kinds fill the gaps.</summary>
    private RoundKind NextKind()
    {
        if (_kinds.Count == 0)
        {
            RoundKind[] gap =
                [.. Enumerable.Repeat(RoundKind.Busy, BusyRoundsInARow).Append(RoundKind.Homes).Where(kinds.Contains)];
            Shuffled(kinds).SelectMany(kind => gap.Contains(kind) ? gap : [.. gap, kind]).ToList()
                .ForEach(_kinds.Enqueue);
        }
        return _kinds.Dequeue();
    }

    private Phase[] PhasesOf(RoundKind kind) => kind switch
    {
        RoundKind.Busy => Busy(new Part(Mode.Work, NextActivities())),
        RoundKind.Handover => [.. Busy(_work), new(SettleMillis, _work, _work, s_rest), .. Busy(_work)],
        RoundKind.Solo => [.. Busy(_work), new(SettleMillis + LongMillis, _work, s_pause, s_rest), .. Busy(_work)],
        RoundKind.Idle => [.. Busy(_work), new(LongMillis, _random.Next(2) == 0 ? s_pause : Hold), .. Busy(_work)],
        RoundKind.Quiet => Quiet(),
        RoundKind.Sleep =>
        [
            .. Busy(_work), new(SyncMillis, Hold, Hold, _work),
            new(LongMillis, Hold, Hold, _work) { Stopped = Stopped.FocusMount, KeepsNames = true },
            .. Busy(_work),
        ],
        // First the replicas free the removed files that nobody has open, which would otherwise expire first.
        RoundKind.Outage =>
        [
            .. Busy(_work), new(LongMillis, Hold),
            new(LongMillis, Hold) { Stopped = Stopped.Replicas, KeepsNames = true }, .. Busy(_work),
        ],
        RoundKind.Homes => Homes(),
        RoundKind.Kill =>
        [
            Settle(), AtHome(2000, RareVisitMillis) with { EndsWithKill = true },
            AtHome(RevokeMillis, FrequentVisitMillis) with { IsSampled = false },
        ],
        _ => throw new ArgumentOutOfRangeException(nameof(kind)),
    };

    private Phase[] Busy(Part part) => [.. Enumerable.Range(0, _random.Next(4, 9))
        .Select(_ => new Phase(_random.Next(200, 600), part) { MinSteps = BusySteps })];

    /// <summary>
    /// Visits become more frequent, and common files come last: the contention may cost the mounts their leases.
    /// </summary>
    private Phase[] Homes() =>
    [
        Settle(), AtHome(4000, RareVisitMillis), AtHome(4000, RareVisitMillis), AtHome(4000, RareVisitMillis / 2),
        AtHome(3000, RareVisitMillis / 4), AtHome(1000, FrequentVisitMillis) with { IsSampled = false },
        new(_random.Next(500, 2000), Restricted(Mode.Work, Activity.Home | NextActivities())) { MinSteps = BusySteps },
    ];

    private Phase Settle() => AtHome(1000, visitMillis: 0) with { AwaitsHolders = HasHomes, IsSampled = false };

    private Phase AtHome(int millis, int visitMillis) =>
        new(millis, Restricted(Mode.Work, Activity.Home) with { VisitMillis = visitMillis }) { IsSampled = HasHomes };

    /// <summary>After a long rest the focus mount uses only files that it has created.</summary>
    private Phase[] Quiet()
    {
        Part remove = Restricted(Mode.Work, Activity.Remove), hold = Restricted(Mode.Hold, Activity.Fresh);
        return
        [
            new(SettleMillis, s_rest), new(1000, remove, remove, s_rest), new(2000, hold, s_pause, remove),
            new(LongMillis, hold, s_pause, Restricted(Mode.Work, Activity.Fresh)) { KeepsNames = true },
            .. Busy(_work),
        ];
    }

    /// <summary>Each activity is featured in turn, with few others, or sometimes with all.</summary>
    private Activity NextActivities()
    {
        if (_featured.Count == 0)
        {
            Array.ForEach(Shuffled(activities), _featured.Enqueue);
        }
        Activity chosen = _featured.Dequeue() | _random.GetItems(activities, _random.Next(3)).Union();
        // Peeking is of use only beside programs that write.
        if (chosen.HasFlag(Activity.Peek))
        {
            chosen |= OneOf(Activity.Flock, Activity.Pages, Activity.Records);
        }
        return _work.Activities & (_random.Next(8) == 0 ? ActivitySets.All : chosen);
    }

    /// <summary>Without the activities that the run leaves out.</summary>
    private Part Restricted(Mode mode, Activity wanted) =>
        (wanted & _work.Activities) is var left and not Activity.None ? new Part(mode, left) : s_pause;

    private T OneOf<T>(params T[] choices) => choices[_random.Next(choices.Length)];

    private T[] Shuffled<T>(T[] items)
    {
        T[] shuffled = [.. items];
        _random.Shuffle(shuffled);
        return shuffled;
    }
}
