using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Health;

/// <summary>A status without the replicas' monitors tells a restart for a recovery from a failure.</summary>
[SupportedOSPlatform("linux")]
public sealed class RestartNoticeTests
{
    private const long Second = 1_000_000;

    private static readonly ReplicaId s_leaving = new(2);

    [Fact]
    public void A_notice_counts_only_from_its_sender_until_that_is_heard_again_or_overdue()
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with { RecoveryAlarmSeconds = 5 }).Start();
        var own = new Capture();
        new RestartNotices(cluster.Replicas[2], 4, own, () => 0).Send();
        var liars = new Capture();
        new RestartNotices(cluster.Replicas[3], 4, liars, () => 0).Send();
        liars.ToFirst[8] = 2;
        var receiver = new RestartNotices(cluster.Replicas[0], 4, new Capture(), () => cluster.NowMicros);

        Assert.True(receiver.TryReceive(liars.ToFirst));
        Assert.False(receiver.IsRestarting(s_leaving));

        Assert.True(receiver.TryReceive(own.ToFirst));
        cluster.Pass(3 * Second, Second / 4);
        Assert.False(receiver.IsRestarting(s_leaving));

        cluster.Ended.Add(2);
        Assert.True(receiver.TryReceive(own.ToFirst));
        cluster.Pass(4 * Second, Second / 4);
        Assert.True(receiver.IsRestarting(s_leaving));
        cluster.Pass(2 * Second, Second / 4);
        Assert.False(receiver.IsRestarting(s_leaving));
    }

    /// <summary>With the channels that replicas on several machines have.</summary>
    [Fact]
    public async Task A_replica_that_exits_for_a_recovery_is_not_down()
    {
        using var temp = new TempDirectory();
        using var ports = new PortRange();
        var directory = new ClusterDirectory(temp.Path);
        ClusterConfig config = ClusterFounder.Create(directory,
            new ClusterPlan { ServiceStateBytes = 2 << 20, Clients = 1, BasePort = ports.First });
        ClusterFile.Write(directory.ClusterFile,
            config = config with { Encryption = Encryption.Always, KeyRefreshMillis = 600_000 });
        Host[] hosts = [.. config.Replicas.Select(replica => new Host(directory, replica.Id))];
        try
        {
            ClusterFixture.WaitFor(() => Take() is { FaultsTolerated: 1, Progress.HasJustExecuted: true });
            ClusterFixture.WaitFor(() => Take() is var status && status.SaveOf(2) is { IsSaved: true }
                && status.ScrubOf(2) is { PeriodMicros: 7 * Figures.Day });
            await hosts[2].SaveAndExitAsync();
            ClusterFixture.WaitFor(() => Take() is { Reachable: 3 } status && ReplicaChecks.Replicas(status)
                is { Level: HealthLevel.Ok, Cause: "replica 2 in recovery; the others take part and are up to date" });
        }
        finally
        {
            Array.ForEach(hosts, host => host.Dispose());
        }

        ClusterStatus Take() => StatusSample.Take(directory, config, null, TimeSpan.Zero);
    }

    /// <summary>Runs a replica on a thread, and plays its monitor.</summary>
    private sealed class Host : IControlChannel, IDisposable
    {
        private readonly RunningReplica _replica;
        private readonly Task _running;
        private Action? _save;
        private bool _hasExited;

        public Host(ClusterDirectory directory, ReplicaId id)
        {
            _replica = new RunningReplica(directory, id, new ServiceDefinition("test", _ => new EchoService()),
                NullLogger.Instance, this, new ReplicaStart { HoldsKey = true });
            _running = Task.Factory.StartNew(_replica.Run, CancellationToken.None, TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
        }

        public void Attach(EventLoop loop, Action<ControlLine> onLine) =>
            _save = () => loop.Post(() => onLine(new ControlLine { Kind = ControlLine.Save }));

        public void Send(ControlLine line)
        {
        }

        public async Task SaveAndExitAsync()
        {
            _save!();
            await _running;
            Dispose();
        }

        public void Dispose()
        {
            if (!_hasExited)
            {
                _hasExited = true;
                _replica.Stop();
                _running.GetAwaiter().GetResult();
                _replica.Dispose();
            }
        }
    }

    /// <summary>Keeps what is sent to replica 0.</summary>
    private sealed class Capture : INetwork
    {
        public byte[] ToFirst { get; private set; } = [];

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
        {
            if (to.Value == 0)
            {
                ToFirst = message.ToArray();
            }
        }

        public void MulticastToReplicas(ReadOnlySpan<byte> message) => throw new NotSupportedException();

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) => throw new NotSupportedException();

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => throw new NotSupportedException();

        public void BindClient(ClientId client, SourceAddress address) => throw new NotSupportedException();
    }
}
