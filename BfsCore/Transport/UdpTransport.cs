using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Numerics;

namespace BfsCore.Hosting.Net;

/// <summary>The receiver of whole messages.</summary>
public interface IMessageHandler
{
    void Receive(ReadOnlySpan<byte> message, SourceAddress source);
}

/// <summary>The transport cannot start: the message says what is wrong and what to do.</summary>
public sealed class TransportException : Exception
{
    public TransportException() { }
    public TransportException(string message) : base(message) { }
    public TransportException(string message, Exception inner) : base(message, inner) { }
}

/// <summary>
/// Messages over UDP (§6.1) for a replica or a client. Best effort: never blocks on a peer.
///
/// On one machine they go in plain datagrams (<see cref="PlainSender"/>). Between machines each pair of parties has a
/// <see cref="Channel"/>; for its timers the transport joins the event loop, after the engine that uses it.
/// </summary>
public sealed class UdpTransport : INetwork, ILinkMonitor, ILoopClient, IDisposable
{
    /// <summary>Most batches of datagrams handled in one wake-up, so that timers are never starved.</summary>
    private const int MaxBatchesPerWake = 4;

    /// <summary>The same for replicas' messages that must be handled before a client's large request.</summary>
    private const int MaxBatchesBefore = 64;

    /// <summary>What a packet takes of a socket's buffer, by the kernel's count, with the worst drivers.</summary>
    private const int BufferBytesOfPacket = 4_608;

    /// <summary>In smaller plain datagrams, the fragments of bulk requests would overflow a socket's buffer.</summary>
    private const int MinBulkDatagramBytes = 32 * 1024;

    private readonly UdpSocket _socket;
    private readonly UdpSocket? _fromReplicas;
    private readonly SocketAddress?[] _replicas;
    private readonly BundleBuffer?[] _toReplica;
    private readonly BundleBuffer?[] _toClient;
    private readonly PlainSender _plain;
    private readonly ClusterConfig _config;
    private readonly AddressBook _addresses = new();
    private readonly Reassembler _reassembler = new();
    private readonly Reassembler _replicaReassembler = new();
    private readonly MulticastPath? _multicast;
    private readonly Channels? _channels;
    private readonly ReplicaEndPoints _endPoints;
    private readonly SourceAddress[] _replicaSources;
    private readonly int _self;
    private readonly bool _plainCarriesBulk;
    private LinkFaults? _faults;

    /// <summary>The offset of the loop's clock from the one that channels read.</summary>
    private long _loopClockMicros;

    private UdpTransport(ClusterConfig config, ReplicaEndPoints endPoints, IPEndPoint local, int self,
        bool betweenMachines)
    {
        _endPoints = endPoints;
        (_config, _self) = (config, self);
        try
        {
            _socket = new UdpSocket(local);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AddressAlreadyInUse)
        {
            throw new TransportException(
                $"UDP port {local.Port} on {local.Address} is in use: another replica runs there, or choose other "
                    + $"ports in the cluster file", e);
        }
        catch (SocketException e)
        {
            throw new TransportException($"cannot listen on {local}: {e.Message}", e);
        }
        _replicas = new SocketAddress?[config.N];
        _toReplica = new BundleBuffer?[config.N];
        _toClient = new BundleBuffer?[config.Clients.Count];
        _replicaSources = new SourceAddress[config.N];
        for (int i = 0; i < config.N; i++)
        {
            UpdateAddress(i);
        }
        if (self >= 0 && config.N > 1 && !OperatingSystem.IsWindows())
        {
            _fromReplicas = ReplicaLane.TryOpen(_socket, OtherEndPoints);
        }
        bool multicastsInPlain = config.Encryption == Encryption.Never && config.MulticastGroup is not null;
        if (config.Mode != ClusterMode.NoRep && (config.Encryption == Encryption.Always
            || ((betweenMachines || !endPoints.OnOneMachine || endPoints.HasSeveralNames) && !multicastsInPlain)))
        {
            _socket.OtherFamily = endPoints.TryOpenOtherFamily();
            _channels = new Channels(config, _socket, _socket.ReceiveBufferBytes / BufferBytesOfPacket)
            {
                NotHeard = endPoints.TryNext,
                HeardAt = endPoints.Follow,
            };
        }
        else if (self >= 0 && config.MulticastGroup is { } group && local.AddressFamily == AddressFamily.InterNetwork)
        {
            _multicast = MulticastPath.TryJoin(group, local, _socket.Socket, self, config.N);
        }
        _plain = new PlainSender(_socket, _replicas, _multicast, config.DatagramBytes, isClient: self < 0);
        _plainCarriesBulk = _channels is null && endPoints.OnOneMachine && config.DatagramBytes >= MinBulkDatagramBytes
            && UdpSocket.AnyUserGetsBuffer(BulkLimits.MaxInFlight * BulkLimits.MaxMessageBytes);
    }

