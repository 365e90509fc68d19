using System.Diagnostics;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Status;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Platform;
using BfsDrive.Sessions;

namespace BfsClient.Dashboard;

/// <summary>Queries the replicas and this machine's relays, at most once a second. Thread-safe.</summary>
/// <param name="config">As read at the start.</param>
/// <param name="warn">Told when the cluster's files become unreadable.</param>
internal sealed class Sampler(ClusterDirectory directory, ClusterConfig config, Action<string> warn)
{
    private const int MaxClusterFileBytes = 1 << 20;

    private static readonly TimeSpan CacheTtl = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Stopwatch _age = new();
    private ClusterConfig _config = config;
    private byte[] _file = [];
    private MonitoringSample? _sample;
    private string? _problem;

    public MonitoringSample Current()
    {
        lock (_lock)
        {
            if (_sample is null || _age.Elapsed >= CacheTtl)
            {
                FollowMembers();
                _sample = Take();
                _age.Restart();
            }
            return _sample;
        }
    }

    /// <summary>Rates cover the time since the previous sample, or a short interval if there is none.</summary>
    private MonitoringSample Take()
    {
        Task<LatencyReport?[]> latencies = Questions.Latencies.AskAllAsync(_config, StatusSample.Timeout);
        Task<DriveSessions?> sessions = SessionQuery.AskAsync(_config, StatusSample.Timeout);
        Task<IReadOnlyList<RelaySnapshot>> mounts =
            LocalRelays.SnapshotsAsync(directory, _config, StatusSample.Timeout);
        ClusterStatus? earlier = _sample?.Status.Config.N == _config.N ? _sample.Status : null;
        return new MonitoringSample(StatusSample.Take(directory, _config, earlier,
            earlier is null ? StatusSample.Interval : TimeSpan.Zero))
        {
            Latencies = latencies.GetAwaiter().GetResult(),
            Sessions = sessions.GetAwaiter().GetResult(),
            Mounts = mounts.GetAwaiter().GetResult(),
            Problem = _problem,
        };
    }

    /// <summary>A mistake in the cluster's files must not end the monitoring that is to report it.</summary>
    private void FollowMembers()
    {
        try
        {
            // A long chain takes seconds to verify, so only what is new is fetched.
            byte[] file = SmallFile.ReadOptional(directory.ClusterFile, MaxClusterFileBytes) ?? [];
            _config = file.Length > 0 && file.AsSpan().SequenceEqual(_file) && _problem is null
                ? CurrentMembers.Fetch(directory, _config) : CurrentMembers.Read(directory);
            _file = file;
            _problem = null;
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            if (e.Message != _problem)
            {
                warn($"{e.Message}; until then the last known replicas are asked");
            }
            _problem = e.Message;
        }
    }
}
