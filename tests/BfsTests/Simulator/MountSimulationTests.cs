using BfsSim;
using BfsSim.Combined;
using BfsSim.Mounts;

namespace BfsTests.Simulator;

/// <summary>
/// Several mounts in virtual time, behind a model of the kernel (docs/internals/mount-simulation.md).
/// </summary>
public sealed class MountSimulationTests
{
    private const long SeedWithWaivers = 2000003;
    private const string Replays = "replays after a power failure";

    /// <summary>Short runs of all kinds. The last digit selects the episodes.</summary>
    private static readonly long[] s_seeds =
        [13, 18, 21, 47, 59, 61, 66, 232, 330, 441, 1494, 1563, 8287, 1000449, 2000004];

    [Fact]
    [Trait("Category", "Slow")]
    public void The_same_seed_gives_the_same_trace() => Assert.Equal(Run(66).TraceHash, Run(66).TraceHash);

    [Fact]
    [Trait("Category", "Slow")]
    public void Snapshots_have_what_any_mount_had_closed() => SeedSearch.Find(3000027, "a file in a snapshot",
        seed => Run(seed).Tally["files checked in snapshots"] > 0);

    [Fact]
    [Trait("Category", "Slow")]
    public void Mounts_that_keep_evicting_inodes_keep_the_guarantees() => Run(6000018);

    [Fact]
    [Trait("Category", "Slow")]
    public void Files_with_chunks_keep_the_guarantees() => SeedSearch.Find(12000003, "a read of a partly hidden chunk",
        seed => Run(seed).Tally["operation ReadMasked"] > 0);

    [Fact]
    [Trait("Category", "Slow")]
    public void An_encrypted_drive_keeps_the_guarantees() =>
        SeedSearch.Find(24000003, "a power failure that undoes writes", seed =>
            Run(seed).Tally is var tally && tally["operation WriteBlocks"] > 0 && tally[Replays] > 0);

    /// <summary>In this seed a mount reads a record of which another has written only the first block.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Encrypted_files_with_chunks_keep_the_guarantees() =>
        Assert.True(Run(36000004).Tally["operation ReadMasked"] > 0);

    [Fact]
    [Trait("Category", "Long")]
    public void Fixed_seeds_keep_the_guarantees_while_caches_and_locks_are_in_use()
    {
        Tally total = new();
        foreach (long seed in s_seeds.Append(SeedWithWaivers))
        {
            total.Add(Run(seed).Tally);
        }
        Assert.All((string[])
        [
            "records read and checked", "names found in the kernel's cache", "pages found in the kernel's cache",
            "attribute replies that the kernel discarded", "calls repeated after ESTALE", "invalidations of pages",
            "call load", "call lock", "FUSE Interrupt", "operation Changes", "operation Recall", "operation KeepOpen",
            "returns of some inodes", "batches of partial holders", "waivers", "evictions", Replays,
            SlowLinks.QueuedName, "runs with slow syncs", "holders away for seconds", "short outages", "late writes",
            "contests with unsent changes", "changes saved at an unmount", "conflicts: Diverted Write",
        ], name => Assert.True(total[name] > 0, $"no seed had {name}"));
    }

    private static SimResult Run(long seed)
    {
        using MountSimulation simulation = new(seed);
        try
        {
            return simulation.Run();
        }
        catch (SimulationException e)
        {
            throw new SimulationException($"seed {seed} --profile {SimProfiles.MountsName}: {e.Message}", e);
        }
    }
}
