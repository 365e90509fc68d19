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
internal sealed class Channel(int self, int peer, Stack<PacketBody> spare, bool readable) : IDisposable
{
    /// <summary>A receipt waits so long for a packet to travel with, unless many wait for it.</summary>
    public const long ReceiptDelayMicros = 4_000;
    private const int ReceiptAtOnce = 8;

    /// <summary>
    /// Packets in turn with other peers: replicas that get the same large request get it at about the same time.
    /// </summary>
    private const int AtATime = 16;

    /// <summary>A packet is lost when so many later ones have arrived.</summary>
    private const int OvertakenBy = 3;

    /// <summary>A peer that has said nothing for so long gets nothing any more until it does.</summary>
    private const long SilenceMicros = 3_000_000;

    private const int MostUnderWay = 4096;
    private const int MostTimeouts = 6;
    private const int KeysKept = 3;
    private const int UnfinishedMessages = 32;

    private readonly OutgoingPackets _waiting = new(spare);
    private readonly PacketBody?[] _underWay = new PacketBody?[MostUnderWay];
    private readonly Pace _pace = new(OutgoingPackets.PacketBytes);
    private readonly List<PacketKey> _opening = [];
    private readonly Reassembler _reassembler = new(UnfinishedMessages);
    private ReplayWindows _windows = new();
    private ReplayWindows _formerWindows = new();

    /// <summary>The window of the peer's last packet: receipts are about this one.</summary>
    private ReceivedNumbers _received = new(life: 0);

    /// <summary>The place in <see cref="_opening"/> of the newest key that the peer has used, or -1.</summary>
    private int _usedKey = -1;
    private PacketNumber _next = PacketNumber.First();
    private PacketKey? _sealing;

    /// <summary>Chosen here: it seals once the peer has used it too.</summary>
    private PacketKey? _sealingLater;
    private uint _ownKey;
    private bool _ownKeyKnown = true;
    private long _oldest;
    private long _latestArrived = -1;
    private long _underWayBytes;
    private int _timeouts;
    private long _timerMicros = long.MaxValue;
    private long _heardMicros;
    private long _latestCameMicros;
    private long _receiptDueMicros = long.MaxValue;
    private int _receiptsOwed;
    private long _sent;
    private long _sentAgain;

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
    public bool KnowsOwnKey => _ownKeyKnown && _timeouts < 2;

    public bool CanSeal => _sealing is not null;

    public LinkReport Report =>
        new(_sent, _sentAgain, _pace.RoundTripMicros) { LeastRoundTripMicros = _pace.LeastRoundTripMicros };

