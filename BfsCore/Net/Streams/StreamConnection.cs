using System.Net;
using System.Net.Sockets;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsCore.Net.Streams;

/// <summary>What all streams of a process have in common.</summary>
/// <param name="ToleranceMicros">See <see cref="StreamPace"/>.</param>
/// <param name="Changed">Called from any thread: a message waits, or a stream has opened or closed.</param>
internal sealed record StreamSettings(RecordProtection Protection, long ToleranceMicros, Action Changed)
{
    /// <summary>Set if the blocks of requests are to be hashed as they arrive.</summary>
    public MessageFormat? HashedFormat { get; set; }
}

/// <summary>
/// One TCP connection to a peer. A thread reads, opens and hashes records, and another seals and writes them. The
/// methods are for the event loop's thread, and never wait for the peer.
/// </summary>
internal sealed class StreamConnection
{
    /// <summary>Keeps the mappings of NATs and firewalls alive, and shows when the peer is gone.</summary>
    public const int KeepAliveMillis = 5_000;

    /// <summary>How long a peer that has received everything may be silent, as in a garbage collection.</summary>
    public const long SilentEngineMicros = 1_000_000;

    /// <summary>How often a record is sent while messages arrive or wait for the engine.</summary>
    private const int AckMillis = 50;

    private const int StackBytes = 256 << 10;

    private readonly RecordSocket _socket;
    private readonly StreamSettings _settings;
    private readonly StreamPace _pace;
    private readonly StreamOutbox _outbox;
    private readonly StreamInbox _inbox = new();

    /// <summary>Guards pace, outbox, inbox and the fields below. The writer waits on it.</summary>
    private readonly object _gate = new();
    private long _heardMicros;
    private bool _isAckDue;
    private bool _writerSleeps;
    private volatile bool _isOpen;
    private volatile bool _isClosed;

    /// <param name="address">Where to connect; null for a socket that was accepted.</param>
    public StreamConnection(RecordSocket socket, IPEndPoint? address, StreamSettings settings)
    {
        (_socket, _settings, _pace) = (socket, settings, new StreamPace(settings.ToleranceMicros));
        _outbox = new StreamOutbox(_pace, isClient: socket.Keys.Self >= Limits.FirstClientId);
        // The first record completes the handshake.
        _isOpen = _isAckDue = address is null;
        Start("BFS stream in", () => Run(address));
    }

    /// <summary>Whether the peer has proved who it is, and the stream has not failed since.</summary>
    public bool IsOpen => _isOpen && !_isClosed;

    public bool IsClosed => _isClosed;

    public bool WasOpen => _isOpen;

    public bool IsProven => _pace.IsProven;

    /// <summary>Whether the peer has yet to handle a message.</summary>
    public bool HasUnhandled => _outbox.Bytes > 0;

    /// <summary>Whether it has yet to handle a message of the engine, as opposed to one of chunks.</summary>
    public bool HasRequests => _outbox.EngineBytes > 0;

    public long ArrivedBytes => _pace.ArrivedBytes;

    /// <summary>Queues a message until <see cref="Flush"/>.</summary>
    public void Send(PooledMessage message, long roundTripMicros)
    {
        lock (_gate)
        {
            _pace.RoundTripMicros = roundTripMicros;
            _outbox.Add(message, WaitSet.ClockMicros);
        }
    }

    public void Flush()
    {
        lock (_gate)
        {
            if (_isAckDue || _outbox.CanTake)
            {
                Monitor.Pulse(_gate);
            }
        }
    }

    /// <summary>The next message; <see cref="OnHandled"/> must follow.</summary>
    public bool TryReceive(out StreamedMessage message)
    {
        lock (_gate)
        {
            return _inbox.TryTake(out message);
        }
    }

    /// <summary>Releases a message, and acknowledges it at the next <see cref="Flush"/>.</summary>
    public void OnHandled(PooledMessage message)
    {
        lock (_gate)
        {
            _inbox.OnHandled(message.Length);
            _isAckDue = true;
        }
        message.Release();
    }

    /// <inheritdoc cref="StreamOutbox.OnNewKey"/>
    public void OnNewKey()
    {
        lock (_gate)
        {
            _outbox.OnNewKey(WaitSet.ClockMicros);
        }
    }

    public bool IsTooSlow(long nowMicros)
    {
        lock (_gate)
        {
            return _outbox.IsTooSlow(_heardMicros, nowMicros);
        }
    }

