using BfsCore.Model.Configuration;

namespace BfsCore.Net.Datagrams;

/// <summary>How fast large messages arrive from one peer.</summary>
/// <param name="betweenReplicas">
/// A state transfer must not time out on a full link. So META-DATA counts too, with which a transfer begins, and so do
/// the votes that overtake large messages on a slow link.
/// </param>
internal sealed class FragmentArrivals(bool betweenReplicas)
{
    /// <summary>A longer pause between two fragments is an outage, not a slow link.</summary>
    private const long MaxGapMicros = 500_000;

    /// <summary>After so long with only small messages, no large one is presumed to wait behind them.</summary>
    private const long MaxOvertakenMicros = 5_000_000;

    private const int FragmentsPerTransfer = 50;
    private const int Smoothing = 16;

    /// <summary>After such a pause the link may be another one.</summary>
    private const long ExpiryMicros = 60_000_000;

    private readonly int _minMessageBytes = betweenReplicas ? Bundle.MaxMessageBytes : 4_096;
    private long _lastMicros = long.MinValue / 2;

    /// <summary>The arrival of the last fragment, or of a packet that may have overtaken the next one.</summary>
    private long _busyMicros = long.MinValue / 2;
    private long _transferMicros;
    private int _samples;

    /// <summary>See <see cref="LinkState.TransferMicros"/>. A first burst says too little.</summary>
    public long TransferMicros(long nowMicros) =>
        _samples < FragmentsPerTransfer / 2 || nowMicros - _lastMicros > ExpiryMicros ? 0 : _transferMicros;

    public bool IsReceiving(long nowMicros) => nowMicros - _busyMicros < MaxGapMicros;

    public void AddSmallMessages(long nowMicros)
    {
        if (betweenReplicas && _transferMicros > LinkSurvey.SlowTransferMicros && IsReceiving(nowMicros)
            && nowMicros - _lastMicros < MaxOvertakenMicros)
        {
            _busyMicros = nowMicros;
        }
    }

    public void Add(ReadOnlySpan<byte> fragment, long nowMicros)
    {
        if (!Fragment.TryParse(fragment, out _, out int totalBytes, out int offset) || totalBytes < _minMessageBytes)
        {
            return;
        }
        // Before the first fragment of a message the peer may have had nothing to send.
        if (nowMicros - _lastMicros < MaxGapMicros && offset > 0)
        {
            long sample = (nowMicros - _lastMicros) * FragmentsPerTransfer;
            _transferMicros = Math.Max(1, _transferMicros + ((sample - _transferMicros) / Smoothing));
            _samples = Math.Min(_samples + 1, FragmentsPerTransfer);
        }
        if (nowMicros - _lastMicros > ExpiryMicros)
        {
            _samples = 0;
        }
        _lastMicros = _busyMicros = nowMicros;
    }
}