    public void UseSecret(bool chosenHere, ulong counter, ReadOnlySpan<byte> secret, long nowMicros)
    {
        _heardMicros = _heardMicros == 0 ? nowMicros : _heardMicros;
        // Between replicas a key is for messages to who chose it; of a client there is one secret for both directions.
        bool both = self >= Limits.FirstClientId || peer >= Limits.FirstClientId;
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
        if (!_waiting.Any && _underWayBytes == 0 && nowMicros - _heardMicros > SilenceMicros / 2)
        {
            // It had no reason to say anything.
            _heardMicros = nowMicros;
        }
        _waiting.Add(message);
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
        _pace.PeerHasRoom(receipt.Room);
        if (receipt.IsGiven && receipt.Life == (uint)_next.Life && receipt.Latest < _next.Value)
        {
            OnReceipt(receipt, nowMicros);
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

    private void OnReceipt(in PacketReceipt receipt, long nowMicros)
    {
        PacketBody? latest = receipt.Latest >= _oldest ? _underWay[receipt.Latest % MostUnderWay] : null;
        (long then, long thenMicros, long sentMicros) = latest is null
            ? default : (latest.DeliveredThen, latest.DeliveredThenMicros, latest.SentMicros);
        _latestArrived = Math.Max(_latestArrived, receipt.Latest);
        for (long number = _oldest; number <= receipt.Latest; number++)
        {
            if (_underWay[number % MostUnderWay] is not { } body)
            {
                continue;
            }
            if (receipt.Has(number))
            {
                Forget(number, body);
                _pace.Arrived(body.SizeBytes, nowMicros);
                _waiting.Done(body);
                _timeouts = 0;
            }
            else if (receipt.Latest - number >= OvertakenBy)
            {
                OnLost(number, body);
            }
        }
        if (latest is not null)
        {
            // Who rests when a packet is sent has nothing else under way.
            _pace.Measured(nowMicros - sentMicros - receipt.SinceMicros, then, thenMicros,
                wasAlone: thenMicros == sentMicros, nowMicros);
        }
        SetTimer();
    }

    private void Forget(long number, PacketBody body)
    {
        _underWay[number % MostUnderWay] = null;
        _underWayBytes -= body.SizeBytes;
        while (_oldest < _next.Value && _underWay[_oldest % MostUnderWay] is null)
        {
            _oldest++;
        }
    }

    private void OnLost(long number, PacketBody body)
    {
        Forget(number, body);
        _pace.Lost();
        if (body.End == PacketBody.Start)
        {
            // It only asked for a receipt.
            _waiting.Done(body);
            return;
        }
        _sentAgain++;
        _waiting.SendAgain(body);
    }

    /// <summary>For the oldest packet under way: when it is late, sooner if a later one has arrived.</summary>
    private void SetTimer()
    {
        if (_oldest >= _next.Value || _underWay[_oldest % MostUnderWay] is not { } body)
        {
            _timerMicros = long.MaxValue;
            return;
        }
        long patience = _latestArrived > _oldest ? (_pace.RoundTripMicros * 5 / 4) + 1_000
            : _pace.PatienceMicros(ReceiptDelayMicros);
        _timerMicros = body.SentMicros + (patience << _timeouts);
    }

    /// <summary>When <see cref="Pump"/> is wanted at the latest.</summary>
    public long NextDeadlineMicros => !CanSeal ? _timerMicros
        : Math.Min(Math.Min(_timerMicros, _receiptDueMicros),
            _waiting.Any && _underWayBytes < _pace.WindowBytes ? _pace.NextCreditMicros : long.MaxValue);

    /// <summary>Sends some of what may go now; returns whether there is more.</summary>
    /// <param name="ownRoom">Packets that this process' socket has place for.</param>
    public bool Pump(UdpSocket socket, int ownRoom, long nowMicros)
    {
        if (nowMicros >= _timerMicros)
        {
            OnTimer(nowMicros);
        }
        if (!CanSeal)
        {
            GiveUpIfSilent(nowMicros);
            return false;
        }
        int count = 0;
        while (count < AtATime && _waiting.Any && _next.Value - _oldest < MostUnderWay
            && _pace.MaySend(_underWayBytes, nowMicros) && _waiting.TryTake(out PacketBody body))
        {
            Send(socket, body, ownRoom, nowMicros);
            count++;
        }
        if (_receiptsOwed >= ReceiptAtOnce || nowMicros >= _receiptDueMicros)
        {
            Write(socket, [], wantsReceipt: false, ownRoom, nowMicros);
        }
        return count == AtATime;
    }

    /// <summary>Asks for a sign of life.</summary>
    public void Ask(UdpSocket socket, int ownRoom, long nowMicros)
    {
        if (CanSeal && _next.Value - _oldest < MostUnderWay)
        {
            PacketBody body = spare.Count > 0 ? spare.Pop() : new PacketBody();
            (body.End, body.LargeMessage) = (PacketBody.Start, 0);
            Send(socket, body, ownRoom, nowMicros);
        }
    }

    private void OnTimer(long nowMicros)
    {
        if (_latestArrived < _oldest)
        {
            // Nothing at all arrives: with every question the next one waits longer.
            _timeouts = Math.Min(_timeouts + 1, MostTimeouts);
        }
        OnLost(_oldest, _underWay[_oldest % MostUnderWay]!);
        GiveUpIfSilent(nowMicros);
        SetTimer();
    }

    private void GiveUpIfSilent(long nowMicros)
    {
        if (nowMicros - _heardMicros <= SilenceMicros || Silent)
        {
            return;
        }
        Silent = true;
        for (; _oldest < _next.Value; _oldest++)
        {
            if (_underWay[_oldest % MostUnderWay] is { } body)
            {
                _underWay[_oldest % MostUnderWay] = null;
                spare.Push(body);
            }
        }
        (_underWayBytes, _timeouts) = (0, 0);
        _waiting.Clear();
        SetTimer();
    }

    private void Send(UdpSocket socket, PacketBody body, int ownRoom, long nowMicros)
    {
        if (_underWayBytes == 0)
        {
            _pace.Rested(nowMicros);
        }
        (body.SentMicros, body.DeliveredThen, body.DeliveredThenMicros) =
            (nowMicros, _pace.DeliveredBytes, _pace.DeliveredMicros);
        _underWay[_next.Value % MostUnderWay] = body;
        _underWayBytes += body.SizeBytes;
        _pace.Sent(body.SizeBytes, nowMicros);
        bool first = _oldest == _next.Value;
        Write(socket, body.Bytes.AsSpan(0, body.End), wantsReceipt: true, ownRoom, nowMicros);
        if (first)
        {
            SetTimer();
        }
    }

    /// <param name="body">With room for a receipt before it; empty for the receipt alone.</param>
    private void Write(UdpSocket socket, Span<byte> body, bool wantsReceipt, int ownRoom, long nowMicros)
    {
        int words = _receiptsOwed == 0 ? 0 : Math.Min(PacketReceipt.MostWords, 1 + (_receiptsOwed / 16));
        int bytes = PacketReceipt.SizeFor(words);
        Span<byte> contents = body.IsEmpty ? stackalloc byte[bytes] : body[(PacketBody.Start - bytes)..];
        PacketReceipt.Write(contents, wantsReceipt, ownRoom, words, _received, nowMicros - _latestCameMicros);
        (_receiptsOwed, _receiptDueMicros) = (0, long.MaxValue);
        if (Address is { } to)
        {
            _sealing!.Seal(socket.Reserve(to, contents.Length + SealedPacket.OverheadBytes), self, _next, contents,
                readable);
            _sent++;
        }
        _next = _next with { Value = _next.Value + 1 };
        if (!wantsReceipt && _oldest == _next.Value - 1)
        {
            _oldest++;
        }
    }

    public void Dispose()
    {
        _opening.ForEach(k => k.Dispose());
        _sealing?.Dispose();
        _sealingLater?.Dispose();
    }
}
