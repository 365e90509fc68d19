using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Snapshots, restores and resizes against a model that copies the tree.</summary>
public sealed class TreeModelTests(ITestOutputHelper output)
{
    private const int Steps = 600;

    [Fact]
    public void Random_operations_agree_with_copies_of_the_tree()
    {
        var events = new Tally();
        FuzzSeeds.Run(TestSize.Of(20, longRun: 200), seed =>
        {
            using var driver = new TreeModelDriver(seed);
            driver.Run(Steps);
            events.Add(driver.Events);
        });
        output.WriteLine(string.Join(", ", events.Counts.Select(count => $"{count.Value} {count.Key}")));
        string[] wanted = FuzzSeeds.AreChosen ? [] :
        [
            TreeModelDriver.Freed, TreeModelDriver.RestoredAll, TreeModelDriver.RestoredPath, TreeModelDriver.Refused,
            TreeModelDriver.Tight, TreeModelDriver.UnderQuota, TreeModelDriver.Moved, TreeModelDriver.Undone,
            TreeModelDriver.Resized, TreeModelDriver.Guessed, TreeModelDriver.Crowded, TreeModelDriver.Overtaken,
            "ENOSPC",
        ];
        Assert.All(wanted, what => Assert.NotEqual(0, events[what]));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(609)] // A Clone needs the space of retained files.
    [InlineData(1232)] // So does an Attach.
    public void A_short_run_with_chunks_agrees_with_copies_of_the_tree(ulong seed)
    {
        using var driver = new TreeModelDriver(seed, hasChunks: true);
        driver.Run(Steps);
        Assert.NotEqual(0, driver.Events[TreeModel.Attached]);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Random_operations_with_chunks_agree_with_copies_of_the_tree()
    {
        var events = new Tally();
        FuzzSeeds.Run(TestSize.Of(4, longRun: 200), seed =>
        {
            using var driver = new TreeModelDriver(seed, hasChunks: true);
            driver.Run(Steps);
            events.Add(driver.Events);
        });
        output.WriteLine(string.Join(", ", events.Counts.Select(count => $"{count.Value} {count.Key}")));
        string[] wanted = FuzzSeeds.AreChosen ? [] :
        [
            TreeModel.Attached, TreeModel.Cloned, TreeModelDriver.Freed, TreeModelDriver.RestoredAll,
            TreeModelDriver.RestoredPath, "ENOSPC",
        ];
        Assert.All(wanted, what => Assert.NotEqual(0, events[what]));
    }
}
