using System.Diagnostics.Metrics;
using System.Numerics;
using BfsCore.Net.Calls;

namespace BfsCore.Supervisor;

/// <summary>A replica's metrics, for dotnet-counters or OpenTelemetry. They cost nothing without a listener.</summary>
internal sealed class ReplicaMetrics : IDisposable
{
    public const string MeterName = "BfsCore.Replica";

    private readonly Meter _meter = new(MeterName);
    private readonly KeyValuePair<string, object?>[] _tags;
    private readonly Func<MonitorAnswer?> _status;

    /// <param name="status">The replica's status; null while it does not run. Called from any thread.</param>
    public ReplicaMetrics(ReplicaId id, Func<MonitorAnswer?> status)
    {
        (_tags, _status) = ([new("replica", id.Value)], status);
        Count("bfs.replica.operations", "{operation}", "Operations executed since its start", s => s.RequestsExecuted);
        Count("bfs.replica.view_changes", "{change}", "How often it left a view since its start", s => s.ViewChanges);
        Count("bfs.replica.pages_fetched", "{page}", "Pages fetched from other replicas", s => s.PagesFetched);
        Count("bfs.replica.pages_damaged", "{page}", "Pages found damaged, on disk or in memory", s => s.PagesDamaged);
        Gauge("bfs.replica.view", "The view that it is in", s => s.View);
        Gauge("bfs.replica.committed", "The last batch that it knows to have committed", s => s.LastCommitted);
        Gauge("bfs.replica.takes_part", "1; or 0: between views, fetches or repairs state, or may not vote",
            s => s is { Activity: ReplicaActivity.Active, ViewChanging: false } ? 1 : 0);
        Gauge("bfs.replica.missing_peers", "Replicas that it has not heard from lately",
            s => BitOperations.PopCount(s.MissingPeers));
    }

    public void Dispose() => _meter.Dispose();

    private void Count(string name, string unit, string description, Func<MonitorAnswer, long> value) =>
        _meter.CreateObservableCounter(name, () => Measure(value), unit, description);

    private void Gauge(string name, string description, Func<MonitorAnswer, long> value) =>
        _meter.CreateObservableGauge(name, () => Measure(value), unit: null, description);

    private IEnumerable<Measurement<long>> Measure(Func<MonitorAnswer, long> value) =>
        _status() is { } status ? [new Measurement<long>(value(status), _tags)] : [];
}
