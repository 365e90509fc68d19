using BfsDrive.Protocol;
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
        Fuzz(TestSize.Of(6, longRun: 40), hasSnapshots: true, SnapshotChecker.Events);

    [Theory]
    [Trait("Category", "Long")]
    [InlineData(false)]
    [InlineData(true)]
    public void Random_operations_with_chunks_keep_every_invariant(bool hasSnapshots) =>
        Fuzz(TestSize.Of(2, longRun: 40), hasSnapshots, ["Attach", "Clone", "MapChunks", "ReadMasked"],
            hasChunks: true);

    [Theory]
    [InlineData(1, true, false)]
    [InlineData(2, false, false)]
    [InlineData(3, true, true)]
    public void A_short_run_of_random_operations_keeps_every_invariant(ulong seed, bool hasSnapshots, bool hasChunks)
    {
        using var fuzzer = new FileServiceFuzzer(seed, hasSnapshots, hasChunks);
        fuzzer.Run(Steps / 2);
    }

    [Theory]
    [Trait("Category", "Long")]
    [InlineData(208, true, true)] // A silent holder sends a malformed Return.
    [InlineData(682, false, true)] // GetSnapshots has no handle, whatever its bytes look like.
    [InlineData(1848, false, false)] // Two fields of a file's attributes equal a held file's handle.
    public void A_seed_that_has_failed_keeps_every_invariant(ulong seed, bool hasSnapshots, bool hasChunks)
    {
        using var fuzzer = new FileServiceFuzzer(seed, hasSnapshots, hasChunks);
        fuzzer.Run(Steps);
    }

    private void Fuzz(int seeds, bool hasSnapshots, IReadOnlyList<string> wanted, bool hasChunks = false)
    {
        var seen = new HashSet<Errno>();
        var events = new Tally();
        FuzzSeeds.Run(seeds, seed =>
        {
            using var fuzzer = new FileServiceFuzzer(seed, hasSnapshots, hasChunks);
            fuzzer.Run(Steps);
            seen.UnionWith(fuzzer.Statuses.Keys);
            events.Add(fuzzer.Events);
        });
        output.WriteLine(string.Join(", ", wanted.Select(what => $"{events[what]} {what}")));
        if (!FuzzSeeds.AreChosen)
        {
            HashSet<Errno> limits = hasChunks ? [Errno.ENOSPC, Errno.EACCES]
                : [Errno.ENOSPC, Errno.EDQUOT, Errno.EACCES, Errno.EXDEV];
            Assert.Superset(limits, seen);
            Assert.Empty(wanted.Except(events.Counts.Keys));
        }
    }
}
