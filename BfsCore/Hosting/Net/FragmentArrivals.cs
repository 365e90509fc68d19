namespace BfsCore.Hosting.Net;

/// <summary>How fast large messages arrive from one peer.</summary>
internal sealed class FragmentArrivals
{
    /// <summary>A longer pause between two fragments is an outage, not a slow link.</summary>
    private const long MaxGapMicros = 500_000;

    private const int FragmentsPerTransfer = 50;
    private const int Smoothing = 16;

    private long _lastMicros = long.MinValue / 2;

    /// <summary>See <see cref="LinkState.TransferMicros"/>.</summary>
    public long TransferMicros { get; private set; }

    public bool IsReceiving(long nowMicros) => nowMicros - _lastMicros < MaxGapMicros;

    public void Add(ReadOnlySpan<byte> fragment, long nowMicros)
    {
        // Before the first fragment of a message the peer may have had nothing to send.
        if (IsReceiving(nowMicros) && Fragment.TryParse(fragment, out _, out _, out int offset) && offset > 0)
        {
            long sample = (nowMicros - _lastMicros) * FragmentsPerTransfer;
            TransferMicros = Math.Max(1, TransferMicros + ((sample - TransferMicros) / Smoothing));
        }
        _lastMicros = nowMicros;
    }
}
