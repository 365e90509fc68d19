using System.Net;
using System.Net.Sockets;
using BfsCore.Platform;

namespace BfsCore.Net.Streams;

/// <summary>
/// Accepts a replica's streams, on a thread of its own. Until its hello is authentic, a connection is a stranger's: it
/// has 84 bytes of buffer, no thread, a deadline, and one of a fixed number of places (pitfall 2).
/// </summary>
internal sealed class StreamListener : IDisposable
{
    public const int MaxStrangers = 64;
    public const long HandshakeMicros = 3_000_000;

    /// <summary>How often a hello that waits for its key is looked at.</summary>
    private const int KeyPollMicros = 10_000;

    private const int IdleMicros = 1_000_000;
    private const int PauseMillis = 100;

    private readonly IPEndPoint[] _addresses;
    private readonly Socket?[] _listening;
    private readonly int _self;
    private readonly Func<int, StreamKeys?> _keysOf;
    private readonly Action<RecordSocket> _accepted;
    private readonly List<Stranger> _strangers = [];
    private readonly byte[] _discarded = new byte[StreamProbe.PayloadBytes];
    private readonly Lock _lock = new();
    private volatile bool _isDisposed;

    private sealed class Stranger(Socket socket, IPAddress host, long deadlineMicros)
    {
        public readonly Socket Socket = socket;
        public readonly IPAddress Host = host;
        public readonly long DeadlineMicros = deadlineMicros;
        public readonly byte[] Handshake = new byte[StreamHandshake.SizeBytes];
        public int Filled = StreamHandshake.GreetingBytes;

        /// <summary>Of a probe's payload.</summary>
        public int Discarded;

        public bool IsProbe => Filled == Handshake.Length && StreamHandshake.Sender(Handshake) == StreamProbe.Sender;

        /// <summary>It has sent a hello, which waits for its key.</summary>
        public bool IsComplete => Filled == Handshake.Length && !IsProbe;
    }

    /// <summary>An address that cannot be bound is tried again every second.</summary>
    /// <param name="keysOf">The keys of a principal, or null. Called on the listener's thread.</param>
    /// <param name="accepted">Takes over an authentic connection. Called on the listener's thread.</param>
    public StreamListener(IPEndPoint[] addresses, int self, Func<int, StreamKeys?> keysOf,
        Action<RecordSocket> accepted)
    {
        (_addresses, _self, _keysOf, _accepted) = (addresses, self, keysOf, accepted);
        _listening = new Socket?[addresses.Length];
        Listen();
        new Thread(Run) { IsBackground = true, Name = "BFS streams" }.Start();
    }

    /// <summary>Why the last attempt to listen failed; null if it did not.</summary>
    public string? Problem { get; private set; }

