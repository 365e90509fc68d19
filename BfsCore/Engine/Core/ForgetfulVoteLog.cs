namespace BfsCore.Engine.Core;

/// <summary>A log that discards its records, for benchmarks and for tests without restarts.</summary>
internal sealed class ForgetfulVoteLog : IVoteLog
{
    private byte[] _buffer = new byte[4096];
    private int _reserved;

    public long Bytes { get; private set; }

    public Span<byte> Reserve(int bytes)
    {
        if (_buffer.Length < bytes)
        {
            _buffer = new byte[bytes * 2];
        }
        _reserved = bytes;
        return _buffer.AsSpan(0, bytes);
    }

    public void Append() => Bytes += _reserved;

    public void Begin() => Bytes = 0;

    public void KeepBoth() { }

    public void Switch() { }

    public void Abandon() { }

    public void Read(LogRecordHandler handler) { }
}
