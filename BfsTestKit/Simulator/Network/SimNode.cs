using BfsCore;
using BfsSim.Network;

namespace BfsSim.Nodes;

/// <summary>
/// A process with an inbox, its own clock, and an event loop that handles all input and then ticks.
/// </summary>
internal abstract class SimNode(int address, EventQueue events, SimRandom random, int clockSkewMillis)
{
    private const int LongestWakeUpMicros = 60;
    public const long WallStartNanos = 1_700_000_000_000_000_000;

    private readonly Queue<(int From, byte[] Message)> _inbox = new();
    private readonly long _monotonicStart = random.Below(1L << 40);
    private readonly long _wallSkewNanos = (random.Below((2L * clockSkewMillis) + 1) - clockSkewMillis) * 1_000_000;
    private bool _wakeUpScheduled;
    private byte[]? _withheld;
    private long _timerMicros = long.MaxValue;

    public int Address { get; } = address;

    /// <summary>A crashed node neither receives nor sends.</summary>
    public bool Crashed { get; private set; }

    /// <summary>The offset of a faulty node's wall clock.</summary>
    public long AheadNanos { get; set; }

    /// <inheritdoc cref="SimOptions.TicksBeforeInput"/>
    protected bool TicksBeforeInput { get; init; }

    protected Instant Now => new(_monotonicStart + events.NowMicros,
        WallStartNanos + _wallSkewNanos + AheadNanos + (events.NowMicros * 1000));

    protected abstract void Step(byte[] message, SourceAddress source);

    protected abstract void Tick(Instant now);

    protected abstract long NextDeadlineMicros { get; }

    public void Crash()
    {
        Crashed = true;
        _inbox.Clear();
    }

    /// <summary>Resumes the node; the caller restores its state.</summary>
    protected void Revive()
    {
        Crashed = false;
        _timerMicros = long.MaxValue;
    }

    /// <summary>A faulty node's listener keeps the message that is being delivered from the engine.</summary>
    public void Withhold(byte[] message) => _withheld = message;

    public void Deliver(int from, byte[] message)
    {
        bool isWithheld = message == _withheld;
        _withheld = null;
        if (!Crashed && !isWithheld)
        {
            _inbox.Enqueue((from, message));
            WakeUpSoon();
        }
    }

    /// <summary>Lets the event loop run once more, because something else than a message happened.</summary>
    public void WakeUpSoon()
    {
        if (!_wakeUpScheduled)
        {
            _wakeUpScheduled = true;
            events.After(random.Below(LongestWakeUpMicros), WakeUp);
        }
    }

    private void WakeUp()
    {
        _wakeUpScheduled = false;
        if (Crashed)
        {
            return;
        }
        if (TicksBeforeInput && _inbox.Count > 0)
        {
            Tick(Now);
        }
        while (_inbox.TryDequeue(out (int From, byte[] Message) next))
        {
            Step(next.Message, NodePort.AddressOf(next.From));
        }
        Tick(Now);
        ScheduleTimer();
    }

    private void ScheduleTimer()
    {
        long deadline = NextDeadlineMicros;
        if (deadline == long.MaxValue)
        {
            _timerMicros = long.MaxValue;
            return;
        }
        // A deadline that has passed already is for the next round of the loop.
        long at = Math.Max(deadline - _monotonicStart, events.NowMicros + 1);
        if (at != _timerMicros)
        {
            _timerMicros = at;
            events.After(at - events.NowMicros, () => OnTimer(at));
        }
    }

    private void OnTimer(long at)
    {
        if (at == _timerMicros)
        {
            _timerMicros = long.MaxValue;
            WakeUpSoon();
        }
    }
}
