using System.Net;

namespace BfsCore.Hosting.Net;

/// <summary>What a party does with the packets of its peer, and what it knows of the way there.</summary>
/// <param name="Sent">Packets.</param>
/// <param name="SentAgain">Those among them whose contents had been lost, as far as one could tell.</param>
/// <param name="RoundTripMicros">Smoothed; zero if nothing is known.</param>
public readonly record struct LinkReport(long Sent, long SentAgain, long RoundTripMicros)
{
    /// <summary>What the way takes when nobody is busy: the shortest of late.</summary>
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
/// Sealed packets between this process and one other. What gets lost is sent again until the peer is silent for long.
/// Messages may arrive in another order, and seldom twice: the protocol above expects no more, it only meets less loss.
/// </summary>
/// <param name="spare">Packets to use again, of all channels.</param>
/// <param name="readable">Whether others can read what is sent.</param>
internal sealed class Channel(int self, int peer, Stack<PacketBody> spare, BulkActivity bulk, bool readable)
    : IDisposable
{
    /// <summary>A receipt waits so long for a packet to travel with, unless many wait for it.</summary>
    public const long ReceiptDelayMicros = 4_000;
    private const int ReceiptAtOnce = 8;

    /// <summary>
    /// Packets in turn with other peers: replicas that get the same large request get it at about the same time.
    /// </summary>
    private const int AtATime = 16;

    /// <summary>A peer that has said nothing for so long gets nothing any more until it does.</summary>
    private const long SilenceMicros = 3_000_000;

    private const int KeysKept = 3;
    private const int UnfinishedMessages = 32;

    private readonly PacketSender _sender = new(spare, isClient: self >= Limits.FirstClientId);
    private readonly FragmentArrivals _arrivals = new();
    private readonly ulong _life = PacketNumber.First().Life;
    private readonly List<PacketKey> _opening = [];
    private readonly Reassembler _reassembler = new(UnfinishedMessages);
    private ReplayWindows _windows = new();
    private ReplayWindows _formerWindows = new();

    /// <summary>The window of the peer's last packet: receipts are about this one.</summary>
    private ReceivedNumbers _received = new(life: 0);

    /// <summary>The place in <see cref="_opening"/> of the newest key that the peer has used, or -1.</summary>
    private int _usedKey = -1;
    private PacketKey? _sealing;

    /// <summary>Chosen here: it seals once the peer has used it too.</summary>
    private PacketKey? _sealingLater;
    private uint _ownKey;
    private bool _ownKeyKnown = true;
    private long _heardMicros;
    private long _latestCameMicros;
    private long _receiptDueMicros = long.MaxValue;
    private int _receiptsOwed;
    private long _sent;

    /// <summary>A replica's index or a client's identifier.</summary>
    public int Peer => peer;

    /// <summary>Where its packets go.</summary>
    public SocketAddress? Address { get; set; }

    /// <summary>What the engine knows it by.</summary>
    public SourceAddress Source { get; set; }

    /// <summary>Whether it has sent a sealed packet since this process began.</summary>
    public bool Speaks { get; private set; }

    /// <summary>It has not been heard for long, though it was spoken to.</summary>
    public bool Silent { get; private set; }

    /// <summary>
    /// Whether the peer has the last key for packets from it, as far as one can tell: it has used it, and says what it
    /// receives.
    /// </summary>
    public bool KnowsOwnKey => _ownKeyKnown && _sender.Timeouts < 2;

    public bool CanSeal => _sealing is not null;

    public LinkReport Report =>
        new(_sent, _sender.SentAgain, _sender.RoundTripMicros) { LeastRoundTripMicros = _sender.LeastRoundTripMicros };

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
        _heardMicros = _heardMicros == 0 ? nowMicros : _heardMicros;
        // Between replicas a key is for messages to who chose it; of a client there is one secret for both directions.
        bool both = self >= Limits.FirstClientId || peer >= Limits.FirstClientId;
        if (both)
        {
            // Queued requests and replies have MACs under the old key. They would be refused, and a replica would ask
            // for yet another key.
            _sender.DropBulk(nowMicros);
        }
        if (chosenHere || both)
        {
            _opening.Add(new PacketKey(secret, counter, peer, self));
            if (_opening.Count > KeysKept)
            {
                _opening[0].Dispose();
                _opening.RemoveAt(0);
                _usedKey = Math.Max(_usedKey - 1, -1);
            }
        }
        // A client that has just started sends nothing before the replica has used its key, so the replica asks too.
        if (chosenHere || both)
        {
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
            // It is there.
            (Silent, _heardMicros) = (false, nowMicros);
        }
    }

    public void Send(ReadOnlySpan<byte> message, long nowMicros)
    {
        if (Silent)
        {
            return;
        }
        if (_sender.IsIdle && nowMicros - _heardMicros > SilenceMicros / 2)
        {
            // It had no reason to say anything.
            _heardMicros = nowMicros;
        }
        _sender.Add(message, nowMicros);
    }

    /// <summary>Opens a packet; the contents are messages as in a <see cref="Bundle"/>, or a fragment.</summary>
    /// <param name="room">Where the contents go.</param>
    public Opened Open(ReadOnlySpan<byte> packet, Span<byte> room, long nowMicros, out ReadOnlySpan<byte> contents)
    {
        contents = room = room[..(packet.Length - SealedPacket.OverheadBytes)];
        uint id = SealedPacket.Key(packet);
        PacketNumber number = SealedPacket.Number(packet);
        int key = FindKey(id);
        if (key < 0 || (key <= _usedKey && !(key < _usedKey ? _formerWindows : _windows).IsNew(number))
            || !_opening[key].Knows(packet) || !_opening[key].TryOpen(packet, room)
            || !PacketReceipt.TryTake(ref contents, out PacketReceipt receipt))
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
        _received = _windows.Add(number);
        (Speaks, Silent, _heardMicros) = (true, false, nowMicros);
        if (_received.Latest == number.Value)
        {
            _latestCameMicros = nowMicros;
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
        if (receipt.IsWanted && _receiptsOwed++ == 0)
        {
            _receiptDueMicros = nowMicros + ReceiptDelayMicros;
        }
        if (receipt.IsWantedAtOnce)
        {
            _receiptDueMicros = nowMicros;
        }
        _sender.PeerHasRoom(receipt.Room);
        if (receipt.IsGiven && receipt.Life == (uint)_life && receipt.Latest < _sender.Next)
        {
            _sender.OnReceipt(receipt, nowMicros);
        }
        if (Fragment.Is(contents))
        {
            _arrivals.Add(contents, nowMicros);
            bulk.Note(nowMicros);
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
        : Math.Min(Math.Min(_sender.TimerMicros, _receiptDueMicros), _sender.NextSendMicros);

    /// <summary>Sends some of what may go now; returns whether there is more.</summary>
    /// <param name="ownRoom">Packets that this process' socket has place for.</param>
    public bool Pump(IPacketSink socket, int ownRoom, long nowMicros)
    {
        if (nowMicros >= _sender.TimerMicros || !CanSeal)
        {
            GiveUpIfSilent(nowMicros);
        }
        if (!CanSeal)
        {
            return false;
        }
        if ((nowMicros >= _sender.TimerMicros && _sender.OnTimer(nowMicros)) || WantsSample(nowMicros))
        {
            Ask(socket, ownRoom, nowMicros);
        }
        int count = 0;
        for (; count < AtATime && _sender.TryTake(nowMicros, out PacketBody body); count++)
        {
            Send(socket, body, ownRoom, nowMicros);
        }
        if (_receiptsOwed >= ReceiptAtOnce || nowMicros >= _receiptDueMicros)
        {
            Span<byte> room = stackalloc byte[PacketBody.Start];
            Write(socket, _sender.SendUntracked(), AddReceipt(room, ReceiptWish.None, ownRoom, nowMicros));
        }
        return count == AtATime;
    }

    /// <summary>A backup must know that its link is full before it misses a request that is queued there.</summary>
    private bool WantsSample(long nowMicros) => bulk.IsActive(nowMicros) && self < Limits.FirstClientId
        && peer < Limits.FirstClientId && !Silent && _sender.NeedsSample(nowMicros);

    /// <summary>Asks for a sign of life.</summary>
    public void Ask(IPacketSink socket, int ownRoom, long nowMicros)
    {
        if (CanSeal && _sender.HasFreeNumber)
        {
            Send(socket, PacketBody.Take(spare, PacketKind.Ping), ownRoom, nowMicros);
        }
    }

    private void GiveUpIfSilent(long nowMicros)
    {
        if (Silent || nowMicros - _heardMicros > SilenceMicros)
        {
            Silent = true;
            _sender.Clear();
        }
    }

    private void Send(IPacketSink socket, PacketBody body, int ownRoom, long nowMicros)
    {
        long number = _sender.Send(body, nowMicros);
        bool atOnce = body.Kind == PacketKind.Ping || _sender.IsBlockedBelow(2 * ReceiptAtOnce);
        Span<byte> contents = AddReceipt(body.Bytes.AsSpan(0, body.End),
            atOnce ? ReceiptWish.AtOnce : ReceiptWish.Soon, ownRoom, nowMicros);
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

    /// <param name="body">Begins with room for a receipt.</param>
    /// <returns>The contents of the packet.</returns>
    private Span<byte> AddReceipt(Span<byte> body, ReceiptWish wish, int ownRoom, long nowMicros)
    {
        int words = _receiptsOwed == 0 ? 0 : Math.Min(PacketReceipt.MostWords, 1 + (_receiptsOwed / 16));
        Span<byte> contents = body[(PacketBody.Start - PacketReceipt.SizeFor(words))..];
        PacketReceipt.Write(contents, wish, ownRoom, words, _received, nowMicros - _latestCameMicros);
        (_receiptsOwed, _receiptDueMicros) = (0, long.MaxValue);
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
    private void WriteProbe(IPacketSink socket, long number, ReadOnlySpan<byte> receipt)
    {
        if (Address is { } to)
        {
            byte[] padded = new byte[PathMtu.MaxBytes - SealedPacket.OverheadBytes];
            byte[] packet = new byte[PathMtu.MaxBytes];
            receipt.CopyTo(padded);
            Seal(packet, number, padded);
            socket.SendUnfragmented(to, packet);
        }
    }

    private void Seal(Span<byte> packet, long number, ReadOnlySpan<byte> contents)
    {
        _sealing!.Seal(packet, self, new PacketNumber(_life, number), contents, readable);
        _sent++;
    }

    public void Dispose()
    {
        _opening.ForEach(k => k.Dispose());
        _sealing?.Dispose();
        _sealingLater?.Dispose();
    }
}
