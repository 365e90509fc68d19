using System.Net;
using System.Net.Sockets;

namespace BfsTests.Hosting;

/// <summary>The network between the two ends of streams, on loopback: it records, damages or swallows bytes.</summary>
internal sealed class TcpProxy : IDisposable
{
    private readonly Socket _listening = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly List<Socket> _sockets = [];
    private readonly List<byte> _recorded = [];
    private readonly IPEndPoint _target;
    private int _connections;
    private volatile bool _swallows;
    private volatile int _damagedAt = -1;

    public TcpProxy(IPEndPoint address, IPEndPoint target)
    {
        _target = target;
        _listening.Bind(address);
        _listening.Listen();
        Start(Accept);
    }

    public int Connections => Volatile.Read(ref _connections);

    /// <summary>A black hole: connections open, and nothing passes.</summary>
    public bool Swallows { get => _swallows; set => _swallows = value; }

    /// <summary>What has gone to the target.</summary>
    public byte[] Recorded
    {
        get
        {
            lock (_recorded)
            {
                return [.. _recorded];
            }
        }
    }

    /// <summary>Changes the byte that goes to the target after so many more.</summary>
    public void Damage(int afterBytes) => _damagedAt = Recorded.Length + afterBytes;

    public void CutConnections()
    {
        lock (_sockets)
        {
            _sockets.ForEach(socket => socket.Dispose());
        }
    }

    public void Dispose()
    {
        _listening.Dispose();
        CutConnections();
    }

    private static void Start(Action run, params Socket[] closing) => new Thread(() =>
    {
        try
        {
            run();
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // One end has closed.
        }
        Array.ForEach(closing, socket => socket.Dispose());
    })
    { IsBackground = true }.Start();

    private void Accept()
    {
        while (true)
        {
            Socket near = _listening.Accept(), far = new(near.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            lock (_sockets)
            {
                _sockets.AddRange(near, far);
            }
            Interlocked.Increment(ref _connections);
            Start(() =>
            {
                far.Connect(_target);
                Start(() => Pass(far, near, toTarget: false), near, far);
                Pass(near, far, toTarget: true);
            }, near, far);
        }
    }

    private void Pass(Socket from, Socket to, bool toTarget)
    {
        to.NoDelay = true;
        byte[] buffer = new byte[64 << 10];
        for (int count; (count = from.Receive(buffer)) > 0;)
        {
            if (_swallows)
            {
                continue;
            }
            if (toTarget)
            {
                Record(buffer.AsSpan(0, count));
            }
            to.Send(buffer.AsSpan(0, count));
        }
    }

    private void Record(Span<byte> bytes)
    {
        lock (_recorded)
        {
            if (_damagedAt - _recorded.Count is >= 0 and var at && at < bytes.Length)
            {
                bytes[at] ^= 1;
            }
            _recorded.AddRange(bytes);
        }
    }
}