    public LinkState StateAt(long nowMicros)
    {
        lock (_gate)
        {
            return new LinkState(Math.Max(0, _outbox.EngineBytes - _pace.WindowBytes), HasRequests,
                _outbox.IsQueueing(nowMicros), _inbox.IsReceiving(nowMicros), _inbox.TransferMicros(nowMicros));
        }
    }

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int slot, long nowMicros)
    {
        lock (_gate)
        {
            return _outbox.MicrosSinceDelivery(slot, nowMicros);
        }
    }

    /// <summary>Ends the stream. What the engine has not taken is dropped: the peer sends it again.</summary>
    /// <returns>The messages that the peer has not handled. The caller releases them.</returns>
    public PooledMessage[] Close()
    {
        Abort();
        lock (_gate)
        {
            while (_inbox.TryTake(out StreamedMessage waiting))
            {
                waiting.Message.Release();
            }
            return _outbox.TakeAll();
        }
    }

    private static Thread Start(string name, ThreadStart run)
    {
        var thread = new Thread(run, StackBytes) { IsBackground = true, Name = name };
        thread.Start();
        return thread;
    }

    private void Abort()
    {
        lock (_gate)
        {
            _isClosed = true;
            Monitor.Pulse(_gate);
        }
        _socket.Abort();
    }

    private void Run(IPEndPoint? address)
    {
        Thread? writer = null;
        UntilFailure(() =>
        {
            _socket.Configure();
            if (address is not null)
            {
                _socket.Connect(address);
            }
            writer = Start("BFS stream out", () => UntilFailure(Write));
            Read();
        });
        writer?.Join();
        _socket.Dispose();
        _settings.Changed();
    }

    /// <summary>Whatever ends a stream, datagrams take over. A process may also be out of threads.</summary>
    private void UntilFailure(Action run)
    {
        try
        {
            run();
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException or IOException
            or OutOfMemoryException)
        {
            Abort();
        }
    }

    private void Read()
    {
        while (!_isClosed)
        {
            RecordHeader header = _socket.ReadHeader();
            OnHeader(header);
            if (!_isOpen)
            {
                _isOpen = true;
                _settings.Changed();
            }
            if (header.MessageBytes == 0)
            {
                continue;
            }
            var message = new PooledMessage(header.MessageBytes);
            _socket.ReadMessage(header, message.Buffer);
            if (_settings.HashedFormat is { } format)
            {
                message.HashBlocks(format);
            }
            lock (_gate)
            {
                _inbox.Add(new StreamedMessage(message, _socket.OpenedWith), WaitSet.ClockMicros);
            }
            _settings.Changed();
        }
    }

    private void OnHeader(in RecordHeader header)
    {
        lock (_gate)
        {
            _heardMicros = WaitSet.ClockMicros;
            RecordSocket.Require(_outbox.TryAcknowledge(header.Ack, _heardMicros), "a false acknowledgment");
            RecordSocket.Require(header.MessageBytes == 0 || _inbox.TryReserve(header.MessageBytes, _heardMicros),
                "the peer exceeds its credit");
            if (_outbox.CanTake || (_writerSleeps && _inbox.IsBusy))
            {
                Monitor.Pulse(_gate);
            }
        }
    }

    private void Write()
    {
        while (true)
        {
            PooledMessage? message;
            StreamSecret secret;
            StreamAck ack;
            lock (_gate)
            {
                if (!AwaitWork())
                {
                    return;
                }
                long now = WaitSet.ClockMicros;
                message = _outbox.CanTake ? _outbox.Take(now) : null;
                (secret, ack, _isAckDue) = (_socket.Keys.Sealing!, _inbox.TakeAck(now), false);
            }
            _socket.Write(secret, _settings.Protection, ack, message is null ? default : message.Bytes);
            message?.Release();
        }
    }

    /// <returns>False once the stream is closed.</returns>
    private bool AwaitWork()
    {
        long start = Environment.TickCount64;
        while (!_isClosed && !_isAckDue && !_outbox.CanTake)
        {
            long waited = Environment.TickCount64 - start;
            if (waited >= (_inbox.IsBusy || _inbox.HasUnacknowledged ? AckMillis : KeepAliveMillis))
            {
                break;
            }
            // While messages keep coming it looks by itself, which saves the reader a wake-up for each.
            _writerSleeps = waited >= AckMillis;
            Monitor.Wait(_gate, (int)((_writerSleeps ? KeepAliveMillis : AckMillis) - waited));
        }
        _writerSleeps = false;
        return !_isClosed;
    }
}