    private SourceAddress Source(SocketAddress address) => _addresses.Encode(address.Buffer.Span[..address.Size]);

    /// <summary>The transport of a replica, bound to its address in the cluster file.</summary>
    /// <exception cref="TransportException">No host name resolves, or the port is in use.</exception>
    public static UdpTransport ForReplica(ClusterConfig config, ReplicaId self) =>
        ForReplica(config, self, betweenMachines: false);

    /// <param name="betweenMachines">Even if all are on loopback: for tests.</param>
    internal static UdpTransport ForReplica(ClusterConfig config, ReplicaId self, bool betweenMachines)
    {
        var endPoints = new ReplicaEndPoints(config, self);
        return new UdpTransport(config, endPoints, endPoints.Local, self.Value, betweenMachines);
    }

    /// <summary>The transport of a client, bound to any free port.</summary>
    /// <exception cref="TransportException">No host name resolves.</exception>
    public static UdpTransport ForClient(ClusterConfig config)
    {
        var endPoints = new ReplicaEndPoints(config);
        return new UdpTransport(config, endPoints, endPoints.Local, self: -1, betweenMachines: false);
    }

    /// <summary>The descriptor to wait on.</summary>
    public int Descriptor => _socket.Descriptor;

    /// <summary>
    /// The descriptor of what other replicas send, to wait on before the others; -1 when it is not apart.
    /// </summary>
    public int ReplicaDescriptor => _fromReplicas?.Descriptor ?? -1;

    /// <summary>The descriptor of the multicast group, to wait on as well; -1 when there is none.</summary>
    public int MulticastDescriptor => _multicast?.Receiving.Descriptor ?? -1;

    /// <summary>The descriptor for the other IP version, where the replica's name has both; else -1.</summary>
    internal int OtherFamilyDescriptor => _socket.OtherFamily?.Descriptor ?? -1;

    /// <summary>Null where datagrams go without channels, as on one machine.</summary>
    internal Channels? Channels => _channels;

    /// <summary>How many replicas get multicast datagrams, as far as probes tell.</summary>
    public int ReachedByMulticast
    {
        get
        {
            int count = 0;
            for (int i = 0; i < _replicas.Length; i++)
            {
                count += _multicast?.Reaches(i, Environment.TickCount64) == true ? 1 : 0;
            }
            return count;
        }
    }

    public IPEndPoint LocalEndPoint => _socket.LocalEndPoint;

    /// <summary>Where messages of another replica come from; zero for this one, and while unknown.</summary>
    public SourceAddress AddressOf(ReplicaId replica) =>
        replica.Value == _self ? default : _replicaSources[replica.Value];

    /// <summary>The IP address of the datagram that is being handled, as text.</summary>
    internal string? HostOf(SourceAddress source) => _addresses.Decode(source) is { } address
        ? ((IPEndPoint)new IPEndPoint(IPAddress.Any, 0).Create(address)).Address.ToString() : null;

    /// <summary>Datagrams lost because the kernel did not take them.</summary>
    public long DatagramsDropped => _socket.Dropped;

    public long DatagramsSent => _socket.Sent;

    /// <summary>
    /// Handles the datagrams that are there, up to a bound, those of replicas first (pitfall 2); returns whether there
    /// were any.
    /// </summary>
    public bool Receive(IMessageHandler handler) => ReceiveFromReplicas(handler) | ReceiveFromAnybody(handler);

    /// <summary>
    /// As <see cref="Receive(IMessageHandler)"/>, for <see cref="ReplicaDescriptor"/> and
    /// <see cref="MulticastDescriptor"/>.
    /// </summary>
    public bool ReceiveFromReplicas(IMessageHandler handler) => ReceiveFromReplicas(handler, MaxBatchesPerWake);

    private bool ReceiveFromReplicas(IMessageHandler handler, int maxBatches) =>
        (_fromReplicas is not null && Receive(_fromReplicas, handler, maxBatches))
        | (_multicast is not null && Receive(_multicast.Receiving, handler, maxBatches));

    /// <summary>As <see cref="Receive(IMessageHandler)"/>, for <see cref="Descriptor"/>.</summary>
    public bool ReceiveFromAnybody(IMessageHandler handler) => Receive(_socket, handler, MaxBatchesPerWake)
        | (_socket.OtherFamily is { } other && Receive(other, handler, MaxBatchesPerWake));

