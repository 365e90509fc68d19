using System.Net;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Channels;

/// <summary>Statistics of the link to one peer.</summary>
/// <param name="Sent">Packets.</param>
/// <param name="SentAgain">The retransmissions among them.</param>
/// <param name="RoundTripMicros">Smoothed; zero if nothing is known.</param>
internal readonly record struct LinkReport(long Sent, long SentAgain, long RoundTripMicros)
{
    /// <summary>The shortest recent round trip: that of the path without queues.</summary>
    public long LeastRoundTripMicros { get; init; }
}

/// <summary>What became of a sealed packet.</summary>
internal enum Opened
{
    /// <summary>Forged, changed or replayed.</summary>
    Refused,

    /// <summary>
    /// Under a key older than one that the peer has used: delayed, or from an intruder who has been driven out. It has
    /// no effect on the channel.
    /// </summary>
    UnderFormerKey,

    Current,
}

/// <summary>
/// Sealed packets between this process and one other. Lost ones are retransmitted until the peer is unresponsive.
/// Messages may be reordered and, rarely, duplicated: the protocol above needs no more, and only sees less loss.
/// </summary>
/// <param name="spare">The pool of packets, shared by all channels.</param>
/// <param name="readable">Whether others can read what is sent.</param>
internal sealed class Channel(int self, int peer, Stack<PacketBody> spare, BulkActivity bulk, bool readable)
    : IDisposable
{
    /// <summary>How long an acknowledgment waits to be piggybacked, unless it covers many packets.</summary>
    public const long MaxAckDelayMicros = 4_000;
    private const int AckThreshold = 8;

    /// <summary>Channels take turns, so all replicas get a large request at about the same time.</summary>
    private const int PacketsPerTurn = 16;

    /// <summary>After this silence a peer gets only pings, until it answers.</summary>
    private const long SilenceMicros = 3_000_000;

    private const int RetainedKeys = 3;
    private const int MaxUnfinishedMessages = 32;

    private readonly PacketSender _sender = new(spare, isClient: self >= Limits.FirstClientId);
    private readonly FragmentArrivals _arrivals = new(AreReplicas(self, peer));
    private readonly ulong _incarnation = PacketNumber.First().Incarnation;
    private readonly List<PacketKey> _opening = [];
    private readonly Reassembler _reassembler = new(MaxUnfinishedMessages);
    private ReplayWindows _windows = new();
    private ReplayWindows _formerWindows = new();

    /// <summary>The window of the peer's last packet: acknowledgments describe this one.</summary>
    private ReceivedNumbers _received = new(incarnation: 0);

    /// <summary>The place in <see cref="_opening"/> of the newest key that the peer has used, or -1.</summary>
    private int _usedKey = -1;
    private PacketKey? _sealing;

    /// <summary>Chosen here: it seals once the peer has used it too.</summary>
    private PacketKey? _sealingLater;
    private uint _ownKey;
    private bool _ownKeyKnown = true;
    private long _heardMicros;
    private long _latestArrivalMicros;
    private long _ackDueMicros = long.MaxValue;
    private int _unacknowledged;
    private long _sent;

    /// <summary>A replica's index or a client's identifier.</summary>
    public int Peer => peer;

    /// <summary>The destination of its packets.</summary>
    public SocketAddress? Address { get; set; }

    /// <summary>The peer's address as the engine knows it.</summary>
    public SourceAddress Source { get; set; }

    /// <summary>Whether the peer has sent a sealed packet since this process started.</summary>
    public bool IsEstablished { get; private set; }

    /// <summary>The peer has not answered for <see cref="SilenceMicros"/>.</summary>
    public bool IsUnresponsive { get; private set; }

    /// <summary>
    /// Whether the peer seems to have the latest key for its packets: it has used the key, and acknowledges.
    /// </summary>
    public bool KnowsOwnKey => _ownKeyKnown && _sender.Timeouts < 2;

    public bool CanSeal => _sealing is not null;

    public LinkReport Report => new(_sent, _sender.Retransmitted, _sender.RoundTripMicros)
    {
        LeastRoundTripMicros = _sender.LeastRoundTripMicros,
    };

    /// <summary>See <see cref="ChannelPace"/>.</summary>
    public bool IsSlow(long nowMicros) => _sender.IsSlow(nowMicros);

    public LinkState StateAt(long nowMicros) => _sender.StateAt(nowMicros, bulk.IsActive(nowMicros)) with
    {
        IsReceiving = _arrivals.IsReceiving(nowMicros),
        TransferMicros = _arrivals.TransferMicros(nowMicros),
    };

    /// <summary>See <see cref="ILinkMonitor.MicrosSinceDelivery"/>.</summary>
    public long MicrosSinceDelivery(int slot, long nowMicros) =>
        CanSeal ? _sender.MicrosSinceDelivery(slot, nowMicros) : long.MaxValue;

    public void UseSecret(bool chosenHere, ulong counter, ReadOnlySpan<byte> secret, long nowMicros)
    {
        if (_heardMicros == 0)
        {
            _heardMicros = nowMicros;
        }
        // A replica's key is for messages to that replica; a client's secret serves both directions.
        bool both = !AreReplicas(self, peer);
        if (both)
        {
            // Queued requests and replies have MACs under the old key. They would be refused, and a replica would ask
            // for yet another key.
            _sender.DropBulk(nowMicros);
        }
        if (chosenHere || both)
        {
            _opening.Add(new PacketKey(secret, counter, peer, self));
            if (_opening.Count > RetainedKeys)
            {
                _opening[0].Dispose();
                _opening.RemoveAt(0);
                _usedKey = Math.Max(_usedKey - 1, -1);
            }
            // A client that has just started sends nothing before the replica has used its key, so the replica asks
            // too.
            (_ownKey, _ownKeyKnown) = ((uint)counter, false);
        }
        if (!chosenHere || both)
        {
            var key = new PacketKey(secret, counter, self, peer);
            _sealingLater?.Dispose();
            _sealingLater = null;
            if (chosenHere)
            {
                _sealingLater = key;
                return;
            }
            _sealing?.Dispose();
            _sealing = key;
            // Its NEW-KEY is a sign of life.
            (IsUnresponsive, _heardMicros) = (false, nowMicros);
        }
    }

    public void Send(ReadOnlySpan<byte> message, long nowMicros)
    {
        if (IsUnresponsive)
        {
            return;
        }
        if (_sender.IsIdle && nowMicros - _heardMicros > SilenceMicros / 2)
        {
            // The silence of a peer that was sent nothing does not count.
            _heardMicros = nowMicros;
        }
        _sender.Add(message, nowMicros);
    }

    /// <summary>Opens a packet; the contents are messages as in a <see cref="Bundle"/>, or a fragment.</summary>
    public Opened Open(ReadOnlySpan<byte> packet, Span<byte> buffer, long nowMicros, out ReadOnlySpan<byte> contents)
    {
        contents = buffer = buffer[..(packet.Length - SealedPacket.OverheadBytes)];
        uint id = SealedPacket.Key(packet);
        PacketNumber number = SealedPacket.Number(packet);
        int key = FindKey(id);
        if (key < 0 || (key <= _usedKey && !(key < _usedKey ? _formerWindows : _windows).IsNew(number))
            || !_opening[key].Knows(packet) || !_opening[key].TryOpen(packet, buffer)
            || !PacketAck.TryTake(ref contents, out PacketAck ack))
        {
            return Opened.Refused;
        }
        if (key < _usedKey)
        {
            _formerWindows.Add(number);
            return Opened.UnderFormerKey;
        }
        if (key > _usedKey)
        {
            (_usedKey, _formerWindows, _windows) = (key, _windows, _windows.ForNextKey(number));
        }
        if (number.Incarnation != _received.Incarnation && _sender.IsStalled(nowMicros))
        {
            // The peer has restarted. What piled up for its former process would delay its recovery on a slow link.
            _sender.Clear();
        }
        _received = _windows.Add(number);
        (IsEstablished, IsUnresponsive, _heardMicros) = (true, false, nowMicros);
        if (_received.Latest == number.Value)
        {
            _latestArrivalMicros = nowMicros;
        }
        if (id == _ownKey && !_ownKeyKnown)
        {
            _ownKeyKnown = true;
            if (_sealingLater is not null)
            {
                _sealing?.Dispose();
                (_sealing, _sealingLater) = (_sealingLater, null);
            }
        }
        if (ack.IsWanted && _unacknowledged++ == 0)
        {
            _ackDueMicros = nowMicros + MaxAckDelayMicros;
        }
        if (ack.IsWantedAtOnce)
        {
            _ackDueMicros = nowMicros;
        }
        _sender.OnReceiveWindow(ack.ReceiveWindow);
        if (ack.HasRanges && ack.Incarnation == (uint)_incarnation && ack.Latest < _sender.Next)
        {
            _sender.OnAck(ack, nowMicros, bulk.IsActive(nowMicros));
        }
        if (Fragment.Is(contents))
        {
            _arrivals.Add(contents, nowMicros);
            bulk.Note(nowMicros);
        }
        else if (!contents.IsEmpty)
        {
            _arrivals.AddSmallMessages(nowMicros);
        }
        return Opened.Current;
    }

    private int FindKey(uint id)
    {
        for (int i = 0; i < _opening.Count; i++)
        {
            if (_opening[i].Id == id)
            {
                return i;
            }
        }
        return -1;
    }

    /// <summary>A fragment of a large message; returns the message if it is whole now.</summary>
    public ReadOnlySpan<byte> Assemble(ReadOnlySpan<byte> fragment) => _reassembler.Add(fragment, Source);

    /// <summary>When <see cref="Pump"/> is wanted at the latest.</summary>
    public long NextDeadlineMicros => !CanSeal ? _sender.TimerMicros
        : Math.Min(Math.Min(_sender.TimerMicros, _ackDueMicros), _sender.NextSendMicros);

    /// <summary>Sends one turn's packets; returns whether more may be sent now.</summary>
    /// <param name="receiveWindow">How many packets this process' socket can buffer.</param>
    public bool Pump(IPacketSink socket, int receiveWindow, long nowMicros)
    {
        if (nowMicros >= _sender.TimerMicros || !CanSeal)
        {
            GiveUpIfUnresponsive(nowMicros);
        }
        if (!CanSeal)
        {
            return false;
        }
        if ((nowMicros >= _sender.TimerMicros && _sender.OnTimer(nowMicros)) || WantsSample(nowMicros))
        {
            Ping(socket, receiveWindow, nowMicros);
        }
        int count = 0;
        for (; count < PacketsPerTurn && _sender.TryTake(nowMicros, out PacketBody body); count++)
        {
            Send(socket, body, receiveWindow, nowMicros);
        }
        if (_unacknowledged >= AckThreshold || nowMicros >= _ackDueMicros)
        {
            Span<byte> buffer = stackalloc byte[PacketBody.Start];
            Write(socket, _sender.SendUntracked(), AddAck(buffer, AckRequest.None, receiveWindow, nowMicros));
        }
        return count == PacketsPerTurn;
    }

    /// <summary>A backup must know that its link is full before it misses a request that is queued there.</summary>
    private bool WantsSample(long nowMicros) =>
        bulk.IsActive(nowMicros) && AreReplicas(self, peer) && !IsUnresponsive && _sender.NeedsSample(nowMicros);

    private static bool AreReplicas(int one, int other) => one < Limits.FirstClientId && other < Limits.FirstClientId;

    /// <summary>Asks for an immediate acknowledgment.</summary>
    public void Ping(IPacketSink socket, int receiveWindow, long nowMicros)
    {
        if (CanSeal && _sender.HasFreeNumber)
        {
            Send(socket, PacketBody.Take(spare, PacketKind.Ping), receiveWindow, nowMicros);
        }
    }

    private void GiveUpIfUnresponsive(long nowMicros)
    {
        if (IsUnresponsive || nowMicros - _heardMicros > SilenceMicros)
        {
            IsUnresponsive = true;
            _sender.Clear();
        }
    }

    private void Send(IPacketSink socket, PacketBody body, int receiveWindow, long nowMicros)
    {
        long number = _sender.Send(body, nowMicros);
        bool atOnce = body.Kind == PacketKind.Ping || _sender.IsBlockedBelow(2 * AckThreshold);
        Span<byte> contents = AddAck(body.Bytes.AsSpan(0, body.End),
            atOnce ? AckRequest.AtOnce : AckRequest.Soon, receiveWindow, nowMicros);
        if (body.Kind == PacketKind.Fragment)
        {
            bulk.Note(nowMicros);
        }
        if (body.Kind == PacketKind.MtuProbe)
        {
            WriteProbe(socket, number, contents);
        }
        else
        {
            Write(socket, number, contents);
        }
    }

    /// <param name="body">Begins with space for an acknowledgment.</param>
    /// <returns>The contents of the packet.</returns>
    private Span<byte> AddAck(Span<byte> body, AckRequest request, int receiveWindow, long nowMicros)
    {
        int words = _unacknowledged == 0 ? 0 : Math.Min(PacketAck.MaxWords, 1 + (_unacknowledged / 16));
        Span<byte> contents = body[(PacketBody.Start - PacketAck.SizeFor(words))..];
        PacketAck.Write(contents, request, receiveWindow, words, _received, nowMicros - _latestArrivalMicros);
        (_unacknowledged, _ackDueMicros) = (0, long.MaxValue);
        return contents;
    }

    private void Write(IPacketSink socket, long number, ReadOnlySpan<byte> contents)
    {
        if (Address is { } to)
        {
            Seal(socket.Reserve(to, contents.Length + SealedPacket.OverheadBytes), number, contents);
        }
    }

    /// <summary>Zeros are no message, so every version ignores the padding.</summary>
    private void WriteProbe(IPacketSink socket, long number, ReadOnlySpan<byte> ack)
    {
        if (Address is { } to)
        {
            byte[] padded = new byte[PathMtu.MaxBytes - SealedPacket.OverheadBytes];
            byte[] packet = new byte[PathMtu.MaxBytes];
            ack.CopyTo(padded);
            Seal(packet, number, padded);
            socket.SendUnfragmented(to, packet);
        }
    }

    private void Seal(Span<byte> packet, long number, ReadOnlySpan<byte> contents)
    {
        _sealing!.Seal(packet, self, new PacketNumber(_incarnation, number), contents, readable);
        _sent++;
    }

    public void Dispose()
    {
        _opening.ForEach(k => k.Dispose());
        _sealing?.Dispose();
        _sealingLater?.Dispose();
    }
}
