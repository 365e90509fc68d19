using System.Buffers;
using System.Net;
using System.Net.Sockets;
using BfsCore.Platform;

namespace BfsCore.Net.Streams;

/// <summary>
/// Records over a blocking TCP socket, for one thread that reads and one that writes. A call that fails throws
/// <see cref="SocketException"/>, <see cref="ObjectDisposedException"/> or <see cref="IOException"/>.
/// </summary>
internal sealed class RecordSocket : IDisposable
{
    /// <summary>A peer sends a record at least every <see cref="StreamConnection.KeepAliveMillis"/>.</summary>
    private const int SilenceMillis = 20_000;

    /// <summary>How long a record waits for its key: the NEW-KEY is a datagram, and may be behind.</summary>
    private const long KeyWaitMicros = 2_000_000;

    private const int KeyPollMillis = 2;

    private readonly Socket _socket;
    private readonly byte[] _header = new byte[RecordHeader.SizeBytes];
    private RecordCipher? _sealing;
    private RecordCipher? _opening;
    private volatile bool _isAborted;

    /// <summary>For <see cref="Connect"/>.</summary>
    public RecordSocket(AddressFamily family, StreamKeys keys)
        : this(new Socket(family, SocketType.Stream, ProtocolType.Tcp), keys)
    {
    }

    private RecordSocket(Socket socket, StreamKeys keys) => (_socket, Keys) = (socket, keys);

    public StreamKeys Keys { get; }

    /// <summary>The key of the last record that was read.</summary>
    public StreamSecret OpenedWith => _opening!.Secret!;

    /// <summary>Takes over an accepted socket if its hello is authentic under this key; else null.</summary>
    public static RecordSocket? TryAccept(Socket socket, StreamKeys keys, StreamSecret secret, byte[] handshake)
    {
        var records = new RecordSocket(socket, keys);
        records.Salt(handshake);
        if (records._opening!.TryOpenHeader(secret, handshake.AsSpan(StreamHandshake.SaltBytes), out RecordHeader first)
            && first.MessageBytes == 0)
        {
            return records;
        }
        records.Dispose();
        return null;
    }

    /// <summary>Connects to a replica and sends the hello.</summary>
    public void Connect(IPEndPoint address)
    {
        _socket.Connect(address);
        byte[] handshake = new byte[StreamHandshake.SizeBytes];
        Fill(handshake.AsSpan(0, StreamHandshake.GreetingBytes));
        Require(StreamHandshake.IsGreeting(handshake, Keys.Peer), "another program answers");
        StreamHandshake.WriteSender(handshake, Keys.Self);
        Salt(handshake);
        _sealing!.SealHeader(Keys.Sealing!, default, handshake.AsSpan(StreamHandshake.SaltBytes));
        _socket.SendAll(handshake.AsSpan(StreamHandshake.GreetingBytes));
    }

    /// <summary>Before the first record.</summary>
    public void Configure()
    {
        (_socket.NoDelay, _socket.ReceiveTimeout) = (true, SilenceMillis);
        // What the kernel still holds when the stream closes goes in datagrams, and must not take the link twice.
        _socket.LingerState = new LingerOption(enable: true, seconds: 0);
    }

    public void Write(StreamSecret secret, RecordProtection protection, StreamAck ack, ReadOnlySpan<byte> message)
    {
        var header = new RecordHeader(message.Length, protection, ack);
        if (protection == RecordProtection.None || message.IsEmpty)
        {
            Span<byte> alone = stackalloc byte[RecordHeader.SizeBytes];
            _sealing!.SealHeader(secret, header, alone);
            _socket.SendAll(alone);
            _socket.SendAll(message);
            return;
        }
        byte[] buffer = ArrayPool<byte>.Shared.Rent(
            RecordHeader.SizeBytes + Math.Min(message.Length, RecordHeader.SegmentBytes) + RecordCipher.SealBytes);
        _sealing!.SealHeader(secret, header, buffer);
        for (int start = RecordHeader.SizeBytes; !message.IsEmpty; start = 0)
        {
            int bytes = Math.Min(message.Length, RecordHeader.SegmentBytes);
            _sealing.Seal(protection, message[..bytes], buffer.AsSpan(start, bytes + RecordCipher.SealBytes));
            _socket.SendAll(buffer.AsSpan(0, start + bytes + RecordCipher.SealBytes));
            message = message[bytes..];
        }
        ArrayPool<byte>.Shared.Return(buffer);
    }

    public RecordHeader ReadHeader()
    {
        Fill(_header);
        long endMicros = WaitSet.ClockMicros + KeyWaitMicros;
        StreamSecret? secret;
        while ((secret = Keys.Opening(RecordHeader.KeyOf(_header), WaitSet.ClockMicros)) is null)
        {
            Require(!_isAborted && WaitSet.ClockMicros < endMicros, "a record under an unknown key");
            Thread.Sleep(KeyPollMillis);
        }
        Require(_opening!.TryOpenHeader(secret, _header, out RecordHeader header), "a forged record");
        return header;
    }

    /// <param name="buffer">Longer than the message by a seal.</param>
    public void ReadMessage(in RecordHeader header, Span<byte> buffer)
    {
        if (header.Protection == RecordProtection.None)
        {
            Fill(buffer[..header.MessageBytes]);
            return;
        }
        for (int at = 0; at < header.MessageBytes; at += RecordHeader.SegmentBytes)
        {
            Span<byte> segment = buffer.Slice(at,
                Math.Min(header.MessageBytes - at, RecordHeader.SegmentBytes) + RecordCipher.SealBytes);
            Fill(segment);
            Require(_opening!.TryOpen(header.Protection, segment), "a forged segment");
        }
    }

    /// <summary>Closes the socket, which ends the calls in progress. From any thread.</summary>
    public void Abort()
    {
        _isAborted = true;
        _socket.Dispose();
    }

    /// <summary>Once no call is in progress.</summary>
    public void Dispose()
    {
        Abort();
        _sealing?.Dispose();
        _opening?.Dispose();
    }

    public static void Require(bool condition, string otherwise)
    {
        if (!condition)
        {
            throw new IOException(otherwise);
        }
    }

    private void Salt(byte[] handshake)
    {
        byte[] salt = handshake[..StreamHandshake.SaltBytes];
        _sealing = new RecordCipher(salt, Keys.Self, Keys.Peer);
        _opening = new RecordCipher(salt, Keys.Peer, Keys.Self);
    }

    private void Fill(Span<byte> bytes) => Require(_socket.TryFill(bytes), "the peer has closed the stream");
}
