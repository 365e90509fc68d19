using System.Buffers.Binary;
using System.Net;
using BfsCore.Messages;

namespace BfsCore.Hosting.Net;

/// <summary>
/// The channels of one process, to replicas and clients, and with whom there is none: parties of a version that does
/// not know sealed packets are spoken to as before, once they have been heard to speak so.
/// </summary>
internal sealed class Channels : IDisposable
{
    private const long FirstAskMicros = 30_000;
    private const int MostDoublings = 5;

    private const int AsksBetweenLookups = 8;

    /// <summary>After so many questions without an answer a client that has gone is left alone.</summary>
    private const int AsksOfClients = 6;

    /// <summary>
    /// A replica that answers so many questions of monitors, and no sealed packet, is of an earlier version.
    /// </summary>
    private const int AnswersOfOld = 3;

    private readonly ClusterConfig _config;
    private readonly UdpSocket _socket;
    private readonly Peer?[] _peers;
    private readonly Stack<PacketBody> _spare = new();
    private readonly byte[] _contents = new byte[UdpSocket.MaxDatagramBytes];
    private readonly byte[] _query = new byte[MonitorProtocol.QueryBytes];
    private readonly int _ownRoom;
    private byte[] _newKey = [];

    public Channels(ClusterConfig config, UdpSocket socket, int ownRoom)
    {
        (_config, _socket, _ownRoom) = (config, socket, ownRoom);
        _peers = new Peer?[config.N + config.Clients.Count];
        MonitorProtocol.WriteQuery(_query, nonce: 0);
    }

    /// <summary>Called now and then for a replica that does not answer.</summary>
    public required Action<int> NotHeard { get; init; }

    private sealed class Peer(Channel channel)
    {
        public readonly Channel Channel = channel;

        /// <summary>It speaks as before.</summary>
        public bool IsOld;

        /// <summary>Where its last packet came from.</summary>
        public SourceAddress CameFrom;
        public int Answers;
        public int Asks;
        public long AskMicros;

        public bool MustAsk => !IsOld && (!Channel.Speaks || Channel.Silent || !Channel.KnowsOwnKey);
    }

    /// <summary>Where a replica or client is; it is asked for a sign of life soon.</summary>
    /// <param name="self">Who has these channels.</param>
    public void Bind(int self, int principal, SocketAddress? address, SourceAddress source)
    {
        ref Peer? peer = ref _peers[PlaceOf(principal)];
        if (peer is null || IsClient(principal))
        {
            peer ??= new Peer(new Channel(self, principal, _spare, readable: _config.Encryption == Encryption.Never));
            (peer.Channel.Address, peer.Channel.Source, peer.CameFrom) = (address, source, source);
        }
        (peer.Asks, peer.AskMicros) = (0, WaitSet.ClockMicros);
    }

    /// <summary>A replica has another address, or none.</summary>
    public void Reach(int replica, SocketAddress? address, SourceAddress source)
    {
        if (_peers[replica] is { } peer)
        {
            (peer.Channel.Address, peer.Channel.Source, peer.CameFrom) = (address, source, source);
            (peer.Asks, peer.AskMicros) = (0, WaitSet.ClockMicros);
        }
    }

    /// <summary>
    /// A replica was replaced: its keys and all that waits for it are dropped, so the old machine neither reads nor
    /// disturbs the channel to its successor.
    /// </summary>
    public void Close(int replica)
    {
        _peers[replica]?.Channel.Dispose();
        _peers[replica] = null;
    }

    /// <summary>After <see cref="Bind"/>; as <see cref="INetwork.UseSecret"/>.</summary>
    public void UseSecret(int principal, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret) =>
        _peers[PlaceOf(principal)]!.Channel.UseSecret(chosenHere, counter, secret, WaitSet.ClockMicros);

    /// <summary>A message for all replicas: if it is a NEW-KEY, it is repeated to those who may not have it.</summary>
    public void Announce(ReadOnlySpan<byte> message)
    {
        if (TagOf(message) == MessageTag.NewKey)
        {
            _newKey = message.ToArray();
        }
    }

    /// <summary>
    /// Sends a message through the channel; false if it has to go in a plain datagram. Messages that bring keys do so
    /// always, since there may be none yet; a channel that is open carries them too, as they may get lost.
    /// </summary>
    public bool Send(int principal, ReadOnlySpan<byte> message)
    {
        if (_peers[PlaceOf(principal)] is { IsOld: true })
        {
            return false;
        }
        bool brings = BringsKeys(TagOf(message));
        if (_peers[PlaceOf(principal)] is { } peer && (!brings || peer.Channel.Speaks))
        {
            peer.Channel.Send(message, WaitSet.ClockMicros);
        }
        return !brings;
    }

    private static MessageTag TagOf(ReadOnlySpan<byte> message) =>
        (MessageTag)BinaryPrimitives.ReadUInt16LittleEndian(message);

