using System.Net;
using System.Net.Sockets;

namespace BfsCore.Net.Streams;

internal enum StreamPath
{
    Open,

    /// <summary>That replica does not greet.</summary>
    Closed,

    /// <summary>It greets, but full packets are lost: an MTU black hole, or a firewall that cuts connections.</summary>
    Stalled,
}

/// <summary>
/// Tests TCP to a replica, without a key. The hello names <see cref="Sender"/> and is followed by
/// <see cref="PayloadBytes"/> zeros. The replica discards those, and answers with as many.
/// </summary>
internal static class StreamProbe
{
    /// <summary>No principal has this number.</summary>
    public const int Sender = -1;

    /// <summary>Several packets of any MTU, and more than TCP's initial window.</summary>
    public const int PayloadBytes = 32 << 10;

    public static ReadOnlyMemory<byte> Payload { get; } = new byte[PayloadBytes];

    /// <param name="timeout">For the greeting, and again for the answer.</param>
    public static async Task<StreamPath> RunAsync(IPEndPoint address, ReplicaId replica, TimeSpan timeout)
    {
        using var limit = new CancellationTokenSource(timeout);
        byte[] bytes = new byte[StreamHandshake.SizeBytes + PayloadBytes];
        StreamPath failure = StreamPath.Closed;
        try
        {
            using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(address, limit.Token).ConfigureAwait(false);
            using var stream = new NetworkStream(socket);
            await stream.ReadExactlyAsync(bytes, 0, StreamHandshake.GreetingBytes, limit.Token).ConfigureAwait(false);
            if (!StreamHandshake.IsGreeting(bytes, replica.Value))
            {
                return StreamPath.Closed;
            }
            failure = StreamPath.Stalled;
            limit.CancelAfter(timeout);
            StreamHandshake.WriteSender(bytes, Sender);
            await stream.WriteAsync(bytes.AsMemory(StreamHandshake.GreetingBytes), limit.Token).ConfigureAwait(false);
            await stream.ReadExactlyAsync(bytes, 0, PayloadBytes, limit.Token).ConfigureAwait(false);
            return StreamPath.Open;
        }
        catch (Exception e) when (e is SocketException or IOException or OperationCanceledException)
        {
            return failure;
        }
    }
}
