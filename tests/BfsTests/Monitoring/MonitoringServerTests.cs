using System.Net;
using System.Net.Sockets;
using System.Text;
using BfsClient.Commands.Terminal;
using BfsClient.Dashboard;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Monitoring;

/// <summary>The HTTP side of "bfs metrics".</summary>
public sealed class MonitoringServerTests : IAsyncDisposable
{
    private readonly CancellationTokenSource _end = new();
    private readonly HttpServer _server = new(0, path => path == "/fails"
        ? throw new IOException("the disk is gone") : HttpReply.Line(HttpStatusCode.OK, path));

    private readonly Task _running;

    public MonitoringServerTests() => _running = _server.RunAsync(_end.Token);

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _running;
        _server.Dispose();
        _end.Dispose();
    }

    [Theory]
    [InlineData("127.0.0.1", "localhost:9470")]
    [InlineData("127.0.0.1", "127.0.0.1")]
    [InlineData("::1", "localhost:9470")]
    [InlineData("::1", "[::1]:1234")]
    public async Task Localhost_is_answered_on_both_addresses(string address, string host)
    {
        Assert.SkipWhen(address == "::1" && !HasIPv6Loopback(), "needs IPv6");
        string reply = await AskAsync($"GET /metrics?a=b HTTP/1.1\r\nHost: {host}\r\n\r\n", address);
        Assert.StartsWith("HTTP/1.1 200 ", reply, StringComparison.Ordinal);
        Assert.EndsWith("\r\n\r\n/metrics\n", reply, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("GET /fails HTTP/1.1", 503, "the disk is gone\n")]
    [InlineData("GET / HTTP/1.1\r\nhost: localhost.example:80", 403, "localhost\n")]
    [InlineData("POST / HTTP/1.1", 405, "HEAD\n")]
    [InlineData("nonsense", 400, "request\n")]
    [InlineData("HEAD / HTTP/1.0", 200, "\r\n\r\n")]
    public async Task Every_request_gets_its_status_while_another_client_is_silent(string head, int code, string end)
    {
        using var silent = new TcpClient("127.0.0.1", _server.Port);
        string reply = await AskAsync(head + "\r\n\r\n");
        Assert.StartsWith($"HTTP/1.1 {code} ", reply, StringComparison.Ordinal);
        Assert.EndsWith(end, reply, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("127.0.0.1", "rebound.example", false)]
    [InlineData("::ffff:127.0.0.1", "rebound.example:9470", false)]
    [InlineData("127.0.0.1", "127.0.0.1.example", false)]
    [InlineData("127.0.0.2", "127.0.0.2:9470", true)]
    [InlineData("192.0.2.7", "drive.example:9470", true)]
    public void Host_names_are_refused_on_loopback_only(string local, string host, bool isAccepted) =>
        Assert.Equal(isAccepted, HttpServer.Accepts("Host: " + host, IPAddress.Parse(local)));

    [Fact]
    public async Task A_given_address_is_listened_on()
    {
        using var end = new CancellationTokenSource();
        using var server = new HttpServer(0, _ => HttpReply.Line(HttpStatusCode.OK, "there"),
            IPAddress.Parse("127.0.0.2"));
        Task running = server.RunAsync(end.Token);
        try
        {
            Assert.EndsWith("there\n", await AskAsync("GET / HTTP/1.1\r\n\r\n", "127.0.0.2", server.Port),
                StringComparison.Ordinal);
        }
        finally
        {
            await end.CancelAsync();
            await running;
        }
    }

    [Theory]
    [InlineData(null, null, "localhost:9470")]
    [InlineData("localhost:80", null, "localhost:80")]
    [InlineData("0.0.0.0", 80, "0.0.0.0:80")]
    [InlineData("192.0.2.7:80", 80, "192.0.2.7:80")]
    [InlineData("::", null, "[::]:9470")]
    [InlineData("[::1]:80", null, "[::1]:80")]
    public void An_address_may_have_a_port(string? text, int? port, string expected) =>
        Assert.Equal(expected, HttpAddress.Parse("--listen", text, port).ToString());

    [Theory]
    [InlineData("")]
    [InlineData("9470")]
    [InlineData(":9470")]
    [InlineData("drive.example")]
    [InlineData("192.0.2.7:70000")]
    [InlineData("192.0.2.7:81")]
    public void A_wrong_address_is_refused(string text) =>
        Assert.Throws<CommandException>(() => HttpAddress.Parse("--listen", text, 80));

    [Fact]
    public void A_cluster_file_that_becomes_unreadable_is_reported_by_health()
    {
        using var temp = new TempDirectory();
        using var silent = new UdpClient(new IPEndPoint(IPAddress.Loopback, 0));
        var directory = new ClusterDirectory(temp.File("cluster"));
        ClusterConfig config = ClusterFounder.Create(directory, new ClusterPlan());
        int port = ((IPEndPoint)silent.Client.LocalEndPoint!).Port;
        config = config with { Replicas = [.. config.Replicas.Select(r => r with { Port = port })] };
        List<string> warnings = [];
        var monitoring = new MonitoringServer(directory, config, warnings.Add);
        File.WriteAllText(directory.ClusterFile, "{");

        HttpReply health = monitoring.Answer("/health");
        Assert.Equal(HttpStatusCode.ServiceUnavailable, health.Code);
        Assert.Matches(@"\A.*0 of 4 .*bfs cluster start.* \[quorum\].*cluster\.json.*\n\z",
            Encoding.UTF8.GetString(health.Body));
        Assert.Single(warnings);
    }

    private static bool HasIPv6Loopback() => File.Exists("/proc/net/if_inet6")
        && File.ReadLines("/proc/net/if_inet6").Any(l => l.EndsWith(" lo", StringComparison.Ordinal));

    private async Task<string> AskAsync(string request, string address = "127.0.0.1", int? port = null)
    {
        using var client = new TcpClient(address, port ?? _server.Port);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(request), _end.Token);
        using var reader = new StreamReader(client.GetStream());
        return await reader.ReadToEndAsync(_end.Token);
    }
}