    /// <summary>What is signed and has to arrive before there are keys.</summary>
    private static bool BringsKeys(MessageTag tag) => tag is MessageTag.NewKey or MessageTag.KeyRequest
        or MessageTag.Member or MessageTag.MemberQuery;

    public Channel? To(int replica) => _peers[replica]?.Channel;

    /// <summary>A message came in a plain datagram.</summary>
    public void OnPlain(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (_config.Encryption == Encryption.Always || !MessageHeader.TryReadTag(message, out MessageTag tag)
            || BringsKeys(tag)
            || Array.Find(_peers, p => p?.Channel.Source == source) is not { Channel.Speaks: false } peer)
        {
            return;
        }
        peer.IsOld |= !MonitorProtocol.IsMonitor(message) || ++peer.Answers == AnswersOfOld;
    }

    /// <summary>Opens a sealed packet and hands on the messages that it completes.</summary>
    public void Receive(ReadOnlySpan<byte> packet, SourceAddress source, AddressBook addresses, IMessageHandler handler)
    {
        int place = PlaceOf(SealedPacket.Sender(packet));
        if (place < 0 || _peers[place] is not { } peer)
        {
            return;
        }
        Opened opened = peer.Channel.Open(packet, _contents, WaitSet.ClockMicros, out ReadOnlySpan<byte> contents);
        if (opened == Opened.Current)
        {
            OnHeard(peer, source, addresses);
        }
        else if (opened == Opened.Refused || Fragment.Is(contents))
        {
            // A fragment under a former key could spoil a message of the peer. It is not acknowledged, and comes again.
            return;
        }
        if (Fragment.Is(contents))
        {
            ReadOnlySpan<byte> whole = peer.Channel.Assemble(contents);
            if (whole.Length > 0)
            {
                handler.Receive(whole, peer.Channel.Source);
            }
            return;
        }
        while (Bundle.TryTake(ref contents, out ReadOnlySpan<byte> message))
        {
            handler.Receive(message, peer.Channel.Source);
        }
    }

    private static void OnHeard(Peer peer, SourceAddress source, AddressBook addresses)
    {
        (peer.IsOld, peer.Asks) = (false, 0);
        if (peer.CameFrom != source && peer.Channel.Address is not null)
        {
            // It has moved to another network.
            (peer.CameFrom, peer.Channel.Address) = (source, addresses.Decode(source));
            // The engine knows replicas by the addresses of the cluster file, and answers clients where they are.
            peer.Channel.Source = IsClient(peer.Channel.Peer) ? source : peer.Channel.Source;
        }
    }

    /// <summary>Sends what may go, and asks those who have not been heard.</summary>
    public void Flush()
    {
        long now = WaitSet.ClockMicros;
        foreach (Peer? peer in _peers)
        {
            if (peer is not null && now >= peer.AskMicros && peer.MustAsk)
            {
                Ask(peer, now);
            }
        }
        for (bool more = true; more;)
        {
            more = false;
            foreach (Peer? peer in _peers)
            {
                more |= peer is not null && peer.Channel.Pump(_socket, _ownRoom, now);
            }
        }
    }

    private void Ask(Peer peer, long now)
    {
        bool isReplica = !IsClient(peer.Channel.Peer);
        if (peer.Asks >= AsksOfClients && !isReplica)
        {
            peer.AskMicros = long.MaxValue;
            return;
        }
        peer.AskMicros = now + (FirstAskMicros << Math.Min(peer.Asks, MostDoublings));
        if (peer.Asks++ > 0 && isReplica && peer.Channel.Address is { } address)
        {
            if (!peer.Channel.KnowsOwnKey && _newKey.Length > 0)
            {
                _socket.Queue(address, default, _newKey);
            }
            if (!peer.Channel.Speaks && peer.Asks > AnswersOfOld)
            {
                _socket.Queue(address, default, _query);
            }
        }
        if (isReplica && peer.Asks % AsksBetweenLookups == 0)
        {
            NotHeard(peer.Channel.Peer);
        }
        peer.Channel.Ask(_socket, _ownRoom, now);
    }

    /// <summary>When <see cref="Flush"/> is wanted at the latest, on <see cref="WaitSet.ClockMicros"/>.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = long.MaxValue;
            foreach (Peer? peer in _peers)
            {
                if (peer is not null)
                {
                    next = Math.Min(next, peer.Channel.NextDeadlineMicros);
                    next = peer.MustAsk ? Math.Min(next, peer.AskMicros) : next;
                }
            }
            return next;
        }
    }

    private static bool IsClient(int principal) => principal >= Limits.FirstClientId;

    private int PlaceOf(int principal) => principal >= 0 && principal < _config.N ? principal
        : _config.ClientIndex(new ClientId(principal)) is var client and >= 0 ? _config.N + client : -1;

    public void Dispose()
    {
        foreach (Peer? peer in _peers)
        {
            peer?.Channel.Dispose();
        }
    }
}
