namespace BfsBench;

/// <summary>Samples the memory and CPU time of processes that may end at any moment.</summary>
internal sealed class ProcessWatch
{
    /// <summary>More than an idle replica uses until the <see cref="Watchdog"/> gives up.</summary>
    private const long StepMicros = 2_000_000;

    private readonly Dictionary<int, double> _micros = [];
    private long _peakBytes;

    /// <summary>The most anonymous memory of any sample.</summary>
    public double PeakMegabytes => _peakBytes / 1e6;

    public long ProcessorMicros => (long)_micros.Values.Sum();

    /// <summary>CPU time in steps so large that a process which only runs its timers seems to stand still.</summary>
    public long BusySeconds => ProcessorMicros / StepMicros * StepMicros / 1_000_000;

    public void Sample(params IEnumerable<int> processes)
    {
        long bytes = 0;
        foreach (int id in processes.Where(id => id != 0))
        {
            try
            {
                _micros[id] = Posix.ProcessorMicros(id);
                bytes += 1024 * ProcessMeter.Field(id, "status", "RssAnon");
            }
            catch (Exception e) when (e is IOException or InvalidOperationException)
            {
                // It has ended.
            }
        }
        _peakBytes = Math.Max(_peakBytes, bytes);
    }
}
