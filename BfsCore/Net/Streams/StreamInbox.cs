using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Streams;

/// <summary>A message that has arrived, and the key of its record.</summary>
internal readonly record struct StreamedMessage(PooledMessage Message, StreamSecret Secret);

/// <summary>The messages of one stream that wait for the engine. Not thread-safe.</summary>
internal sealed class StreamInbox
{
    private const long ReceivingMicros = 500_000;
    private const int TransferBytes = 64 << 10;
    private const int Smoothing = 4;

    private readonly Queue<StreamedMessage> _messages = new();
    private uint _received;
    private uint _handled;
    private (uint Received, uint Handled) _acknowledged;
    private long _reservedBytes;
    private long _startMicros = long.MinValue / 2;
    private long _arrivalMicros = long.MinValue / 2;
    private long _transferMicros;

    /// <summary>Whether a message is arriving or waits: the sender then expects to hear from this side.</summary>
    public bool IsBusy => _reservedBytes > 0;

    public bool HasUnacknowledged => _acknowledged != (_received, _handled);

    /// <summary>A message begins.</summary>
    /// <returns>False if it exceeds the sender's credit.</returns>
    public bool TryReserve(int messageBytes, long nowMicros)
    {
        _startMicros = nowMicros;
        _reservedBytes += PooledMessage.CostOf(messageBytes);
        return _reservedBytes <= StreamOutbox.CreditBytes;
    }

    public void Add(StreamedMessage message, long nowMicros)
    {
        _messages.Enqueue(message);
        (_received, _arrivalMicros) = (_received + 1, nowMicros);
        long sample = (nowMicros - _startMicros) * TransferBytes / PooledMessage.CostOf(message.Message.Length);
        // An average that began at zero would make a slow link look fast, and its first reads would time out.
        long previous = _transferMicros == 0 ? sample : _transferMicros;
        _transferMicros = Math.Max(1, previous + ((sample - previous) / Smoothing));
    }

    public bool TryTake(out StreamedMessage message) => _messages.TryDequeue(out message);

    public void OnHandled(int messageBytes)
    {
        _handled++;
        _reservedBytes -= PooledMessage.CostOf(messageBytes);
    }

    public StreamAck TakeAck(long nowMicros)
    {
        _acknowledged = (_received, _handled);
        return new StreamAck(_received, _handled, (uint)Math.Min(nowMicros - _arrivalMicros, uint.MaxValue));
    }

    /// <summary>See <see cref="LinkState.IsReceiving"/>.</summary>
    public bool IsReceiving(long nowMicros) => nowMicros - Math.Max(_startMicros, _arrivalMicros) < ReceivingMicros;

    /// <summary>See <see cref="LinkState.TransferMicros"/>.</summary>
    public long TransferMicros(long nowMicros) => IsReceiving(nowMicros) ? _transferMicros : 0;
}
