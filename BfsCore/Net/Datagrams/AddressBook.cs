using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore.Crypto;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// Socket addresses as 64-bit values: an IPv4 address and port as they are, an IPv6 one as a keyed hash. A value
/// always stands for the same address. The way back is a cache of the IPv6 addresses seen last, so anybody can evict
/// entries but nobody can fill it: decode a value when its datagram is handled, and keep the address.
/// </summary>
internal sealed class AddressBook
{
    /// <summary>An address can be decoded until at least this many others have been seen after it.</summary>
    public const int CachedAddresses = 4096;

    private const int V6Bytes = 28;
    private const ulong V6Mark = 1UL << 63;

    private readonly MacKey _hash = new(RandomNumberGenerator.GetBytes(MacKey.KeyBytes));
    private Dictionary<ulong, V6Address> _recent = [];
    private Dictionary<ulong, V6Address> _older = [];

    [InlineArray(V6Bytes)]
    private struct V6Address
    {
        private byte _first;
    }

    public SourceAddress Encode(SocketAddress address) => Encode(address.Buffer.Span[..address.Size]);

    public SourceAddress Encode(ReadOnlySpan<byte> address)
    {
        if (address.Length >= 8 && BinaryPrimitives.ReadUInt16LittleEndian(address) == 2)
        {
            return new SourceAddress(((ulong)BinaryPrimitives.ReadUInt32BigEndian(address[4..]) << 16)
                | BinaryPrimitives.ReadUInt16BigEndian(address[2..]));
        }
        if (address.Length != V6Bytes)
        {
            return default;
        }
        ulong value = _hash.Compute(address) | V6Mark;
        if (!_recent.ContainsKey(value))
        {
            if (_recent.Count == CachedAddresses)
            {
                (_recent, _older) = (_older, _recent);
                _recent.Clear();
            }
            V6Address bytes = default;
            address.CopyTo(bytes);
            _recent.Add(value, bytes);
        }
        return new SourceAddress(value);
    }

    /// <returns>Null for zero, and for an IPv6 address that has been evicted.</returns>
    public SocketAddress? Decode(SourceAddress source)
    {
        if (source.Value == 0)
        {
            return null;
        }
        if ((source.Value & V6Mark) == 0)
        {
            uint ip = BinaryPrimitives.ReverseEndianness((uint)(source.Value >> 16));
            return new IPEndPoint(new IPAddress(ip), (int)(source.Value & 0xffff)).Serialize();
        }
        if (!_recent.TryGetValue(source.Value, out V6Address bytes) && !_older.TryGetValue(source.Value, out bytes))
        {
            return null;
        }
        var address = new SocketAddress(AddressFamily.InterNetworkV6, V6Bytes);
        bytes[..].CopyTo(address.Buffer.Span);
        return address;
    }
}
