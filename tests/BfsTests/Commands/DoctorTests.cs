using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using BfsClient.Commands.Doctor;
using BfsClient.Commands.Machine;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Net.Streams;
using BfsTests.Chain;
using BfsTests.Joining;

namespace BfsTests.Commands;

/// <summary>"bfs doctor" finds what is wrong, and says what to do.</summary>
[SupportedOSPlatform("linux")]
public sealed class DoctorTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;

    public DoctorTests() => _directory = new ClusterDirectory(_temp.File("cluster"));

    public void Dispose() => _temp.Dispose();

    [Fact]
    public void A_key_that_others_can_read_needs_attention()
    {
        ClusterConfig config = ClusterFounder.Create(_directory, new ClusterPlan());
        Assert.Equal(Condition.Well, DirectoryChecks.Rights(_directory).Condition);
        string key = _directory.ClientKey(config.Clients[0].Id);
        File.SetUnixFileMode(key, UnixFileMode.UserRead | UnixFileMode.OtherRead);
        Finding finding = DirectoryChecks.Rights(_directory);
        Assert.Equal(Condition.Attention, finding.Condition);
        Assert.Contains(key, finding.Found, StringComparison.Ordinal);
        Assert.Contains("chmod 600", finding.ToDo, StringComparison.Ordinal);
    }

    /// <summary>Services run as that owner; a link that root has made must not make them root's.</summary>
    [Fact]
    public void The_owner_of_a_linked_cluster_directory_is_not_the_owner_of_the_link()
    {
        ClusterFounder.Create(_directory, new ClusterPlan());
        string link = _temp.File("link"), linkToRoot = _temp.File("root");
        File.CreateSymbolicLink(link, _directory.Path);
        File.CreateSymbolicLink(linkToRoot, "/");
        if (Environment.IsPrivilegedProcess)
        {
            Programs.Output("chown", "--no-dereference", "4242", link, linkToRoot);
        }
        Assert.Equal("root", SystemFiles.UserName(SystemFiles.OwnerOf(linkToRoot)));
        Finding finding = DirectoryChecks.Rights(new ClusterDirectory(link));
        Assert.Equal((Condition.Well, $"{link} belongs to {Environment.UserName}"),
            (finding.Condition, finding.Found));
    }

    [Fact]
    public void A_replica_on_ZFS_is_told_that_it_has_no_reserve()
    {
        ClusterConfig config = TestChain.Found(Administrators.None);
        string onZfs = _directory.Replica(new ReplicaId(2));
        Assert.Null(DirectoryChecks.Reserve(_directory, config, _ => false));
        Assert.StartsWith($"{onZfs} is on ZFS, where fallocate reserves nothing",
            DirectoryChecks.Reserve(_directory, config, path => path == onZfs)!.Found, StringComparison.Ordinal);
    }

    [Fact]
    public void TCP_that_stalls_needs_attention_and_TCP_that_is_closed_does_not()
    {
        ClusterConfig config = TestChain.Found(Administrators.None);
        StreamPath[] paths = [StreamPath.Open, StreamPath.Closed, StreamPath.Open, StreamPath.Open];
        Assert.Equal(Condition.Well, NetworkChecks.Streams(config, paths).Condition);
        paths[2] = StreamPath.Stalled;
        Finding finding = NetworkChecks.Streams(config, paths);
        Assert.Equal(Condition.Attention, finding.Condition);
        Assert.Contains("host:7002", finding.Found, StringComparison.Ordinal);
    }

    [Fact]
    public void Each_replica_that_does_not_answer_has_its_reason()
    {
        using var other = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        other.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        int taken = ((IPEndPoint)other.LocalEndPoint!).Port;
        ClusterConfig config = ClusterFounder.Create(_directory, new ClusterPlan());
        var foreign = new CallServer(config with { Administrator = default }, new ReplicaId(3));
        using var stranger =
            new AnsweringPort(config.Replicas[3] with { Port = 0 }, query => foreign.Answer(query, default));
        config = config with
        {
            Replicas =
            [
                config.Replicas[0] with { Port = taken },
                config.Replicas[1] with { Host = "unknown.invalid" },
                // Where no cluster of another test can start meanwhile.
                config.Replicas[2] with { Host = "127.0.1.2", Port = taken },
                stranger.Replica,
            ]
        };
        Finding[] findings = [.. new NetworkChecks(_directory, config).All()];
        Assert.All(findings[..4], finding => Assert.Equal(Condition.Broken, finding.Condition));
        Assert.Contains($"another program uses UDP port {taken}", findings[0].Found, StringComparison.Ordinal);
        Assert.Contains("unknown.invalid is unknown", findings[1].Found, StringComparison.Ordinal);
        Assert.StartsWith("bfs replica start 2 ", findings[2].ToDo, StringComparison.Ordinal);
        Assert.EndsWith("is a replica with another cluster.json", findings[3].Found, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("6.1.0", 4096, true, 0, null)]
    [InlineData("5.15.0", 4096, true, 1, "Linux 6.1 or later")]
    [InlineData("6.12.0", 16384, true, 2, "kernel8.img")]
    [InlineData("6.12.0", 16384, null, 1, "kernel8.img")]
    [InlineData("6.12.0", 16384, false, 0, null)]
    public void Old_kernels_and_large_pages_are_named(string version, int pageBytes, bool? hasReplicas, int health,
        string? advice)
    {
        Finding finding = MachineChecks.Kernel(Version.Parse(version), pageBytes, hasReplicas);
        Assert.Equal(health, (int)finding.Condition);
        Assert.Contains(advice ?? "", finding.ToDo ?? "", StringComparison.Ordinal);
    }

    [Fact]
    public void The_worst_finding_is_the_health_of_the_report()
    {
        Assert.Equal(0, Report.Of([Finding.Well("a", "")]).Health);
        var report = Report.Of([Finding.Broken("a", "b", "c"), Finding.Attention("d", "e", "f")]);
        Assert.Equal("""{"health":2,"checks":[{"check":"a","condition":"broken","found":"b","toDo":"c"},"""
            + """{"check":"d","condition":"attention","found":"e","toDo":"f"}]}""",
            JsonSerializer.Serialize(report, ReportJson.Default.Report));
    }
}
