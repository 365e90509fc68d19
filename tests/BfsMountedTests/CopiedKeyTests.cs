using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>One client's key in two cluster directories, which stand for two machines.</summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class CopiedKeyTests : IDisposable
{
    private const string Reason = "was used on another machine";

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    /// <summary>Encrypted, as between machines: the replicas cannot even read the earlier mount's requests.</summary>
    [Fact(Timeout = 180_000)]
    public Task The_mount_that_is_behind_gets_an_error_that_says_how_to_go_on() => Task.Run(() =>
    {
        _cluster.Init("--size", "64M", "--clients", "1");
        ClusterFile.Write(_cluster.Files.ClusterFile,
            ClusterFile.Read(_cluster.Files.ClusterFile) with { Encryption = Encryption.Always, WatchdogSeconds = 0 });
        _cluster.Bfs("cluster", "start").Succeeded();
        string first = _cluster.Mount("first");
        _cluster.Work(first, "echo one > file; sync file");

        // The other machine's clock was ahead once, so the first does not overtake it by itself.
        var other = new ClusterDirectory(_cluster.PathOf("other"));
        _cluster.Work(_cluster.Home, $"mkdir -p {other.Clients}; cp -a cluster.json keys {other.Path}");
        new FileCounter(other.SignerCounter(new ClientId(Limits.FirstClientId))).SkipPast(1ul << 60);
        string second = _cluster.Mount("second", "--cluster", other.Path);
        Assert.Contains("Input/output error", _cluster.Work("/", $"! (echo two > {first}/new && sync {first}/new)"),
            StringComparison.Ordinal);
        Assert.Contains(Reason, File.ReadAllText(Path.Combine(_cluster.Files.Clients, "relay.log")),
            StringComparison.Ordinal);
        _cluster.Work(second, "echo three >> file; sync file");
        Assert.Contains(Reason, _cluster.Bfs("unmount", first).Error, StringComparison.Ordinal);
        _cluster.Bfs("unmount", second).Succeeded();

        // As from a snapshot: the counter is behind, and so is the clock.
        File.Delete(_cluster.Files.SignerCounter(new ClientId(Limits.FirstClientId)));
        Assert.Contains(Reason, _cluster.Bfs("mount", first).Error, StringComparison.Ordinal);
        _cluster.Bfs("mount", first).Succeeded();
        Assert.Equal("one\nthree\n", _cluster.Work(first, "cat file"));
    }, TestContext.Current.CancellationToken);
}
