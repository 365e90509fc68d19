namespace BfsClient.Dashboard;

/// <summary>The last hour, in a bounded number of points. Thread-safe.</summary>
internal sealed class History
{
    public static readonly TimeSpan Length = TimeSpan.FromHours(1);

    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    /// <summary>Samples that are further apart have a gap between them, as after a suspend.</summary>
    public static readonly TimeSpan MaxGap = 3 * Interval;

    public static readonly int MaxPoints = (int)(Length / Interval);

    private readonly Lock _lock = new();
    private readonly List<HistoryPoint> _points = [];
    private MonitoringSample? _previous;

    public void Add(MonitoringSample sample, DateTimeOffset time)
    {
        lock (_lock)
        {
            // The clock may have been set back.
            _points.RemoveAll(point => point.Time >= time);
            if (_points.Count == MaxPoints)
            {
                _points.RemoveAt(0);
            }
            bool continues = _points.Count > 0 && time - _points[^1].Time <= MaxGap;
            _points.Add(HistoryPoint.Between(continues ? _previous : null, sample, time));
            _previous = sample;
        }
    }

    /// <summary>Oldest first.</summary>
    public HistoryPoint[] Points()
    {
        lock (_lock)
        {
            return [.. _points];
        }
    }
}
