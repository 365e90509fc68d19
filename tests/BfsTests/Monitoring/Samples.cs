using BfsClient.Commands.Events;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsClient.Dashboard;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;
using BfsDrive.Sessions;
using BfsTests.Health;

namespace BfsTests.Monitoring;

/// <summary>Made-up samples of a cluster of four, with a value for every metric.</summary>
internal static class Samples
{
    /// <summary>In the place of every name and message.</summary>
    public const string Hostile = "<img src=x onerror=alert(1)>\"'\\\n";

    private const int Client = 1024;
    private const long NowNanos = 1_800_000_000_000_000_000;

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Each(i => new ReplicaInfo(new ReplicaId(i), Hostile, 7000 + i, new[] { (byte)i }))],
        Clients = [new ClientInfo(new ClientId(Client), Hostile, new byte[1], false, [])],
    };

    /// <summary>Each second, each replica executes 100 requests in 1 ms each, and the mount serves 10 calls.</summary>
    public static MonitoringSample After(int seconds)
    {
        MonitorAnswer?[] answers = Each<MonitorAnswer?>(id => new MonitorAnswer
        {
            Id = id,
            Activity = ReplicaActivity.Active,
            RequestsExecuted = 100L * seconds,
            UptimeMicros = 1_000_000L * seconds,
            SpaceLeftBytes = 1L << 40,
            TransferTarget = id == 3 ? 128 : 0,
            TransferPages = id == 3 ? 1000 : 0,
        });
        var usage = new ServiceUsage
        {
            SizeBytes = 1 << 30,
            FreeBytes = 3 << 28,
            AvailableBytes = 3 << 28,
            Inodes = 1000,
            FreeInodes = 900,
        };
        var latencies = new LatencyCounts(
            [.. Enumerable.Range(0, LatencyHistogram.Buckets).Select(i => i == 6 ? 100L * seconds : 0)],
            100_000L * seconds);
        return new MonitoringSample(new ClusterStatus(s_config, answers, answers)
        {
            Links = Each(_ => Each(_ => new LinkReport(10, 1, 200))),
            Clocks = new ClockSkew(s_config, Each<ClockReport?>(id => new ClockReport(id / 4.0, 0))),
            Reports = Each(_ => new HealthReport(true, 0, usage, new PeerReport[4])),
            Figures = Each(id => (id == 3 ? Figures.Fetching(pagesLeft: 50_000) : Figures.Healthy).WithChunks()
                .With(Figure.ReceivedBytes, 2_000_000L * seconds).With(Figure.SentToClientsBytes, 100_000L * seconds)
                .With(Figure.RepairBytesPerSecond, 0).With(Figure.RepairStalledMicros, 0)),
            Mounts = [new LocalMount(Hostile, IsAlive: false)],
            Misbehavior = new MisbehaviorReport(s_config, new ReplicaTestimony?[4],
                [new(new ClientId(Client), Hostile, [Seen(2, Offense.WrongAnswer, 14), Seen(1, Offense.BadResult, 3)])],
                NowNanos),
        })
        {
            Latencies = Each(_ => new LatencyReport(latencies, latencies)),
            Sessions = new DriveSessions(4, [new(new ClientId(Client)) { IsMounted = true, Locks = 2 }], []),
            Mounts = [Mount(seconds)],
            Recoveries = [new() { Time = DateTime.UnixEpoch, Cause = Hostile, Outcome = Hostile, Error = Hostile }],
            Problem = Hostile,
            Name = Hostile,
            Events = [new(DateTimeOffset.UnixEpoch, EventKind.Change, HealthLevel.Ok, null, Hostile)],
            Proposals = [new([], Hostile, Hostile)],
        };
    }

    /// <summary>The replica does not answer.</summary>
    public static MonitoringSample Without(this MonitoringSample sample, int replica) =>
        sample.With(replica, null, null);

    /// <summary>The replica gives this number for everything.</summary>
    public static MonitoringSample WithLiar(this MonitoringSample sample, int replica, long number)
    {
        var counts = new LatencyCounts([.. Enumerable.Repeat(number, LatencyHistogram.Buckets)], number);
        sample = sample.With(replica, new MonitorAnswer
        {
            Id = replica,
            Activity = ReplicaActivity.Active,
            RequestsExecuted = number,
            UptimeMicros = number == long.MaxValue ? sample.Status.Answers[replica]!.Value.UptimeMicros : number,
            ViewChanges = number,
            PagesDamaged = number,
            SpaceLeftBytes = number,
            ViewChangeAgoMicros = number,
            TransferTarget = number,
            TransferPages = number,
        }, new LatencyReport(counts, counts).Bounded());
        var usage = new ServiceUsage { SizeBytes = number, FreeBytes = number, Inodes = number };
        return sample with
        {
            Status = sample.Status with
            {
                Links = Replace(sample.Status.Links, replica, Each(_ => new LinkReport(long.MaxValue, number, number))),
                Reports = Replace(sample.Status.Reports, replica, new(true, 0, usage, new PeerReport[4])),
                Figures = Replace(sample.Status.Figures, replica, Figures.All(() => number)),
            },
        };
    }

    public static MonitoringSample With(this MonitoringSample sample, int replica, MonitorAnswer? answer,
        LatencyReport? latencies) => sample with
        {
            Status = sample.Status with { Answers = Replace(sample.Status.Answers, replica, answer) },
            Latencies = Replace(sample.Latencies, replica, latencies),
        };

    private static RelaySnapshot Mount(int seconds) => new()
    {
        Client = Client,
        MountPoint = Hostile,
        Pid = 1,
        UptimeMicros = 1_000_000L * seconds,
        Operations =
        [
            new("write", 10L * seconds, 0, 0, new Latencies(
                [.. new long[Latencies.BucketOf(40)], 10L * seconds], 400L * seconds)),
        ],
        WaitingCalls = 2,
        Waiting = [new("sync", 1, 1, 2_000_000, default, ""), new("lock", 1, 1, 90_000_000, WaitCause.Lock, Hostile)],
        Misbehavior = [],
    };

    private static Accusation Seen(int accused, Offense offense, long count) =>
        new(accused, Accusation.KeyTagOf(s_config.Replicas[accused]), offense, count, NowNanos, NowNanos);

    private static T[] Each<T>(Func<int, T> value) => [.. Enumerable.Range(0, 4).Select(value)];

    private static T[] Replace<T>(IReadOnlyList<T> values, int replica, T value) =>
        Each(id => id == replica ? value : values[id]);
}
