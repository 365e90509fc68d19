using BfsCore.FileProtocol;
using BfsSim;
using BfsSim.Services;

namespace BfsTests.Snfsd;

public sealed class FileServiceFuzzTests(ITestOutputHelper output)
{
    private const int Steps = 1000;

    [Fact]
    [Trait("Category", "Long")]
    public void Random_operations_at_the_limits_keep_every_invariant() =>
        Fuzz(seeds: 8, hasSnapshots: false, DelegationChecker.Events);

    [Fact]
    [Trait("Category", "Long")]
    public void Random_operations_with_snapshots_restores_and_resizes_keep_every_invariant() =>
        Fuzz(TestSize.Of(4, longRun: 40), hasSnapshots: true, SnapshotChecker.Events);

    [Theory]
    [InlineData(1, true)]
    [InlineData(2, false)]
    public void A_short_run_of_random_operations_keeps_every_invariant(ulong seed, bool hasSnapshots)
    {
        using var fuzzer = new FileServiceFuzzer(seed, hasSnapshots);
        fuzzer.Run(Steps / 2);
    }

    private void Fuzz(int seeds, bool hasSnapshots, IReadOnlyList<string> wanted)
    {
        var seen = new HashSet<Errno>();
        var events = new Tally();
        FuzzSeeds.Run(seeds, seed =>
        {
            using var fuzzer = new FileServiceFuzzer(seed, hasSnapshots);
            fuzzer.Run(Steps);
            seen.UnionWith(fuzzer.Statuses.Keys);
            events.Add(fuzzer.Events);
        });
        output.WriteLine(string.Join(", ", wanted.Select(what => $"{events[what]} {what}")));
        if (!FuzzSeeds.AreChosen)
        {
            Assert.Superset(new HashSet<Errno> { Errno.ENOSPC, Errno.EDQUOT, Errno.EACCES, Errno.EXDEV }, seen);
            Assert.Empty(wanted.Except(events.Counts.Keys));
        }
    }
}
