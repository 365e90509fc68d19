using BfsCore.State;
using BfsReplica.Offline;

namespace BfsTests.Mounted;

/// <summary>A replica's directory whose latest file data is in the image, ahead of the checkpoint.</summary>
[Trait("Category", "Long")]
[Collection("Restarting")]
public sealed class BulkRescueTests : ClusterTest
{
    [Fact]
    public void Data_that_was_written_once_is_checked_and_rescued_and_its_damage_is_reported()
    {
        string drive = Cluster.Start("--size", "32M").Mount(), local = Cluster.PathOf("local");
        string replica = Cluster.Files.Replica(new(1)), write = $"dd if={local} bs=1M conv=fsync of=";
        // The image gets a hole below its last page, and the next large file wraps around into it.
        Cluster.Work(drive, $"head -c 12M /dev/urandom > {local}; {write}first; {write}second; rm first; sync .");
        Cluster.PassCheckpoint(drive);
        Cluster.Stop(TestedCluster.All);
        Cluster.StartReplicas(TestedCluster.All);
        Cluster.Work(drive, $"{write}third");
        byte[] content = File.ReadAllBytes(local);
        ClusterFixture.WaitFor(() => Has(new Rescued(replica), "third", content));
        Cluster.Work(drive, $"{write}fourth count=3");
        ClusterFixture.WaitFor(() => Has(new Rescued(replica), "fourth", content[..(3 << 20)]));
        Cluster.KillAll();

        long placed = LastPlacedPage(replica);
        foreach (string script in (string[])["true", "rm state.regions", "rm state.digests"])
        {
            var rescued = new Rescued(Copy(replica, script));
            Assert.Equal((false, false), (rescued.Report.IsDamaged, rescued.Report.IsIncomplete));
            Assert.True(Has(rescued, "third", content) && Has(rescued, "fourth", content[..(3 << 20)]));
        }
        var damaged = new Rescued(Copy(replica, "rm -f votes.spool; "
            + $"dd if=/dev/zero of=state.image bs={PagedState.PageBytes} seek={placed} count=1 conv=notrunc"));
        Assert.True(damaged.Report.IsDamaged && Has(damaged, "second", content));
    }

    private static bool Has(Rescued rescued, string path, byte[] content)
    {
        using var found = new MemoryStream();
        rescued.Entries.GetValueOrDefault(path)?.DataStream?.CopyTo(found);
        return found.ToArray().SequenceEqual(content);
    }

    private static long LastPlacedPage(string replica)
    {
        using var files = ReplicaFiles.Open(replica);
        var image = new SavedImage(files, [], new(pool: null));
        IReadOnlyList<long> pages = new SavedLog(files, isCopy: false, [], image.Meta.Checkpoint).PlacedPages;
        Assert.SkipWhen(pages.Count == 0, "no bulk requests were sent, or the replica was idle and has saved them");
        Assert.Contains(pages, page => page < image.Meta.Used);
        return pages[^1];
    }

    private string Copy(string replica, string script)
    {
        string copy = Cluster.PathOf("copy");
        Shell.Run(replica, $"rm -rf '{copy}'; cp -r --sparse=always . '{copy}'; cd '{copy}'; {script}");
        return copy;
    }
}
