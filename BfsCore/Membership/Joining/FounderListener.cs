using BfsCore.Hosting;
using BfsCore.Hosting.Net;

namespace BfsCore.Membership.Joining;

/// <summary>Hands out a founder's card where its replica will listen, on a thread of its own.</summary>
internal sealed class FounderListener : IMessageHandler, IDisposable
{
    private readonly UdpTransport _transport;
    private readonly FoundingProtocol _protocol;
    private readonly EventLoop _loop = new();
    private readonly Thread _thread;
    private volatile FounderCard _card;

    /// <exception cref="TransportException">The replica could not listen here.</exception>
    public FounderListener(ClusterConfig outline, byte[] secret, FounderCard card)
    {
        (_protocol, _card) = (new FoundingProtocol(secret), card);
        try
        {
            _transport = UdpTransport.ForReplica(outline, card.Replica);
        }
        catch (TransportException)
        {
            _loop.Dispose();
            throw;
        }
        int[] descriptors = [_transport.Descriptor, _transport.ReplicaDescriptor, _transport.OtherFamilyDescriptor];
        foreach (int descriptor in descriptors.Where(d => d >= 0))
        {
            _loop.AddReader(descriptor, () =>
            {
                _transport.Receive(this);
                _transport.Flush();
            });
        }
        _thread = new Thread(_loop.Run) { IsBackground = true };
        _thread.Start();
    }

    /// <summary>Thread-safe.</summary>
    public void Present(FounderCard card) => _card = card;

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (_protocol.TryAnswer(message, _card.Bytes) is { } answer)
        {
            _transport.Answer(source, answer);
        }
    }

    public void Dispose()
    {
        _loop.Stop();
        _thread.Join();
        _transport.Dispose();
        _loop.Dispose();
    }
}
