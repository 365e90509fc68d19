using System.Runtime.InteropServices;
using System.Text;

namespace BfsCore.Supervisor;

/// <summary>Reads UTF-8 lines from an untrusted source. A line that is too long ends the input.</summary>
internal sealed class BoundedLines(Stream stream, int maxBytes)
{
    private readonly byte[] _buffer = new byte[4096];
    private readonly List<byte> _line = [];
    private int _position;
    private int _length;

    /// <summary>
    /// The next line without its terminator; null at the end of the input. An unterminated last line is dropped.
    /// </summary>
    /// <exception cref="IOException">The peer has disconnected.</exception>
    public async Task<string?> ReadAsync(CancellationToken cancellation = default)
    {
        while (true)
        {
            while (_position < _length)
            {
                byte value = _buffer[_position++];
                if (value == '\n')
                {
                    string line = Encoding.UTF8.GetString(CollectionsMarshal.AsSpan(_line));
                    _line.Clear();
                    return line;
                }
                if (_line.Count >= maxBytes)
                {
                    return null;
                }
                _line.Add(value);
            }
            _position = 0;
            _length = await stream.ReadAsync(_buffer, cancellation).ConfigureAwait(false);
            if (_length == 0)
            {
                return null;
            }
        }
    }
}
