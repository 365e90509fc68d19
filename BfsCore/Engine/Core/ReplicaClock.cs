namespace BfsCore.Engine.Core;

/// <summary>The time of the last tick: all that components know of time.</summary>
internal sealed class ReplicaClock
{
    public Instant Now { get; private set; }

    public long Micros => Now.MonotonicMicros;

    public void Advance(Instant now) => Now = now;
}