    private bool Receive(UdpSocket socket, IMessageHandler handler, int maxBatches)
    {
        bool received = false;
        for (int batch = 0; batch < maxBatches; batch++)
        {
            int count = socket.Receive();
            if (socket == _socket && HasLarge(count))
            {
                // A large request replaces the slot's previous one. The pre-prepare that names the previous one may
                // still wait in the other socket.
                _ = ReceiveFromReplicas(handler, MaxBatchesBefore);
            }
            for (int i = 0; i < count; i++)
            {
                ReadOnlySpan<byte> datagram = socket.Datagram(i);
                SourceAddress source = _addresses.Encode(socket.Source(i));
                if (_faults is not null && _faults.DropsFrom(source))
                {
                    continue;
                }
                if (_channels is not null && SealedPacket.Is(datagram))
                {
                    _channels.Receive(datagram, source, _addresses, handler);
                }
                else if (_multicast is not null && IsProbe(datagram))
                {
                    OnProbe(datagram, source, byMulticast: socket == _multicast.Receiving);
                }
                else if (_multicast is null || source != _replicaSources[_self])
                {
                    // This replica's own multicasts are looped back.
                    Unpack(datagram, source, handler,
                        socket == _socket || socket == _socket.OtherFamily ? _reassembler : _replicaReassembler);
                }
            }
            received |= count > 0;
            if (!socket.MayHaveMore)
            {
                break;
            }
        }
        return received;
    }

    private bool HasLarge(int count)
    {
        for (int i = 0; i < count; i++)
        {
            if (_socket.Datagram(i).Length > _config.InlineThresholdBytes)
            {
                return true;
            }
        }
        return false;
    }

    private static bool IsProbe(ReadOnlySpan<byte> datagram) =>
        datagram.Length >= 2 && BinaryPrimitives.ReadUInt16LittleEndian(datagram) == MulticastPath.Tag;

    private void OnProbe(ReadOnlySpan<byte> datagram, SourceAddress source, bool byMulticast)
    {
        int from = Array.IndexOf(_replicaSources, source);
        ReadOnlySpan<byte> answer = _multicast!.Handle(datagram, from, byMulticast, Environment.TickCount64);
        if (answer.Length > 0 && _replicas[from] is { } address)
        {
            _socket.Queue(address, default, answer);
        }
    }

    private void Unpack(ReadOnlySpan<byte> datagram, SourceAddress source, IMessageHandler handler,
        Reassembler reassembler)
    {
        if (Bundle.Is(datagram))
        {
            ReadOnlySpan<byte> rest = datagram[Bundle.PrefixBytes..];
            while (Bundle.TryTake(ref rest, out ReadOnlySpan<byte> message))
            {
                _channels?.OnPlain(message, source);
                handler.Receive(message, source);
            }
            return;
        }
        ReadOnlySpan<byte> whole = Fragment.Is(datagram) ? reassembler.Add(datagram, source) : datagram;
        if (whole.Length > 0)
        {
            _channels?.OnPlain(whole, source);
            handler.Receive(whole, source);
        }
    }

