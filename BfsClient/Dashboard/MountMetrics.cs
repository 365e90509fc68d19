using BfsClient.Commands.Status;
using BfsClient.Mount.Statistics;
using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsClient.Dashboard;

/// <summary>The statistics of this machine's relays.</summary>
internal static class MountMetrics
{
    private const string Prefix = "bfs_mount_";

    /// <summary>Drives can be mounted on top of each other, so the mount point alone is not unique.</summary>
    private static readonly string[] s_labels = ["client", "mountpoint"];

    public static void AddLiveness(Exposition metrics, IReadOnlyList<LocalMount> mounts)
    {
        MetricFamily up = metrics.Gauge(Prefix + "up", "Whether its relay runs; if not, calls fail.", "mountpoint");
        foreach (LocalMount mount in mounts)
        {
            up.Add(mount.IsAlive, mount.MountPoint);
        }
    }

    public static void Add(Exposition metrics, IReadOnlyList<RelaySnapshot> mounts)
    {
        AddOperations(metrics, mounts);
        Counter("read_bytes_total", "Bytes that the kernel has read from the relay.", m => m.BytesRead);
        Counter("written_bytes_total", "Bytes that programs have written.", m => m.BytesWritten);
        Counter("cache_hits_total", "Reading calls answered without the replicas.", m => m.CacheHits);
        Counter("cache_misses_total", "Reading calls that waited for the replicas.", m => m.CacheMisses);
        Gauge("dirty_bytes", "Bytes written, and not yet confirmed by the replicas.", m => m.DirtyBytes);
        Gauge("waiting_calls", "Calls that have waited for a second or more.", m => m.WaitingCalls);
        Gauge("longest_wait_seconds", "The longest of those waits, except for file locks.", m => m.Waiting
            .Where(call => call.Cause != WaitCause.Lock).Select(call => call.WaitedMicros / 1e6).FirstOrDefault());

        void Counter(string name, string help, Func<RelaySnapshot, double> value) =>
            Fill(metrics.Counter(Prefix + name, help, s_labels), value);

        void Gauge(string name, string help, Func<RelaySnapshot, double> value) =>
            Fill(metrics.Gauge(Prefix + name, help, s_labels), value);

        void Fill(MetricFamily family, Func<RelaySnapshot, double> value)
        {
            foreach (RelaySnapshot mount in mounts)
            {
                family.Add(value(mount), mount.Client, mount.MountPoint);
            }
        }
    }

    private static void AddOperations(Exposition metrics, IReadOnlyList<RelaySnapshot> mounts)
    {
        string[] labels = [.. s_labels, "operation"];
        MetricFamily calls = metrics.Counter(Prefix + "operations_total", "Completed calls.", labels);
        MetricFamily errors =
            metrics.Counter(Prefix + "operation_errors_total", "Calls that returned an error.", labels);
        MetricFamily latency =
            metrics.Histogram(Prefix + "operation_duration_seconds", "How long calls took in the relay.", labels);
        foreach (RelaySnapshot mount in mounts)
        {
            foreach (OperationTotals operation in mount.Operations)
            {
                object[] values = [mount.Client, mount.MountPoint, operation.Name];
                calls.Add(operation.Calls, values);
                errors.Add(operation.Errors, values);
                // A histogram is two dozen series, and most kinds of call never occur.
                if (operation.Calls > 0)
                {
                    latency.Add(InReplicasBuckets(operation.Latency), values);
                }
            }
        }
    }

    private static LatencyCounts InReplicasBuckets(Latencies latencies)
    {
        long[] upTo =
        [
            0, .. Enumerable.Range(0, LatencyHistogram.Buckets - 1)
                .Select(bucket => latencies.CountUpTo(LatencyHistogram.UpperBoundMicros(bucket))),
            latencies.Counts.Sum(),
        ];
        return new LatencyCounts([.. upTo.Zip(upTo.Skip(1), (below, count) => count - below)], latencies.SumMicros);
    }
}
