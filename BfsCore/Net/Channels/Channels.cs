using System.Net;
using BfsCore.Hosting.Net;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsCore.Net.Channels;

/// <summary>The channels of one process, to replicas and clients.</summary>
internal sealed class Channels : IDisposable
{
    private const long FirstProbeMicros = 30_000;
    private const int MaxDoublings = 5;

    /// <summary>How long a replica is silent before its next address is tried: at first, and later.</summary>
    private const long FirstFailoverMicros = 400_000, FailoverMicros = 1_800_000;

    /// <summary>After so many unanswered probes a client counts as gone.</summary>
    private const int MaxClientProbes = 6;

    private readonly ClusterConfig _config;
    private readonly UdpSocket _socket;
    private readonly Peer?[] _peers;

    /// <summary>The same without the gaps: most of a thousand places are empty.</summary>
    private Peer[] _present = [];
    private readonly Stack<PacketBody> _spare = new();
    private readonly BulkActivity _bulk = new();
    private readonly byte[] _contents = new byte[UdpSocket.MaxDatagramBytes];
    private readonly int _receiveWindow;
    private readonly MemberEnvelope? _envelope;
    private byte[] _newKey = [];

    /// <summary>The message that is being handled came in an envelope, so its sender may be answered in one.</summary>
    private bool _handlesEnvelope;

    public Channels(ClusterConfig config, UdpSocket socket, int receiveWindow)
    {
        (_config, _socket, _receiveWindow) = (config, socket, receiveWindow);
        _peers = new Peer?[config.PrincipalCount];
        _envelope = MemberEnvelope.IsWanted(config) ? new MemberEnvelope(config.EnvelopeSecret) : null;
    }

    /// <summary>Called now and then for a replica that does not answer.</summary>
    public required Action<int> NotHeard { get; init; }

    /// <summary>Called when a replica's packets come from another address than before.</summary>
    public Action<int, SocketAddress>? HeardAt { get; init; }

    /// <summary>
    /// Whether a cluster's parties use channels. All must decide alike, so this does not depend on what names resolve
    /// to here.
    /// </summary>
    /// <param name="betweenMachines">Even if all replicas are on loopback: for tests.</param>
    public static bool AreUsed(ClusterConfig config, bool betweenMachines = false)
    {
        bool isLocal = !betweenMachines && config.Replicas.All(r => ReplicaAddresses.IsLoopback(r.Host));
        bool multicastsInPlain = config.Encryption == Encryption.Never && config.MulticastGroup is not null;
        return config.Mode != ClusterMode.NoRep
            && (config.Encryption == Encryption.Always || !(isLocal || multicastsInPlain));
    }

    private sealed class Peer(Channel channel)
    {
        public readonly Channel Channel = channel;

        /// <summary>Of a client's counters: see <see cref="ClientCounters"/>.</summary>
        public ulong Mark;

        public SourceAddress LastSource;

        /// <summary>The address that a replica's <see cref="Channel.Source"/> stands for.</summary>
        public SocketAddress? Listed;
        public int Probes;
        public long ProbeMicros;

        /// <summary>When its next address is tried; zero unless a probe is unanswered.</summary>
        public long FailoverMicros;

        public bool NeedsProbe => !Channel.IsEstablished || Channel.IsUnresponsive || !Channel.KnowsOwnKey;

        public void Place(SocketAddress? address, SourceAddress source) =>
            (Channel.Address, Listed, Channel.Source, LastSource) = (address, address, source, source);
    }

    /// <summary>Sets the address of a replica or client, which is probed soon.</summary>
    /// <param name="self">The owner of these channels.</param>
    public void Bind(int self, int principal, SocketAddress? address, SourceAddress source)
    {
        ref Peer? peer = ref _peers[_config.PlaceOf(principal)];
        if (peer is null)
        {
            peer = new Peer(
                new Channel(self, principal, _spare, _bulk, readable: _config.Encryption == Encryption.Never));
            peer.Place(address, source);
            _present = [.. _peers.OfType<Peer>()];
        }
        else if (IsClient(principal))
        {
            peer.Place(address, source);
        }
        (peer.Probes, peer.ProbeMicros) = (0, WaitSet.ClockMicros);
    }

    /// <summary>A replica is to be probed at another address, or has none.</summary>
    public void Reach(int replica, SocketAddress? address, SourceAddress source)
    {
        if (_peers[replica] is { } peer)
        {
            // Trying one address after the other does not restart the backoff.
            (peer.Probes, peer.ProbeMicros) = (peer.Channel.Address is null ? 0 : peer.Probes, WaitSet.ClockMicros);
            peer.Place(address, source);
        }
    }

    /// <summary>
    /// A peer was replaced: its keys and all that waits for it are dropped, so the old machine neither reads nor
    /// disturbs the channel to its successor.
    /// </summary>
    public void Close(int place)
    {
        _peers[place]?.Channel.Dispose();
        _peers[place] = null;
        _present = [.. _peers.OfType<Peer>()];
    }

    /// <summary>As <see cref="INetwork.UseSecret"/>.</summary>
    public void UseSecret(int self, int principal, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret)
    {
        int place = _config.PlaceOf(principal);
        if (_peers[place] is null)
        {
            // The address book has evicted the source of the NEW-KEY. The client confirms its address later.
            Bind(self, principal, address: null, source: default);
        }
        if (IsClient(principal) && _peers[place] is { } former && former.Mark != ClientCounters.MarkOf(counter))
        {
            // The place has a new holder. The former one's key must not draw the channel to its address.
            Close(place);
            Bind(self, principal, former.Channel.Address, former.Channel.Source);
            _peers[place]!.Mark = ClientCounters.MarkOf(counter);
        }
        _peers[place]!.Channel.UseSecret(chosenHere, counter, secret, WaitSet.ClockMicros);
    }

