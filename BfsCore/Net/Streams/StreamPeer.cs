using System.Net;
using System.Net.Sockets;
using BfsCore.Hosting.Net;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net.Streams;

/// <summary>The transport as its streams see it. Only for the event loop's thread.</summary>
internal interface IStreamHost
{
    /// <summary>Where to connect; null while the replica has no address.</summary>
    IPEndPoint? AddressOf(int replica);

    /// <summary>Whether a test has cut the link, in either direction.</summary>
    bool IsCut(int principal);

    /// <summary>The principal's address as the engine knows it.</summary>
    SourceAddress SourceOf(int principal);

    /// <summary>Of the channel to the principal; zeros if there is none.</summary>
    LinkReport LinkTo(int principal);

    /// <summary>Whether that channel finds the path too slow for a stream.</summary>
    bool IsSlow(int principal, long nowMicros);

    void SendInDatagrams(int principal, ReadOnlySpan<byte> message);

    void ReceiveDatagrams(IMessageHandler handler);
}

/// <summary>
/// The stream to one peer over time: connecting, falling back to datagrams, and coming back. A client connects to each
/// replica. Of two replicas the one with the higher index connects first, and the other if that has failed.
/// </summary>
internal sealed class StreamPeer(StreamKeys keys, IStreamHost host, StreamSettings settings)
{
    private const long FirstDialMicros = 100_000, MaxDialMicros = 8_000_000;

    /// <summary>How much longer the replica with the lower index waits, so that both do not connect at once.</summary>
    private const long YieldMicros = 1_000_000;

    /// <summary>A stream that was too slow is not used for a while, which grows: each trial delays messages.</summary>
    private const long FirstRestMicros = 1_000_000, MaxRestMicros = 256_000_000;
    private const int RestFactor = 4;

    /// <summary>A stream that has carried this much was fast, and the next rest is short again.</summary>
    private const long RedeemingBytes = 16 << 20;

    /// <summary>A slow channel defers a trial only so long: TCP of other programs may be what starves it.</summary>
    private const long MaxDeferralMicros = 30_000_000;

    /// <summary>A stream that has carried this much has passed its trial.</summary>
    private const long TrialBytes = 1 << 20;

    /// <summary>The least time between two connections that are accepted: each costs two threads.</summary>
    private const long AcceptMicros = 50_000;

    /// <summary>How often the pace is checked while messages are in transit.</summary>
    private const long PollMicros = 50_000;

    private readonly LossForecast _forecast = new();
    private RecordSocket? _offered;
    private long _offeredMicros = long.MinValue / 2;
    private long _connectedMicros;
    private long _dialMicros = long.MaxValue;
    private long _dialDelayMicros;
    private long _restEndMicros;
    private long _restMicros = FirstRestMicros;
    private long? _deferredSinceMicros;
    private bool _hasSentSinceDial;

    public StreamKeys Keys => keys;

    /// <summary>It may be connecting or closed.</summary>
    public StreamConnection? Connection { get; private set; }

    public bool HasOffer => Volatile.Read(ref _offered) is not null;

    /// <summary>Whether a large message goes through the stream now.</summary>
    public bool IsUsable(long nowMicros)
    {
        if (Connection is not { IsOpen: true } connection || nowMicros < _restEndMicros)
        {
            return false;
        }
        _forecast.Update(host.LinkTo(keys.Peer));
        return connection.IsProven || (_forecast.SuitsTcp && !DefersTrial(connection, nowMicros));
    }

    /// <summary>A message goes to the peer, by whichever way.</summary>
    public void OnTraffic() => _hasSentSinceDial = true;

    public void Send(PooledMessage message) => Connection!.Send(message, _forecast.RoundTripMicros);

    /// <summary>As <see cref="INetwork.UseSecret"/>.</summary>
    public void UseSecret(bool chosenHere, ulong counter, ReadOnlySpan<byte> secret, long nowMicros)
    {
        if (keys.IsShared)
        {
            Connection?.OnNewKey();
        }
        StreamSecret? former = keys.Sealing;
        keys.Use(chosenHere, counter, secret, nowMicros);
        if (Connection is { WasOpen: false } unanswered && keys.Sealing != former)
        {
            // The peer may have forgotten the key of its hello, as after an idle minute.
            FallBack(unanswered, isTooSlow: false, nowMicros);
        }
        if (keys.Peer < Limits.FirstClientId && keys.Sealing is not null)
        {
            // New keys often mean that the peer has just started.
            _dialDelayMicros = 0;
            _dialMicros = Math.Min(_dialMicros, NextDial(nowMicros));
        }
    }

