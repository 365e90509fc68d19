using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Reading;

/// <summary>
/// Tracks a reader's outstanding bytes and its recent download rate. Time without an outstanding fetch does not count.
/// </summary>
internal sealed class DownloadRate(IChunkHost host)
{
    /// <summary>Older measurements are discounted, so that the rate reflects at most this much waiting time.</summary>
    private const long MemoryMicros = 4_000_000;

    private long _awaitedBytes;
    private long _arrivedBytes;
    private long _waitedMicros;
    private long _countedMicros;

    /// <summary>
    /// How long the outstanding bytes and these further ones would take; 0 while the rate is unknown.
    /// </summary>
    public long MicrosWith(int bytes) =>
        _arrivedBytes == 0 ? 0 : (_awaitedBytes + bytes) * _waitedMicros / _arrivedBytes;

    public void OnAsked(int bytes)
    {
        CountWait();
        _awaitedBytes += bytes;
    }

    public void OnEnded(int bytes, bool hasArrived)
    {
        CountWait();
        _awaitedBytes -= bytes;
        if (hasArrived)
        {
            _arrivedBytes += bytes;
        }
        while (_waitedMicros > MemoryMicros)
        {
            (_arrivedBytes, _waitedMicros) = (_arrivedBytes / 2, _waitedMicros / 2);
        }
    }

    private void CountWait()
    {
        if (_awaitedBytes > 0)
        {
            _waitedMicros += host.NowMicros - _countedMicros;
        }
        _countedMicros = host.NowMicros;
    }
}
