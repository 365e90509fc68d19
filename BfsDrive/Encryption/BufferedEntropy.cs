using BfsCore;

namespace BfsDrive.Encryption;

/// <summary>
/// For nonces and salts, which are not secret. A call of the system's generator costs as much as a block's encryption.
/// For one thread.
/// </summary>
internal sealed class BufferedEntropy(IEntropy source) : IEntropy
{
    private readonly byte[] _buffer = new byte[4096];
    private int _left;

    /// <param name="bytes">At most 4 096.</param>
    public void Fill(Span<byte> bytes)
    {
        if (_left < bytes.Length)
        {
            source.Fill(_buffer);
            _left = _buffer.Length;
        }
        _left -= bytes.Length;
        _buffer.AsSpan(_left, bytes.Length).CopyTo(bytes);
    }
}