    /// <summary>The peer has connected. For the listener's thread.</summary>
    public void Offer(RecordSocket socket, long nowMicros)
    {
        if (nowMicros - _offeredMicros < AcceptMicros)
        {
            socket.Dispose();
            return;
        }
        _offeredMicros = nowMicros;
        Interlocked.Exchange(ref _offered, socket)?.Dispose();
    }

    /// <summary>Replaces, ends or starts the connection, as is due.</summary>
    /// <param name="mayAccept">False if there is no place for another connection.</param>
    /// <returns>When to call again at the latest.</returns>
    public long Maintain(bool mayAccept, long nowMicros)
    {
        if (Connection is { } connection)
        {
            bool isTooSlow = connection.IsTooSlow(nowMicros);
            if (isTooSlow || connection.IsClosed || HasOffer || host.IsCut(keys.Peer)
                || (!connection.WasOpen && nowMicros - _connectedMicros > StreamListener.HandshakeMicros))
            {
                FallBack(connection, isTooSlow, nowMicros);
            }
        }
        if (Connection is null && Interlocked.Exchange(ref _offered, null) is { } offered)
        {
            if (mayAccept && !host.IsCut(keys.Peer))
            {
                Start(offered, address: null, nowMicros);
            }
            else
            {
                offered.Dispose();
            }
        }
        if (Connection is null && nowMicros >= _dialMicros)
        {
            Dial(nowMicros);
        }
        if (Connection is null)
        {
            return _dialMicros;
        }
        return Connection.HasUnhandled || !Connection.WasOpen ? nowMicros + PollMicros : long.MaxValue;
    }

    /// <summary>Ends the stream for good, and drops what waits for it.</summary>
    public void Close()
    {
        Array.ForEach(Connection?.Close() ?? [], message => message.Release());
        Connection = null;
        Interlocked.Exchange(ref _offered, null)?.Dispose();
    }

    /// <summary>A trial on a slow link wastes about a second of it.</summary>
    private bool DefersTrial(StreamConnection connection, long nowMicros)
    {
        if (connection.HasUnhandled || connection.ArrivedBytes >= TrialBytes)
        {
            return false;
        }
        if (!host.IsSlow(keys.Peer, nowMicros))
        {
            _deferredSinceMicros = null;
            return false;
        }
        _deferredSinceMicros ??= nowMicros;
        return nowMicros - _deferredSinceMicros < MaxDeferralMicros;
    }

    private void FallBack(StreamConnection connection, bool isTooSlow, long nowMicros)
    {
        Connection = null;
        foreach (PooledMessage message in connection.Close())
        {
            host.SendInDatagrams(keys.Peer, message.Bytes);
            message.Release();
        }
        _forecast.ForgetRoundTrip();
        _deferredSinceMicros = null;
        if (connection.ArrivedBytes >= RedeemingBytes || nowMicros - _restEndMicros > MaxRestMicros)
        {
            _restMicros = FirstRestMicros;
        }
        if (isTooSlow)
        {
            _restEndMicros = nowMicros + _restMicros;
            _restMicros = Math.Min(_restMicros * RestFactor, MaxRestMicros);
        }
        if (_dialMicros != long.MaxValue)
        {
            // A stream that is cut soon after it has opened is not tried ten times a second.
            bool lasted = connection.WasOpen && nowMicros - _connectedMicros > MaxDialMicros;
            if (lasted)
            {
                _dialDelayMicros = 0;
            }
            _dialMicros = NextDial(nowMicros + FirstDialMicros);
        }
    }

    private long NextDial(long nowMicros) => nowMicros + _dialDelayMicros + (keys.Self < keys.Peer ? YieldMicros : 0);

    private void Dial(long nowMicros)
    {
        // The replicas forget an idle client's keys, and would never answer.
        bool isIdle = keys.Self >= Limits.FirstClientId && _dialDelayMicros == MaxDialMicros && !_hasSentSinceDial;
        _hasSentSinceDial = false;
        _dialDelayMicros = Math.Clamp(2 * _dialDelayMicros, FirstDialMicros, MaxDialMicros);
        _dialMicros = NextDial(nowMicros);
        if (isIdle || host.AddressOf(keys.Peer) is not { } address || host.IsCut(keys.Peer))
        {
            return;
        }
        if (address.Address.IsIPv4MappedToIPv6)
        {
            address = new(address.Address.MapToIPv4(), address.Port);
        }
        try
        {
            Start(new RecordSocket(address.AddressFamily, keys), address, nowMicros);
        }
        catch (SocketException)
        {
            // Out of descriptors, or TCP is forbidden: datagrams go on.
        }
    }

    private void Start(RecordSocket socket, IPEndPoint? address, long nowMicros)
    {
        try
        {
            (Connection, _connectedMicros) = (new StreamConnection(socket, address, settings), nowMicros);
        }
        catch (OutOfMemoryException)
        {
            // The system refuses another thread.
            socket.Dispose();
        }
    }
}