    /// <summary>Sends what has been queued.</summary>
    public void Flush()
    {
        for (ulong changed = _endPoints.Poll(); changed != 0; changed &= changed - 1)
        {
            OnNewAddress(BitOperations.TrailingZeroCount(changed));
        }
        _plain.Flush();
        _channels?.Flush();
        if (_multicast is not null)
        {
            ReadOnlySpan<byte> probe = _multicast.NextProbe(Environment.TickCount64);
            if (probe.Length > 0)
            {
                _socket.Queue(_multicast.Group, default, probe);
            }
        }
        _socket.Flush();
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message)
    {
        if (_toReplica[to.Value] is { } bundle && _channels?.Send(to.Value, message) != true)
        {
            _plain.Post(bundle, message);
        }
    }

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        if (_channels is null)
        {
            _plain.PostToReplicas(message);
            return;
        }
        _channels.Announce(message);
        for (int i = 0; i < _toReplica.Length; i++)
        {
            SendToReplica(new ReplicaId(i), message);
        }
    }

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message)
    {
        int client = _config.ClientIndex(to);
        if (client >= 0 && _toClient[client] is { } bundle && _channels?.Send(to.Value, message) != true)
        {
            _plain.Post(bundle, message);
        }
    }

    public void Answer(SourceAddress to, ReadOnlySpan<byte> message)
    {
        if (_addresses.Decode(to) is { } address && _faults?.DropsTo(to) != true
            && _channels?.Answer(address, to, message) != true)
        {
            _plain.Send(address, message);
        }
    }

    public void BindClient(ClientId client, SourceAddress address)
    {
        int index = _config.ClientIndex(client);
        if (index >= 0 && _addresses.Decode(address) is { } decoded)
        {
            (_toClient[index] ??= new BundleBuffer()).To = decoded;
            _channels?.Bind(_self, client.Value, decoded, address);
        }
    }

    /// <summary>Statistics of the link to each replica; zeros without channels, as on one machine.</summary>
    public IReadOnlyList<LinkReport> Links =>
        [.. Enumerable.Range(0, _config.N).Select(i => LinkTo(new ReplicaId(i)))];

    bool INetwork.CarriesBulk => _plainCarriesBulk;

    public long RoundTripMicros(ReplicaId replica) => LinkTo(replica).RoundTripMicros;

    /// <summary>One of <see cref="Links"/>.</summary>
    public LinkReport LinkTo(ReplicaId replica) => _channels?.To(replica.Value)?.Report ?? default;

    bool ILinkMonitor.MonitorsLinks => _channels is not null;

    LinkState ILinkMonitor.StateOf(ReplicaId replica) =>
        _channels?.To(replica.Value)?.StateAt(WaitSet.ClockMicros) ?? default;

    long ILinkMonitor.MicrosSinceDelivery(ReplicaId replica, int slot) =>
        _channels?.To(replica.Value)?.MicrosSinceDelivery(slot, WaitSet.ClockMicros) ?? long.MaxValue;

    private IEnumerable<IPEndPoint> OtherEndPoints =>
        Enumerable.Range(0, _config.N).Where(i => i != _self).SelectMany(_endPoints.AllOf);

    /// <summary>A replica whose name does not resolve, or whose link is cut, gets no address and no buffer.</summary>
    private void UpdateAddress(int replica)
    {
        SocketAddress? address = _endPoints[replica]?.Serialize();
        _replicaSources[replica] = address is null ? default : Source(address);
        _replicas[replica] = address = replica == _self || _faults?.IsCutTo(replica) == true ? null : address;
        _toReplica[replica] = address is null ? null : new BundleBuffer { To = address };
        _channels?.Reach(replica, address, _replicaSources[replica]);
    }

    private void OnNewAddress(int replica)
    {
        UpdateAddress(replica);
        if (_fromReplicas is not null && !OperatingSystem.IsWindows())
        {
            // If this fails, the replica's datagrams arrive with everybody else's.
            _ = ReplicaLane.TryRoute(_fromReplicas, OtherEndPoints);
        }
    }

    public void Move(ReplicaId replica, string host, int port)
    {
        _channels?.Close(replica.Value);
        _endPoints.Move(replica.Value, host, port);
        OnNewAddress(replica.Value);
    }

    public void UseSecret(int self, int peer, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        if (_channels is not null)
        {
            if (peer < _config.N)
            {
                _channels.Bind(self, peer, _replicas[peer], _replicaSources[peer]);
            }
            _channels.UseSecret(peer, chosenHere, counter, secret);
        }
    }

    /// <summary>
    /// Registers the channels' timers with the loop. On one machine there are none, and the sender flushes.
    /// </summary>
    public void Join(EventLoop loop)
    {
        if (_channels is not null)
        {
            loop.AddClient(this);
        }
    }

    void ILoopClient.Tick(Instant now) => _loopClockMicros = now.MonotonicMicros - WaitSet.ClockMicros;

    long ILoopClient.NextDeadlineMicros =>
        _channels?.NextDeadlineMicros is { } next and < long.MaxValue ? next + _loopClockMicros : long.MaxValue;

    bool ILoopClient.ExpectsInput => false;

    /// <summary>
    /// Cuts links to other replicas, for tests: links that were cut and are not named now are restored. Not for a
    /// transport with a multicast group, whose datagrams go to all.
    /// </summary>
    /// <param name="from">One bit for each replica whose datagrams are dropped when they arrive.</param>
    /// <param name="to">One bit for each replica that nothing is sent to.</param>
    public void CutLinks(ulong from, ulong to)
    {
        BfsAssert.That(_multicast is null);
        _faults = from == 0 && to == 0 ? null : new LinkFaults(_replicaSources, from, to);
        for (int i = 0; i < _replicas.Length; i++)
        {
            UpdateAddress(i);
        }
    }

    public void Dispose()
    {
        _multicast?.Dispose();
        _channels?.Dispose();
        _fromReplicas?.Dispose();
        _socket.Dispose();
    }
}
