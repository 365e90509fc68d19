using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Net.Datagrams;

namespace BfsTests.Administration;

/// <summary>What speaks against a new address for replica 3. All names lead to loopback.</summary>
public class HostCheckTests
{
    private const int Port = 7000;

    private readonly ClusterConfig _members = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i =>
            new ReplicaInfo(new ReplicaId(i), Named($"r{i}", $"127.0.9.{i + 1}"), Port + i, default))],
        Clients = [],
    };

    [Fact]
    public void Another_replica_s_address_is_refused_under_any_name() => Assert.Contains("replica 1 has port 7001",
        Assert.Throws<CommandException>(() => Doubts(Named("alias", "127.0.9.2"), Port + 1)).Message,
        StringComparison.Ordinal);

    [Theory]
    [InlineData("unknown", null, "does not resolve")]
    [InlineData("shared", "127.0.9.2", "is the machine of replica 1")]
    [InlineData("six", "::1", "only IPv6")]
    public void A_host_that_looks_wrong_is_doubted(string name, string? address, string doubt) =>
        Assert.Contains(doubt, Doubts(Named(name, address), Port + 3), StringComparison.Ordinal);

    [Fact]
    public void A_port_is_doubted_while_it_is_in_use()
    {
        string host = Named("new", "127.0.9.9");
        using var socket = new UdpClient(new IPEndPoint(IPAddress.Parse("127.0.9.9"), 0));
        int port = ((IPEndPoint)socket.Client.LocalEndPoint!).Port;
        Assert.Contains($"port {port} is in use", Doubts(host, port), StringComparison.Ordinal);
        socket.Close();
        // A process that another test is starting holds the socket for a moment.
        ClusterFixture.WaitFor(() => Doubts(host, port).Length == 0);
    }

    [Fact]
    public void Another_machine_must_respond_and_have_the_port_free()
    {
        static string Probe(int port) => HostCheck.Probe("e", [IPAddress.Loopback], port) ?? "";
        ReplicaInfo any = _members.Replicas[3] with { Host = "127.0.0.1", Port = 0 };
        using var silent = new Joining.AnsweringPort(any, _ => null);
        using var talking = new Joining.AnsweringPort(any, query => query);
        using var free = new PortRange();
        Assert.Contains("no machine responds", Probe(silent.Replica.Port), StringComparison.Ordinal);
        ClusterFixture.WaitFor(() =>
            Probe(talking.Replica.Port).Contains("a program answers", StringComparison.Ordinal));
        ClusterFixture.WaitFor(() => Probe(free.First).Length == 0);
    }

    private static string Named(string name, string? address)
    {
        string host = $"{name}.host-check.test";
        HostName.Define(host, () => address is null ? [] : [IPAddress.Parse(address)]);
        return host;
    }

    private string Doubts(string host, int port) =>
        string.Join('\n', HostCheck.Of(_members, new ReplicaId(3), host, port));
}
