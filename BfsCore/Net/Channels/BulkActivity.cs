namespace BfsCore.Net.Channels;

/// <summary>Whether large messages pass through any channel of a process: only they can keep its link full.</summary>
internal sealed class BulkActivity
{
    private const long HoldMicros = 500_000;

    private long _untilMicros;

    public bool IsActive(long nowMicros) => nowMicros < _untilMicros;

    /// <summary>A fragment was sent or received.</summary>
    public void Note(long nowMicros) => _untilMicros = nowMicros + HoldMicros;
}
