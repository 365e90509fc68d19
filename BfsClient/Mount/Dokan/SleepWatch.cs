using BfsCore.Hosting;

namespace BfsClient.Mount.Dokan;

/// <summary>Detects that the machine has slept, from a timer that fires much too late.</summary>
internal sealed class SleepWatch
{
    private const int Late = 3;

    /// <summary>For this long after waking, the driver may still detect a timeout.</summary>
    private const long RecentMicros = 60_000_000;

    private readonly EventLoop _loop;
    private readonly TimeSpan _beat;
    private long _lastMicros;
    private long? _wokeMicros;

    /// <param name="beat">The timer's period; a gap of three periods counts as sleep.</param>
    public SleepWatch(EventLoop loop, TimeSpan beat)
    {
        (_loop, _beat) = (loop, beat);
        _lastMicros = loop.Now.MonotonicMicros;
        loop.AddTimer(beat, Beat);
    }

    /// <summary>The machine has woken within the last minute. For the loop's thread only.</summary>
    public bool HasJustWoken
    {
        get
        {
            Look();
            return _lastMicros - _wokeMicros < RecentMicros;
        }
    }

    private void Beat()
    {
        Look();
        _loop.AddTimer(_beat, Beat);
    }

    private void Look()
    {
        long now = _loop.Now.MonotonicMicros;
        if ((now - _lastMicros) * 10 > Late * _beat.Ticks)
        {
            _wokeMicros = now;
        }
        _lastMicros = now;
    }
}
