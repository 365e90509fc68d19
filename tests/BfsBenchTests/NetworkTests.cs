using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text;
using BfsBench;

namespace BfsTests.Benchmarks;

internal sealed class NetworkFactAttribute : FactAttribute
{
    public NetworkFactAttribute() => Skip = HostNetwork.WhyNot();
}

/// <summary>
/// Four replicas and a client on hosts of their own, with a network that loses and delays packets ("./bfs bench
/// network" has the figures): nobody can read what goes over it, and nothing is missed for long.
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class NetworkTests
{
    private const string Name = "a-name-that-nobody-is-to-see";
    private const string Content = "a text that nobody is to read";

    /// <summary>Clients change their keys every 15 s.</summary>
    private static readonly TimeSpan s_bearableWait = TimeSpan.FromSeconds(5);

    [NetworkFact]
    [Trait("Category", "Long")]
    public void A_drive_on_lossy_links_works_and_sends_no_plaintext()
    {
        // By default a pause of 0.25 s, which a busy machine causes, would look like a lost message. Here it takes 2 s.
        using var drive = new DriveOverHosts(config => config with { ViewChangeTimeoutMillis = 8_000 });
        var seen = new ConcurrentQueue<byte[]>();
        drive.Wire.Tap = packet => seen.Enqueue(packet.ToArray());
        drive.Wire.Quality = new WireQuality(Loss: 0.01, RoundTrip: TimeSpan.FromMilliseconds(5));
        string file = Path.Combine(drive.MountPoint, Name);
        File.WriteAllText(file, string.Join('\n', Enumerable.Repeat(Content, 10_000)));
        NetworkLoad.Run(drive.MountPoint, megabytes: 4, files: 20, fileBytes: 2_000);
        drive.Wire.Tap = null;
        AssertNothingWasMissed(drive);
        Assert.True(seen.Count > 4 * 4_000_000 / 1_500);
        Assert.All(seen, packet => Assert.True(packet.Length <= 1_500));
        Assert.DoesNotContain(seen, packet => Has(packet, Name) || Has(packet, Content));

        // After a recovery a replica wants new keys, and understands nothing of a client until it has them.
        Task<TimeSpan> longest = Task.Run(() => LongestWait(file, drive));
        drive.Bfs(1, "recover", "1");
        drive.Bfs(2, "recover", "2");
        File.WriteAllText(drive.Beside("recovered"), "");
        Assert.InRange(longest.Result, TimeSpan.Zero, s_bearableWait);

        // A laptop is taken to another network.
        drive.MoveClient();
        Assert.StartsWith(Content, File.ReadAllText(file), StringComparison.Ordinal);
        File.WriteAllText(file, "from elsewhere");
        AssertNothingWasMissed(drive);

        // One machine is lost for good, and then another one is down: the new one has to take part.
        drive.ReplaceHost(2);
        drive.Bfs(3, "replica", "stop", "3");
        File.WriteAllText(file, "with another machine");
        Assert.Equal("with another machine", File.ReadAllText(file));
    }

    /// <summary>Writes to the disks of the replicas until both have recovered.</summary>
    private static TimeSpan LongestWait(string file, DriveOverHosts drive)
    {
        TimeSpan longest = default;
        int written = Posix.Open(file + "-2", Posix.WriteOnly | Posix.Create);
        while (!File.Exists(drive.Beside("recovered")))
        {
            var watch = Stopwatch.StartNew();
            Posix.Write(written, [1]);
            Posix.Sync(written);
            longest = TimeSpan.FromTicks(Math.Max(longest.Ticks, watch.Elapsed.Ticks));
        }
        Posix.Close(written);
        return longest;
    }

    /// <summary>
    /// No primary was replaced because something did not arrive. Whether one is fast enough is judged by other means.
    /// </summary>
    private static void AssertNothingWasMissed(DriveOverHosts drive) =>
        Assert.DoesNotContain("waited too long", drive.Bfs(DriveOverHosts.ClientHost, "status"),
            StringComparison.Ordinal);

    private static bool Has(byte[] packet, string text) =>
        packet.AsSpan().IndexOf(Encoding.UTF8.GetBytes(text)) >= 0;
}
