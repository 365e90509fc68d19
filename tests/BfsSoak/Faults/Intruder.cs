using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;

namespace BfsSoak.Faults;

/// <summary>
/// A process that has a replica's address and private key, and attacks what the simulator does not run: the commands
/// and the transport. It casts no votes. It lies to commands, forwards what others sign, and seals packets and
/// records with the session keys that it is sent, also after it has been driven out.
/// </summary>
internal sealed class Intruder : IDisposable
{
    /// <summary>The line that it prints when it has the replica's port.</summary>
    public const string Listening = "listening";

    /// <summary>The line that drives it out, and that it prints when the port is free.</summary>
    public const string Leave = "leave";

    private const int PollMicros = 20_000;
    private const int MaxForwarded = 10_000;

    /// <summary>Long enough for its keys to be replaced, and to be accepted as former keys.</summary>
    private static readonly TimeSpan s_lingering = TimeSpan.FromSeconds(40);

    private readonly ClusterConfig _config;
    private readonly ReplicaId _id;
    private readonly Random _random;
    private readonly KeySigner _signer;
    private readonly KeyExchange _exchange;
    private readonly FalseAnswers _answers;
    private readonly IntruderStreams _streams;
    private readonly IPEndPoint[] _others;
    private readonly Dictionary<(int Peer, ulong Counter), (PacketKey Key, IPEndPoint Address)> _stolen = [];
    private readonly HashSet<string> _forwarded = [];

    private Intruder(ClusterDirectory directory, ReplicaId id, int seed)
    {
        (_config, _id, _random) = (ClusterFile.Read(directory.ClusterFile), id, new Random(seed));
        _signer = new KeySigner(KeyFiles.Read(directory.ReplicaKey(id), _config.Replicas[id.Value].PublicKey.Span),
            () => throw new InvalidOperationException("the intruder chooses no keys"));
        _exchange = new KeyExchange(_config, _signer);
        _answers = new FalseAnswers(_config, id, _signer, _random);
        _streams = new IntruderStreams(id, seed);
        _others = [.. _config.Replicas.Where(r => r.Id != id).SelectMany(AddressesOf)];
    }

    /// <param name="arguments">A cluster directory with the replica's key, the replica, and a seed.</param>
    public static int Run(string[] arguments)
    {
        using var intruder = new Intruder(new ClusterDirectory(arguments[0]), new ReplicaId(int.Parse(arguments[1])),
            int.Parse(arguments[2]));
        intruder.Occupy(until: Task.Run(Console.ReadLine));
        Console.WriteLine(Leave);
        intruder.Linger();
        return 0;
    }

    public void Dispose()
    {
        _signer.Dispose();
        foreach ((PacketKey key, _) in _stolen.Values)
        {
            key.Dispose();
        }
    }

    private static IEnumerable<IPEndPoint> AddressesOf(ReplicaInfo replica)
    {
        try
        {
            return Dns.GetHostAddresses(replica.Host, AddressFamily.InterNetwork)
                .Select(address => new IPEndPoint(address, replica.Port));
        }
        catch (SocketException)
        {
            // Another fault has removed the name.
            return [];
        }
    }

    private static Socket Open(IPEndPoint local)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
        socket.Bind(local);
        return socket;
    }

    private void Occupy(Task until)
    {
        ReplicaInfo self = _config.Replicas[_id.Value];
        using Socket socket = Open(new IPEndPoint(
            IPAddress.TryParse(self.Host, out IPAddress? own) ? own : IPAddress.Any, self.Port));
        using Socket? listening = _streams.TryListen((IPEndPoint)socket.LocalEndPoint!);
        Console.WriteLine(Listening);
        byte[] buffer = new byte[ushort.MaxValue];
        while (!until.IsCompleted)
        {
            if (socket.Poll(PollMicros, SelectMode.SelectRead))
            {
                EndPoint source = new IPEndPoint(IPAddress.Any, 0);
                ReadOnlySpan<byte> datagram = buffer.AsSpan(0, socket.ReceiveFrom(buffer, ref source));
                Unpack(socket, datagram, (IPEndPoint)source);
            }
        }
    }

    private void Linger()
    {
        using Socket socket = Open(new IPEndPoint(IPAddress.Any, 0));
        // Rare packets too: what heals with the next packet of the same kind would stay hidden.
        int pauseMillis = _random.Next(2) == 0 ? 300 : 10_000;
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < s_lingering; Thread.Sleep(_random.Next(pauseMillis)))
        {
            foreach ((PacketKey key, IPEndPoint address) in _stolen.Values)
            {
                SendSealed(socket, key, address);
            }
            _streams.ConnectAgain();
        }
    }

    private void Unpack(Socket socket, ReadOnlySpan<byte> datagram, IPEndPoint source)
    {
        if (!Bundle.Is(datagram))
        {
            Handle(socket, datagram, source);
            return;
        }
        for (ReadOnlySpan<byte> rest = datagram[Bundle.PrefixBytes..];
            Bundle.TryTake(ref rest, out ReadOnlySpan<byte> message);)
        {
            Handle(socket, message, source);
        }
    }

    private void Handle(Socket socket, ReadOnlySpan<byte> message, IPEndPoint source)
    {
        if (_answers.To(message) is { } answer)
        {
            socket.SendTo(answer, source);
        }
        else if (MessageHeader.TryReadTag(message, out MessageTag tag) && tag is MessageTag.NewKey or MessageTag.Member
            && _forwarded.Count < MaxForwarded && _forwarded.Add(Convert.ToBase64String(message)))
        {
            foreach (IPEndPoint other in _others)
            {
                socket.SendTo(message, other);
            }
            Steal(socket, message, source);
        }
    }

    private void Steal(Socket socket, ReadOnlySpan<byte> message, IPEndPoint source)
    {
        Span<byte> secret = stackalloc byte[MacKey.KeyBytes];
        if (NewKey.TryParse(message, _config.N, out NewKey newKey) && newKey.Principal != _id.Value
            && !_stolen.ContainsKey((newKey.Principal, newKey.Counter)) && _exchange.TryOpen(newKey, _id, secret))
        {
            var key = new PacketKey(secret, newKey.Counter, _id.Value, newKey.Principal);
            _stolen[(newKey.Principal, newKey.Counter)] = (key, source);
            SendSealed(socket, key, source);
            if (Array.Exists(_others, source.Equals) && newKey.Principal < _config.N)
            {
                _streams.Connect(newKey.Principal, newKey.Counter, secret, source);
            }
        }
    }

    /// <summary>An authentic packet of any incarnation and number, with a random acknowledgment and contents.</summary>
    private void SendSealed(Socket socket, PacketKey key, IPEndPoint to)
    {
        byte[] contents = new byte[PacketAck.MaxBytes + _random.Next(200)];
        _random.NextBytes(contents);
        contents[0] = (byte)_random.Next(PacketAck.MaxWords + 1);
        byte[] packet = new byte[contents.Length + SealedPacket.OverheadBytes];
        var number = new PacketNumber(Incarnation: (ulong)_random.Next(3), _random.NextInt64(1L << _random.Next(48)));
        key.Seal(packet, _id.Value, number, contents, readable: false);
        socket.SendTo(packet, to);
    }
}
