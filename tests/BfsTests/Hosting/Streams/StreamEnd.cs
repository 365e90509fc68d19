using System.Net;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;

namespace BfsTests.Hosting;

/// <summary>One party's streams with a loop of their own, and a record of what would go in datagrams.</summary>
internal sealed class StreamEnd : IStreamHost, IMessageHandler, IDisposable
{
    private readonly EventLoop _loop = new();

    /// <param name="address">Where it listens; null for a client.</param>
    public StreamEnd(ClusterConfig config, int self, IPEndPoint? address, bool onOneMachine = false)
    {
        Self = self;
        Streams = new Streams(config, this, isClient: address is null, onOneMachine);
        Streams.Start(_loop, this, self, address is null ? [] : [address]);
    }

    public int Self { get; }

    public Streams Streams { get; }

    /// <summary>Where it connects to any replica.</summary>
    public IPEndPoint? Remote { get; set; }

    public bool IsCut { get; set; }

    public bool IsSlow { get; set; }

    /// <summary>A path without loss, so long that a stream may be half a minute late before it is given up.</summary>
    public LinkReport Link { get; set; } = new(Sent: 1 << 30, SentAgain: 0, 0) { LeastRoundTripMicros = 4_000_000 };

    public List<byte[]> Received { get; } = [];

    public List<byte[]> InDatagrams { get; } = [];

    public bool IsOpenTo(StreamEnd other) => Streams.To(other.Self) is not null;

    public bool TrySend(StreamEnd to, byte[] message)
    {
        PooledMessage? copy = null;
        bool isStreamed = Streams.TrySend(to.Self, message, ref copy);
        copy?.Release();
        return isStreamed;
    }

    /// <summary>One wake-up, after a millisecond at most.</summary>
    public void Step()
    {
        _loop.AddTimer(TimeSpan.FromMilliseconds(1), () => { });
        _loop.RunOnce();
        Streams.Maintain();
        Streams.Flush();
    }

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => Received.Add(message.ToArray());

    public void Dispose()
    {
        Streams.Dispose();
        _loop.Dispose();
    }

    IPEndPoint? IStreamHost.AddressOf(int replica) => Remote;

    bool IStreamHost.IsCut(int principal) => IsCut;

    SourceAddress IStreamHost.SourceOf(int principal) => default;

    LinkReport IStreamHost.LinkTo(int principal) => Link;

    bool IStreamHost.IsSlow(int principal, long nowMicros) => IsSlow;

    void IStreamHost.SendInDatagrams(int principal, ReadOnlySpan<byte> message) => InDatagrams.Add(message.ToArray());

    void IStreamHost.ReceiveDatagrams(IMessageHandler handler)
    {
    }
}
