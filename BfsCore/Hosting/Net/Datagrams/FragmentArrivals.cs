namespace BfsCore.Hosting.Net;

/// <summary>How fast large messages arrive from one peer.</summary>
/// <param name="betweenReplicas">
/// META-DATA counts too: a state transfer begins with enough of it to fill a slow link, and must not time out.
/// </param>
internal sealed class FragmentArrivals(bool betweenReplicas)
{
    /// <summary>A longer pause between two fragments is an outage, not a slow link.</summary>
    private const long MaxGapMicros = 500_000;

    private const int FragmentsPerTransfer = 50;
    private const int Smoothing = 16;

    /// <summary>After such a pause the link may be another one.</summary>
    private const long ExpiryMicros = 60_000_000;

    private readonly int _minMessageBytes = betweenReplicas ? Bundle.MaxMessageBytes : 4_096;
    private long _lastMicros = long.MinValue / 2;
    private long _transferMicros;
    private int _samples;

    /// <summary>See <see cref="LinkState.TransferMicros"/>. A first burst says too little.</summary>
    public long TransferMicros(long nowMicros) =>
        _samples < FragmentsPerTransfer / 2 || nowMicros - _lastMicros > ExpiryMicros ? 0 : _transferMicros;

    public bool IsReceiving(long nowMicros) => nowMicros - _lastMicros < MaxGapMicros;

    public void Add(ReadOnlySpan<byte> fragment, long nowMicros)
    {
        if (!Fragment.TryParse(fragment, out _, out int totalBytes, out int offset) || totalBytes < _minMessageBytes)
        {
            return;
        }
        // Before the first fragment of a message the peer may have had nothing to send.
        if (IsReceiving(nowMicros) && offset > 0)
        {
            long sample = (nowMicros - _lastMicros) * FragmentsPerTransfer;
            _transferMicros = Math.Max(1, _transferMicros + ((sample - _transferMicros) / Smoothing));
            _samples = Math.Min(_samples + 1, FragmentsPerTransfer);
        }
        if (nowMicros - _lastMicros > ExpiryMicros)
        {
            _samples = 0;
        }
        _lastMicros = nowMicros;
    }
}
