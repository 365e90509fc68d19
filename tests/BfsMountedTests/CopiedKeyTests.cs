using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsTests.Mounted;

/// <summary>One client's key in two cluster directories, which stand for two machines.</summary>
[Collection("Restarting")]
public sealed class CopiedKeyTests : ClusterTest
{
    private const string Reason = "was used on another machine";

    /// <summary>Encrypted, as between machines: the replicas cannot even read the earlier mount's requests.</summary>
    [Fact(Timeout = 180_000)]
    [Trait("Category", "Long")]
    public Task The_mount_with_the_older_counter_gets_an_error_with_a_remedy() => Task.Run(() =>
    {
        Cluster.Start("--size", "64M", "--clients", "1");
        // The unmount must report the error although the mount table does not name the cluster.
        string first = Cluster.Mount("first", "-o", "fsname=mine");
        Cluster.Work(first, "echo one > file; sync file");

        // The other machine's clock was ahead once, so the first does not overtake it by itself.
        var other = new ClusterDirectory(Cluster.PathOf("other"));
        Cluster.Work(Cluster.Home, $"mkdir -p {other.Clients}; cp -a cluster.json keys {other.Path}");
        new FileCounter(other.SignerCounter(new ClientId(Limits.FirstClientId))).SkipPast(1ul << 50);
        string second = Cluster.Mount("second", "--cluster", other.Path);
        Assert.Contains("Input/output error", Cluster.Work("/", $"! (echo two > {first}/new && sync {first}/new)"));
        Assert.Contains(Reason, RelayLog);
        Cluster.Work(second, "echo three >> file; sync file");
        Assert.Contains(Reason, Cluster.MountScript("--unmount", first).Error);
        Bfs("unmount", second);

        // As from a snapshot: the counter is behind, and so is the clock.
        File.Delete(Cluster.Files.SignerCounter(new ClientId(Limits.FirstClientId)));
        Assert.Contains(Reason, Cluster.Bfs("mount", first).Error);
        Bfs("mount", first);
        Assert.Equal("one\nthree\n", Cluster.Work(first, "cat file"));
    }, TestContext.Current.CancellationToken);
}
