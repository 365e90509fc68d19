using System.Diagnostics;

namespace BfsBench;

/// <summary>A program that runs while the benchmark observes it. Disposing of it kills it.</summary>
internal sealed class BackgroundProgram : IDisposable
{
    private const int KeptCharacters = 1000;

    private readonly Task<double> _run;
    private volatile int _id;
    private long _lines;

    public BackgroundProgram(ProcessStartInfo start) =>
        _run = Task.Factory.StartNew(() => TreeWorkloads.Time(() => Run(start)), TaskCreationOptions.LongRunning);

    /// <summary>Its process; 0 until it has started.</summary>
    public int Id => _id;

    /// <summary>Of its standard output so far.</summary>
    public long Lines => Volatile.Read(ref _lines);

    /// <exception cref="BenchException">It has failed.</exception>
    public bool HasEnded()
    {
        if (!_run.IsCompleted)
        {
            return false;
        }
        _ = _run.GetAwaiter().GetResult();
        return true;
    }

    /// <summary>Waits for its end under the <see cref="Watchdog"/>.</summary>
    /// <returns>The seconds that it ran.</returns>
    public double Wait(string what, Func<long> progress)
    {
        Watchdog.Until(what, HasEnded, progress);
        return _run.GetAwaiter().GetResult();
    }

    public void Dispose()
    {
        SpinWait.SpinUntil(() => _id != 0 || _run.IsCompleted);
        if (!_run.IsCompleted)
        {
            Posix.Kill(_id);
        }
    }

    private void Run(ProcessStartInfo start)
    {
        string last = "";
        string? problem = ChildProgram.RunReading(start, input: null, text =>
        {
            Interlocked.Add(ref _lines, text.AsSpan().Count('\n'));
            last += text;
            last = last[Math.Max(0, last.Length - KeptCharacters)..];
        }, id => _id = id);
        if (problem is not null)
        {
            throw new BenchException($"{problem}\n{last}".TrimEnd());
        }
    }
}