    /// <summary>The ports are free when this returns.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
            Array.ForEach(_listening, socket => socket?.Dispose());
        }
    }

    private void Run()
    {
        while (!_isDisposed)
        {
            try
            {
                Listen();
                Serve();
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException)
            {
                // Disposed, or out of descriptors.
                Thread.Sleep(PauseMillis);
            }
        }
        _strangers.ForEach(stranger => stranger.Socket.Dispose());
    }

    private void Listen()
    {
        lock (_lock)
        {
            for (int i = 0; i < _listening.Length && !_isDisposed; i++)
            {
                _listening[i] ??= TryListen(_addresses[i]);
            }
        }
    }

    private Socket? TryListen(IPEndPoint address)
    {
        Socket? socket = null;
        try
        {
            socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (address.Address.Equals(IPAddress.IPv6Any))
            {
                socket.DualMode = true;
            }
            socket.Bind(address);
            socket.Listen(MaxStrangers);
            Problem = null;
            return socket;
        }
        catch (SocketException e)
        {
            Problem = $"cannot listen on TCP port {address.Port} of {address.Address}: {e.Message}";
            socket?.Dispose();
            return null;
        }
    }

    private void Serve()
    {
        List<Socket> ready =
            [.. _strangers.Where(s => !s.IsComplete).Select(s => s.Socket), .. _listening.OfType<Socket>()];
        if (ready.Count == 0)
        {
            Thread.Sleep(IdleMicros / 1000);
        }
        else
        {
            Socket.Select(ready, null, null, _strangers.Exists(s => s.IsComplete) ? KeyPollMicros : IdleMicros);
        }
        long now = WaitSet.ClockMicros;
        _strangers.RemoveAll(stranger => !Remains(stranger, ready.Contains(stranger.Socket), now));
        foreach (Socket? listening in _listening)
        {
            if (listening is not null && ready.Contains(listening))
            {
                Greet(listening.Accept(), now);
            }
        }
    }

    private void Greet(Socket socket, long nowMicros)
    {
        try
        {
            var stranger = new Stranger(socket, ((IPEndPoint)socket.RemoteEndPoint!).Address,
                nowMicros + HandshakeMicros);
            StreamHandshake.WriteGreeting(stranger.Handshake, _self);
            // The socket's buffer is empty, so this does not wait.
            socket.Send(stranger.Handshake.AsSpan(0, StreamHandshake.GreetingBytes));
            _strangers.Add(stranger);
        }
        catch (SocketException)
        {
            socket.Dispose();
        }
        if (_strangers.Count > MaxStrangers)
        {
            // The oldest connection of the host with the most: a host that floods pushes out only its own.
            Stranger victim = _strangers.GroupBy(s => s.Host).MaxBy(group => group.Count())!.First();
            _strangers.Remove(victim);
            victim.Socket.Dispose();
        }
    }

    /// <returns>False if the connection was closed or handed on.</returns>
    private bool Remains(Stranger stranger, bool isReadable, long nowMicros)
    {
        if (nowMicros >= stranger.DeadlineMicros || (isReadable && !TryRead(stranger)))
        {
            stranger.Socket.Dispose();
            return false;
        }
        byte[] handshake = stranger.Handshake;
        // The NEW-KEY is a datagram, and may be behind the hello.
        if (!stranger.IsComplete || _keysOf(StreamHandshake.Sender(handshake)) is not { Sealing: not null } keys
            || keys.Opening(RecordHeader.KeyOf(handshake.AsSpan(StreamHandshake.SaltBytes)), nowMicros) is not { } key)
        {
            return true;
        }
        if (RecordSocket.TryAccept(stranger.Socket, keys, key, handshake) is { } records)
        {
            _accepted(records);
        }
        return false;
    }

    private bool TryRead(Stranger stranger)
    {
        if (stranger.IsProbe)
        {
            return TryAnswerProbe(stranger);
        }
        int count = stranger.Socket.Receive(stranger.Handshake.AsSpan(stranger.Filled), SocketFlags.None,
            out SocketError error);
        stranger.Filled += count;
        return error == SocketError.Success && count > 0;
    }

    /// <summary>Answers once. The probe keeps its place until it closes, or until its deadline.</summary>
    private bool TryAnswerProbe(Stranger probe)
    {
        Socket socket = probe.Socket;
        int count = socket.Receive(_discarded, SocketFlags.None, out SocketError error);
        probe.Discarded += count;
        if (error != SocketError.Success || count == 0 || probe.Discarded > StreamProbe.PayloadBytes)
        {
            return false;
        }
        if (probe.Discarded == StreamProbe.PayloadBytes)
        {
            // A peer that does not read neither blocks this thread, nor keeps the kernel's memory after the close.
            socket.Blocking = false;
            socket.LingerState = new LingerOption(enable: true, seconds: 0);
            socket.SendBufferSize = 2 * StreamProbe.PayloadBytes;
            socket.Send(StreamProbe.Payload.Span, SocketFlags.None, out error);
        }
        return error == SocketError.Success;
    }
}
