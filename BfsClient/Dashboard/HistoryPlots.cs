using System.Text.Json.Nodes;

namespace BfsClient.Dashboard;

/// <summary>The plots as JSON for plots.js. Times are milliseconds since 1970; a series has a value for each.</summary>
internal static class HistoryPlots
{
    public static string Write(IEnumerable<HistoryPoint> history, DateTimeOffset now)
    {
        DateTimeOffset from = now - History.Length;
        HistoryPoint[] points = [.. history.Where(point => point.Time >= from && point.Time <= now)];
        JsonNode[] mounts = points.All(point => point.CallsPerSecond is null) ? [] :
        [
            Plot("Calls to this machine's mounts", "perSecond", Series("calls", p => p.CallsPerSecond)),
            Plot("Latency of those calls", "seconds", Series("median", p => p.CallLatencyMedian),
                Series("99th percentile", p => p.CallLatency99)),
        ];
        return new JsonObject
        {
            ["from"] = from.ToUnixTimeMilliseconds(),
            ["to"] = now.ToUnixTimeMilliseconds(),
            ["maxGap"] = History.MaxGap.TotalMilliseconds,
            ["times"] = new JsonArray([.. points.Select(point => (JsonNode)point.Time.ToUnixTimeMilliseconds())]),
            ["plots"] = new JsonArray(
            [
                Plot("Health", "health", Series("health", p => p.Health)),
                Plot("Operations executed", "perSecond", Series("operations", p => p.OperationsPerSecond)),
                Plot("Traffic", "bytesPerSecond", Series("received by a replica", p => p.ReceivedBytesPerSecond),
                    Series("sent to clients", p => p.SentBytesPerSecond)),
                Plot("Request to execution, 99th percentile", "seconds", ByReplica(p => p.RequestLatency)),
                .. mounts,
                Plot("Usage", "percent", Series("space", p => p.SpacePercent), Series("inodes", p => p.InodesPercent)),
                Plot("Disk sync, 99th percentile", "seconds", ByReplica(p => p.SyncLatency)),
            ]),
        }.ToJsonString();

        // Floats have the digits that a plot needs, in half the text.
        JsonNode Series(string name, Func<HistoryPoint, double?> value) => new JsonObject
        {
            ["name"] = name,
            ["values"] = new JsonArray([.. points.Select(point => (JsonNode?)(float?)value(point))]),
        };

        JsonNode[] ByReplica(Func<HistoryPoint, IReadOnlyList<double?>> values) =>
        [
            .. Enumerable.Range(0, points.Max(point => (int?)values(point).Count) ?? 0)
                .Select(id => Series($"replica {id}", point => values(point).ElementAtOrDefault(id))),
        ];
    }

    private static JsonObject Plot(string title, string unit, params JsonNode[] series) =>
        new() { ["title"] = title, ["unit"] = unit, ["series"] = new JsonArray(series) };
}
