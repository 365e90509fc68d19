using System.Globalization;
using System.Text;
using BfsClient.Commands.Terminal;
using BfsCore.Model;
using BfsCore.Net.Calls;

namespace BfsClient.Dashboard;

/// <summary>
/// One scrape in Prometheus's text format. The client library cannot export a histogram that another process has
/// counted, and here all of them are.
/// </summary>
internal sealed class Exposition
{
    public const string ContentType = "text/plain; version=0.0.4; charset=utf-8";

    private readonly List<MetricFamily> _families = [];

    public MetricFamily Gauge(string name, string help, params string[] labels) => Add(name, "gauge", help, labels);

    public MetricFamily Counter(string name, string help, params string[] labels) =>
        Add(name, "counter", help, labels);

    public MetricFamily Histogram(string name, string help, params string[] labels) =>
        Add(name, "histogram", help, labels);

    public override string ToString() => string.Concat(_families);

    private MetricFamily Add(string name, string type, string help, string[] labels)
    {
        _families.Add(new MetricFamily(name, type, help, labels));
        return _families[^1];
    }
}

internal sealed class MetricFamily(string name, string type, string help, string[] labels)
{
    private readonly StringBuilder _text = new($"# HELP {name} {help}\n# TYPE {name} {type}\n");

    /// <param name="value">Null: unknown, so there is no sample. A faulty replica's negative count becomes 0.</param>
    /// <param name="values">One for each label.</param>
    public void Add(double? value, params object[] values)
    {
        if (value is { } known)
        {
            Append("", Pairs(values), type == "counter" ? Math.Max(0, known) : known);
        }
    }

    public void Add(bool value, params object[] values) => Add(value ? 1 : 0, values);

    public void Add(LatencyCounts histogram, params object[] values)
    {
        string[] pairs = Pairs(values);
        // Not an integer, which a faulty replica could make overflow.
        double count = 0;
        for (int i = 0; i < LatencyHistogram.Buckets; i++)
        {
            string bound = i == LatencyHistogram.Buckets - 1 ? "+Inf"
                : (LatencyHistogram.UpperBoundMicros(i) / 1e6m).ToString(CultureInfo.InvariantCulture);
            Append("_bucket", [.. pairs, $"le=\"{bound}\""], count += histogram.Counts[i]);
        }
        Append("_sum", pairs, histogram.SumMicros / 1e6);
        Append("_count", pairs, count);
    }

    public override string ToString() => _text.ToString();

    private string[] Pairs(object[] values) => [.. labels.Select((label, i) => $"{label}=\"{Escape(values[i])}\"")];

    private static string Escape(object value) => UserText.Of(Convert.ToString(value, CultureInfo.InvariantCulture)!)
        .Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\"", "\\\"", StringComparison.Ordinal);

    private void Append(string suffix, string[] pairs, double value) => _text.Append(CultureInfo.InvariantCulture,
        $"{name}{suffix}{(pairs.Length == 0 ? "" : $"{{{string.Join(',', pairs)}}}")} {value}\n");
}