    /// <summary>Notes a message for all replicas: a NEW-KEY is retransmitted to those that may lack it.</summary>
    public void Announce(ReadOnlySpan<byte> message)
    {
        if (MessageHeader.TagOf(message) == MessageTag.NewKey)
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
        Peer? peer = _peers[_config.PlaceOf(principal)];
        if (_envelope is not null && MemberEnvelope.Carries(message))
        {
            // Not through the channel, which may have no keys yet.
            if (peer?.Channel.Address is { } address)
            {
                _envelope.Seal(_socket.Reserve(address, MemberEnvelope.SizeBytes), message);
            }
            return true;
        }
        bool brings = BringsKeys(MessageHeader.TagOf(message));
        if (peer is not null && (!brings || peer.Channel.IsEstablished))
        {
            peer.Channel.Send(message, WaitSet.ClockMicros);
        }
        return !brings;
    }

    /// <summary>Answers the message that is being handled; false if the answer has to go in a plain datagram.</summary>
    public bool Answer(SocketAddress address, ReadOnlySpan<byte> message)
    {
        if (_envelope is null || !MemberEnvelope.Carries(message))
        {
            return false;
        }
        // A plain query may be a stranger's, and gets no answer.
        if (_handlesEnvelope)
        {
            _envelope.Seal(_socket.Reserve(address, MemberEnvelope.SizeBytes), message);
        }
        return true;
    }

    /// <summary>The messages that must arrive before there are keys.</summary>
    private static bool BringsKeys(MessageTag tag) => tag is MessageTag.NewKey or MessageTag.KeyRequest
        or MessageTag.Member or MessageTag.MemberQuery;

    public Channel? To(int principal) => _peers[_config.PlaceOf(principal)]?.Channel;

    /// <summary>Opens a sealed packet and hands on the messages that it completes.</summary>
    public void Receive(ReadOnlySpan<byte> packet, SourceAddress source, AddressBook addresses, IMessageHandler handler)
    {
        if (_envelope is not null && _envelope.TryOpen(packet, out ReadOnlySpan<byte> enclosed))
        {
            _handlesEnvelope = true;
            handler.Receive(enclosed, source);
            _handlesEnvelope = false;
            return;
        }
        int place = _config.PlaceOf(SealedPacket.Sender(packet));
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

    private void OnHeard(Peer peer, SourceAddress source, AddressBook addresses)
    {
        (peer.Probes, peer.FailoverMicros) = (0, 0);
        if (peer.LastSource != source && peer.Channel.Address is not null)
        {
            // It has moved to another network.
            (peer.LastSource, peer.Channel.Address) = (source, addresses.Decode(source));
            // The engine knows replicas by the addresses of the cluster file, and answers clients where they are.
            if (IsClient(peer.Channel.Peer))
            {
                peer.Channel.Source = source;
            }
            else if (peer.Channel.Address is { } address)
            {
                HeardAt?.Invoke(peer.Channel.Peer, address);
            }
        }
        if (peer.Channel.Source != source && peer.Listed is not null)
        {
            // No datagram keeps this address in the cache, and answers go there.
            _ = addresses.Encode(peer.Listed);
        }
    }

    /// <summary>Sends what the windows allow, and probes the peers that have not answered.</summary>
    public void Flush()
    {
        long now = WaitSet.ClockMicros;
        foreach (Peer peer in _present)
        {
            if (now >= peer.ProbeMicros && peer.NeedsProbe)
            {
                Probe(peer, now);
            }
        }
        for (bool more = true; more;)
        {
            more = false;
            foreach (Peer peer in _present)
            {
                more |= peer.Channel.Pump(_socket, _receiveWindow, now);
            }
        }
    }

    private void Probe(Peer peer, long now)
    {
        bool isReplica = !IsClient(peer.Channel.Peer);
        if (peer.Probes >= MaxClientProbes && !isReplica)
        {
            peer.ProbeMicros = long.MaxValue;
            return;
        }
        if (isReplica && FailsOver(peer, now))
        {
            // The next flush has the address, and probes there.
            NotHeard(peer.Channel.Peer);
            return;
        }
        peer.ProbeMicros = now + (FirstProbeMicros << Math.Min(peer.Probes, MaxDoublings));
        if (peer.Probes++ > 0 && isReplica && peer.Channel is { Address: { } address, KnowsOwnKey: false }
            && _newKey.Length > 0)
        {
            _socket.Queue(address, default, _newKey);
        }
        peer.Channel.Ping(_socket, _receiveWindow, now);
    }

    private static bool FailsOver(Peer peer, long now)
    {
        bool isDue = peer.FailoverMicros != 0 && now >= peer.FailoverMicros;
        if (isDue || peer.FailoverMicros == 0)
        {
            peer.FailoverMicros = now + (isDue ? FailoverMicros : FirstFailoverMicros);
        }
        return isDue;
    }

    /// <summary>When <see cref="Flush"/> is wanted at the latest, on <see cref="WaitSet.ClockMicros"/>.</summary>
    public long NextDeadlineMicros
    {
        get
        {
            long next = long.MaxValue;
            foreach (Peer peer in _present)
            {
                next = Math.Min(next, peer.Channel.NextDeadlineMicros);
                if (peer.NeedsProbe)
                {
                    next = Math.Min(next, peer.ProbeMicros);
                }
            }
            return next;
        }
    }

    private static bool IsClient(int principal) => principal >= Limits.FirstClientId;

    public void Dispose()
    {
        _envelope?.Dispose();
        foreach (Peer peer in _present)
        {
            peer.Channel.Dispose();
        }
    }
}
