using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;

namespace BfsTests.Health;

/// <summary>What one replica answers to the status queries.</summary>
internal sealed record Claims(MonitorAnswer? Answer, HealthReport? Report, BuildReport? Build, ClockReport? Clock,
    ReplicaTestimony? Testimony = null, ReplicaFigures? Figures = null);

/// <summary>Replicas as the status queries see them, in virtual time; healthy unless a test changes that.</summary>
internal sealed class ModelCluster(int n = 4, FaultModel faults = FaultModel.Byzantine)
{
    public const long Second = 1_000_000;
    public const long Gigabyte = 1L << 30;

    public const long WallNanos = 1_780_000_000L * 1_000_000_000;

    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(400);

    private long _committed = 1000;

    public ClusterConfig Config { get; } = new()
    {
        Replicas = [.. Enumerable.Range(0, n).Select(i => new ReplicaInfo(new ReplicaId(i), $"h{i}", 7000, default))],
        Clients = [],
        Tolerates = faults,
    };

    public TimeSpan Now { get; set; } = TimeSpan.FromMinutes(5);

    /// <summary>Probes are ordered from then on.</summary>
    public TimeSpan ExecutesFrom { get; set; }

    public ServiceUsage Usage { get; set; } = Free(8 * Gigabyte, 8 * Gigabyte, 500);

    /// <summary>Changes the claims of a replica.</summary>
    public Func<int, Claims, Claims> Change { get; set; } = (_, claims) => claims;

    public int Probes { get; private set; }

    public static ServiceUsage Free(long bytes, long available, long inodes) => new()
    {
        SizeBytes = 16 * Gigabyte,
        FreeBytes = bytes,
        AvailableBytes = available,
        Inodes = 1000,
        FreeInodes = inodes,
    };

    /// <summary>As <see cref="StatusSample.Take"/>.</summary>
    public ClusterStatus Take(ClusterStatus? earlier = null)
    {
        ClusterStatus last = Sample(), first = last.Noting(last.Reports);
        var watch = new ProgressWatch(first, earlier, Now);
        while (!watch.IsDone)
        {
            if (Now >= ExecutesFrom && first.Answering.Any(i => watch.ProbeAt(i) == _committed))
            {
                (_committed, Probes) = (_committed + 1, Probes + 1);
            }
            Now += s_poll;
            last = Sample();
            watch.Add(last, Now);
        }
        return first.After(watch.Result, last);
    }

    public ClusterStatus Sample()
    {
        Claims[] claims = [.. Enumerable.Range(0, n).Select(i => Change(i, Healthy(i)))];
        MonitorAnswer?[] answers = [.. claims.Select(c => c.Answer)];
        return new ClusterStatus(Config, answers, answers)
        {
            Reports = [.. claims.Select(c => c.Report)],
            Figures = [.. claims.Select(c => c.Figures)],
            Builds = [.. claims.Select(c => c.Build)],
            Clocks = new ClockSkew(Config, [.. claims.Select(c => c.Clock)]),
            Misbehavior = new MisbehaviorReport(Config, [.. claims.Select(c => c.Testimony)], [], WallNanos),
        };
    }

    private Claims Healthy(int id) => new(
        new MonitorAnswer
        {
            Id = id,
            Activity = ReplicaActivity.Active,
            LastExecuted = _committed,
            LastCommitted = _committed,
            StableCheckpoint = 896,
            UptimeMicros = 2000 * Second,
            SpaceLeftBytes = 100 * Gigabyte,
        },
        new HealthReport(CanProbe: true, 0, Usage, [.. Enumerable.Repeat(new PeerReport(0, 50), n)]),
        new BuildReport("1.0", 8, 8), new ClockReport(0, 0), Figures: Figures.Healthy);
}
