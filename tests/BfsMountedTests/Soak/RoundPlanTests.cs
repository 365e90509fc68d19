using BfsSoak;
using BfsSoak.Programs;

namespace BfsTests.Mounted.Soak;

/// <summary>The rounds that a seed gives the random programs.</summary>
public sealed class RoundPlanTests
{
    [Fact]
    public void A_seed_fixes_the_rounds()
    {
        Assert.Equal(Rounds(7).Select(r => $"{r}"), Rounds(7).Select(r => $"{r}"));
        Assert.NotEqual(Rounds(7).Select(r => $"{r}"), Rounds(8).Select(r => $"{r}"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_hundred_rounds_have_every_kind_activity_and_signal(int seed)
    {
        Round[] rounds = Rounds(seed);
        Assert.Equal(Enum.GetValues<RoundKind>(), rounds.Select(r => r.Kind).Distinct().Order());
        Assert.Equal(Enum.GetValues<Signals>(), rounds.Select(r => r.Signals).Distinct().Order());
        Assert.Equal(ActivitySets.All, rounds.Select(r => r.Activities).Where(a => a != ActivitySets.All).Union());
    }

    [Fact]
    public void Rounds_have_nothing_that_the_options_exclude()
    {
        Round[] rounds = Rounds(1, "--rounds", "no-sleep", "--activities", "peek,swap", "--signals", "none");
        Assert.DoesNotContain(rounds, r => r.Kind == RoundKind.Sleep || r.Signals != Signals.None);
        Assert.Equal(Activity.Peek | Activity.Swap, rounds.Select(r => r.Activities).Union());
        Assert.DoesNotContain(Parts(rounds), p => p is { Mode: Mode.Work or Mode.Hold, Activities: Activity.None });
    }

    [Fact]
    public void A_homes_round_begins_without_visits_unless_home_is_excluded()
    {
        Assert.All(Rounds(1, "--rounds", "homes,kill"), round =>
        {
            Assert.True(round.Phases[0] is { AwaitsHolders: true, Others.VisitMillis: 0 });
            Assert.Contains(round.Phases, phase => phase is { IsSampled: true, Others.VisitMillis: > 0 });
        });
        Assert.DoesNotContain(Rounds(1, "--activities", "no-home").SelectMany(round => round.Phases),
            phase => phase.AwaitsHolders || phase.IsSampled);
    }

    private static IEnumerable<Part> Parts(Round[] rounds) =>
        rounds.SelectMany(r => r.Phases).SelectMany(p => new[] { p.Lead, p.Neighbours, p.Others });

    private static Round[] Rounds(int seed, params string[] options)
    {
        RoundPlan plan = SoakOptions.Parse(["--concurrency", "--seed", $"{seed}", .. options]).PlanRounds();
        return [.. Enumerable.Range(0, 100).Select(_ => plan.Next())];
    }
}
