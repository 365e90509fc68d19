using System.Diagnostics;
using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsTests.Hosting.Files;

/// <summary>Hosts as people type them, absurd numbers, and files that never end.</summary>
public sealed class ClusterInputTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;

    public ClusterInputTests() => _directory = new ClusterDirectory(_temp.File("cluster"));

    public void Dispose() => _temp.Dispose();

    private ClusterConfig Found() => ClusterFounder.Create(_directory, new ClusterPlan { Clients = 1 });

    private static void AssertRefused(string reason, Func<object> action) =>
        Assert.Contains(reason, Assert.Throws<ClusterFileException>(action).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("a b c d", "separated by commas")]
    [InlineData("a;b;c;d", "separated by commas")]
    [InlineData("a:7000", "--port")]
    [InlineData("192.0.2.1:7000", "--port")]
    [InlineData("[::1]:7000", "--port")]
    [InlineData("user@a", "names a user")]
    [InlineData("udp://a", "is a URL")]
    [InlineData("a\u001b[2J", "control characters")]
    [InlineData("0.0.0.0", "others can reach")]
    [InlineData("::", "others can reach")]
    [InlineData("239.1.2.3", "multicast")]
    [InlineData("7000", "four decimal numbers")]
    [InlineData("010.0.0.1", "would be read as 8.0.0.1")]
    [InlineData("10.0.0.256", "neither")]
    [InlineData("a..b", "neither")]
    [InlineData("fe80::1", "link-local")]
    [InlineData("bücher.example", "xn--")]
    public void A_host_that_cannot_work_is_refused_with_the_reason(string host, string reason)
    {
        AssertRefused(reason, () => ClusterFounder.Create(_directory, new ClusterPlan { Hosts = [host] }));
        Assert.False(Directory.Exists(_directory.Path));
    }

    [Fact]
    public void Usual_hosts_are_accepted() => Assert.All(
        ["a", "A-1.example.", "my_container", "3com.example", "192.0.2.1", "2001:db8::1", "[::1]", "fe80::1%eth0"],
        host => Assert.Null(HostSyntax.Problem(host)));

    [Fact]
    public void A_file_keeps_the_odd_hosts_of_earlier_releases_but_no_control_characters()
    {
        Found();
        string text = File.ReadAllText(_directory.ClusterFile);
        File.WriteAllText(_directory.ClusterFile, text.Replace("127.0.0.1", "127.1", StringComparison.Ordinal));
        Assert.Equal("127.1", ClusterFile.Read(_directory.ClusterFile).Replicas[0].Host);
        File.WriteAllText(_directory.ClusterFile, text.Replace("127.0.0.1", "a\\nb", StringComparison.Ordinal));
        AssertRefused("replicas[0].host must not contain control", () => ClusterFile.Read(_directory.ClusterFile));
    }

    /// <summary>Replicas run with any time or threshold, however large.</summary>
    [Theory]
    [InlineData(int.MaxValue)]
    [InlineData(1 << 30)]
    [InlineData(-1)]
    public void Numbers_that_no_replica_runs_with_are_refused(int absurd)
    {
        Found();
        JsonObject file = JsonNode.Parse(File.ReadAllText(_directory.ClusterFile))!.AsObject();
        string[] unbounded =
        [
            "ownerUid", "ownerGid", "serviceStateBytes", "digestReplyThresholdBytes", "maxClockSkewMillis",
            "viewChangeTimeoutMillis", "viewRotationCheckpoints", "keyRefreshMillis", "watchdogSeconds",
            "recoveryAlarmSeconds",
        ];
        string[] fields = [.. file.Where(f => f.Value?.GetValueKind() == JsonValueKind.Number).Select(f => f.Key)
            .Except(absurd < 0 ? [] : unbounded)];
        Assert.Contains("spareClients", fields);
        foreach (string field in fields)
        {
            JsonNode changed = file.DeepClone();
            changed[field] = absurd;
            File.WriteAllText(_directory.ClusterFile, changed.ToJsonString());
            AssertRefused(field, () => ClusterFile.Read(_directory.ClusterFile));
        }
    }

    [Theory(Timeout = 60_000)]
    [InlineData(true)]
    [InlineData(false)]
    public Task Files_without_an_end_are_not_read(bool fifo) => Task.Run(() =>
    {
        ClusterConfig config = Found();
        Directory.CreateDirectory(_directory.Members);
        MakeEndless(Path.Combine(_directory.Members, "000001"));
        Assert.Empty(ClusterFile.Read(_directory.ClusterFile).Changes);
        MakeEndless(_directory.AdministratorKey);
        AssertRefused("no regular file", () => KeyFiles.Read(_directory.AdministratorKey, config.Administrator.Span));
        MakeEndless(_directory.ListenFile);
        AssertRefused("listen.json: not a regular file", () => ClusterFile.Read(_directory.ClusterFile));
        MakeEndless(_directory.ClusterFile);
        AssertRefused("this is not a cluster file", () => ClusterFile.Read(_directory.ClusterFile));

        void MakeEndless(string path)
        {
            File.Delete(path);
            using var maker = Process.Start(fifo ? "mkfifo" : "ln", fifo ? [path] : ["-s", "/dev/zero", path]);
            maker.WaitForExit();
        }
    }, TestContext.Current.CancellationToken);

    [Theory]
    [InlineData("0.0.0.0", "0.0.0.0:7")]
    [InlineData("::", "[::]:7")]
    [InlineData("10.0.0.5:7100", "10.0.0.5:7100")]
    [InlineData("[2001:db8::5]:7100", "[2001:db8::5]:7100")]
    [InlineData("7100", null)]
    [InlineData("a.example", null)]
    [InlineData("239.1.2.3", null)]
    public void Listen_addresses_are_parsed(string text, string? expected) =>
        Assert.Equal(expected, ListenFile.ParseAddress(text, 7)?.ToString());

    [Fact]
    public void A_listen_address_belongs_to_a_host_and_port()
    {
        ClusterConfig config = Found();
        var listen = new IPEndPoint(IPAddress.Any, 7100);
        ListenFile.Set(_directory, config.Replicas[2], listen);
        ListenFile.Set(_directory, config.Replicas[3] with { Host = "e.example" }, listen);
        Assert.Equal([null, null, listen, null], Listens());

        using var administrator =
            new KeySigner(KeyFiles.Read(_directory.AdministratorKey, config.Administrator.Span), () => 0);
        MemberChange? last = null;
        foreach (ReplicaInfo replica in config.Replicas.Skip(2))
        {
            last = new MemberChange
            {
                Number = (last?.Number ?? 0) + 1,
                Previous = last?.Digest ?? default,
                Principal = replica.Id.Value,
                Host = "e.example",
                Port = replica.Port,
                PublicKey = replica.PublicKey,
            }.SignedBy(administrator);
            MemberFiles.Keep(_directory, last);
        }
        Assert.Equal([null, null, null, listen], Listens());

        IEnumerable<IPEndPoint?> Listens() => ClusterFile.Read(_directory.ClusterFile).Replicas.Select(r => r.Listen);
    }
}
