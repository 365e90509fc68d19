using System.Net.Sockets;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsTests.Health;

[SupportedOSPlatform("linux")]
public sealed class LocalMonitorsTests
{
    [Fact]
    public async Task A_monitor_that_accepts_no_connections_does_not_block_the_status()
    {
        using var temp = new TempDirectory();
        var directory = new ClusterDirectory(temp.File("cluster"));
        var id = new ReplicaId(0);
        Directory.CreateDirectory(Path.GetDirectoryName(directory.MonitorSocket(id))!);
        using Socket suspended = UnixSockets.Listen(directory.MonitorSocket(id), 1);
        for (int i = 0; i < 5; i++)
        {
            Assert.Null(await Task.Run(() => LocalMonitors.Ask(directory, id, TimeSpan.FromMilliseconds(10)))
                .WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken));
        }
    }
}
