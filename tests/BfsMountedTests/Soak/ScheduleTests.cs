using System.Text.Json;
using BfsSoak;
using BfsSoak.Faults;
using BfsSoak.Machines;

namespace BfsTests.Mounted.Soak;

/// <summary>Which faults a soak plays.</summary>
public sealed class ScheduleTests
{
    private static readonly Fault[] s_injected = [.. Enum.GetValues<Fault>().Where(f => f.IsInjected())];

    [Fact]
    public void The_episodes_depend_only_on_the_seed()
    {
        Assert.Equal(JsonSerializer.Serialize(Episodes(1, 20)), JsonSerializer.Serialize(Episodes(1, 20)));
        Assert.NotEqual(JsonSerializer.Serialize(Episodes(1, 20)), JsonSerializer.Serialize(Episodes(2, 20)));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Eight_hundred_episodes_have_every_possible_pair(int seed)
    {
        var coverage = new Coverage();
        Array.ForEach(Episodes(seed, 800), e => coverage.Add([.. e.Injections.Select(i => i.Fault)]));
        Assert.Empty(coverage.Missing(s_injected));
    }

    [Fact]
    public void At_most_one_replica_is_faulty_and_members_change_while_there_is_a_quorum() =>
        Assert.All(Episodes(4, 2000), episode =>
        {
            Assert.InRange(episode.Injections.Where(i => i.Fault.ErasesVotes()).Sum(i => i.Targets.Length), 0, 1);
            Assert.InRange(episode.Injections.Where(i => i.Fault.LosesFragments()).Sum(i => i.Targets.Length), 0, 1);
            Assert.All(episode.Injections.Where(i => i.Fault == Fault.Lie), lie =>
                Assert.Equal([lie], episode.Injections.Where(i => i.Fault.Misbehaves() || i.Fault.ErasesVotes())));
            Assert.All(episode.Injections.Index().Where(i => i.Item.Fault.NeedsQuorum()), i =>
                Assert.InRange(episode.Injections[..i.Index].SelectMany(b => b.Impaired).Distinct().Count(), 0, 1));
        });

    [Fact]
    public void Only_a_replica_that_has_a_state_is_inspected() => Assert.All(Episodes(5, 2000), episode =>
        Assert.All(episode.Injections.Index().Where(i => i.Item.Fault is Fault.Fsck or Fault.Rescue), i =>
            Assert.DoesNotContain(episode.Injections[..i.Index],
                before => before.Fault.ErasesVotes() && before.Targets.SequenceEqual(i.Item.Targets))));

    [Theory]
    [InlineData("--minutes 1", "768M")]
    [InlineData("--faults no-resize", "1G")]
    [InlineData("--size 2G", "2G")]
    public void A_drive_that_is_resized_starts_below_a_gibibyte(string arguments, string size) =>
        Assert.Equal(size, SoakOptions.Parse(arguments.Split(' ')).FirstSize);

    [Theory]
    [InlineData("--faults power,kill", "kill power")]
    [InlineData("--faults kill,power,no-kill", "power")]
    [InlineData("--kills 2", "primary")]
    [InlineData("--kills 2 --faults relay", "primary relay")]
    public void Faults_can_be_chosen(string arguments, string faults) =>
        Assert.Equal(faults, string.Join(' ', SoakOptions.Parse(arguments.Split(' ')).Faults.Select(f => f.Name())));

    [Fact]
    public void The_usage_names_the_fault_visit() =>
        Assert.Contains($" {Fault.Visit.Name()} ", SoakOptions.Usage, StringComparison.Ordinal);

    [Fact]
    public void Faults_can_be_left_out() => Assert.Equal([Fault.Full, Fault.Clock],
        Enum.GetValues<Fault>().Except(SoakOptions.Parse(["--faults", "no-clock,no-full"]).Faults));

    [Theory]
    [InlineData(3)]
    [InlineData(5)]
    public void Every_subset_of_crash_only_replicas_loses_power_and_none_lies(int replicas)
    {
        var options = SoakOptions.Parse(["--faults", "no-clock", "--tolerate", "crashes", "--replicas", $"{replicas}"]);
        var schedule = new Schedule(seed: 1, options.Faults, options.Shape);
        IEnumerable<Injection> Draw(int episodes) =>
            Enumerable.Range(0, episodes).SelectMany(_ => schedule.Next().Injections);
        int subsets = (1 << replicas) - 1;
        // The rarest subsets come once in about 3 000 episodes.
        Assert.Equal(subsets, Draw(50_000).Where(i => i.Fault == Fault.Power)
            .DistinctBy(i => i.Targets.Sum(id => 1 << id)).Take(subsets).Count());
        Assert.DoesNotContain(Draw(10_000), injection => injection.Fault.IsByzantine());
        Assert.Throws<FormatException>(() => SoakOptions.Parse(["--tolerate", "crashes", "--faults", "lie"]));
    }

    [Fact]
    public void One_seed_in_five_syncs_votes() => Assert.Equal([3, 8, 13],
        Enumerable.Range(0, 15).Where(seed => new SoakOptions { Seed = seed }.SyncVotes));

    [Theory]
    [InlineData("--seed 4", "pages")]
    [InlineData("--seed 5", "copies")]
    [InlineData("--seed 7", "coded")]
    [InlineData("--seed 7 --tolerate crashes", "copies")]
    [InlineData("--seed 7 --data pages", "pages")]
    public void The_seed_chooses_the_layout_unless_it_is_named(string arguments, string data) =>
        Assert.Equal(data, SoakOptions.Parse(arguments.Split(' ')).Data);

    [Theory]
    [InlineData("fragment", false)]
    [InlineData("kill", false)]
    [InlineData("full", false)]
    [InlineData("wipe", true)]
    [InlineData("replace", true)]
    [InlineData("lie", true)]
    public void Synced_votes_allow_a_rollback_only_with_a_lost_disk_or_a_liar(string other, bool isAllowed)
    {
        var episode = new Episode([new(Enum.Parse<Fault>(other, ignoreCase: true), [0], 0, 0, 0),
            new(Fault.Power, [1, 2, 3], 0, 0, 0)], HoldMillis: 0);
        Assert.True(episode.MayRollBack(ClusterShape.Usual, syncVotes: false));
        Assert.Equal(isAllowed, episode.MayRollBack(ClusterShape.Usual, syncVotes: true));
    }

    private static Episode[] Episodes(int seed, int count)
    {
        var schedule = new Schedule(seed, Enum.GetValues<Fault>(), ClusterShape.Usual);
        return [.. Enumerable.Range(0, count).Select(_ => schedule.Next())];
    }
}
