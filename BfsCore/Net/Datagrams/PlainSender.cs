using System.Net;
using BfsCore.Net.Channels;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// Sends messages in plain datagrams, without a <see cref="Channel"/>: small ones in a <see cref="Bundle"/> at the end
/// of the wake-up, large ones at once, in fragments where they exceed a datagram.
/// </summary>
/// <param name="replicas">The transport's current addresses of the other replicas; null where there is none.</param>
internal sealed class PlainSender(UdpSocket socket, SocketAddress?[] replicas, MulticastPath? multicast,
    int datagramBytes, bool isClient)
{
    private readonly BundleBuffer _toAll = new();
    private readonly List<BundleBuffer> _pending = [];
    private readonly byte[] _fragmentHeader = new byte[Fragment.HeaderBytes];
    private readonly PlainAttempts _attempts = new();
    private uint _messageNumber;
    private bool _lastWentToAll;

    public void PostToReplicas(ReadOnlySpan<byte> message) => Post(_toAll, message);

    public void Post(BundleBuffer bundle, ReadOnlySpan<byte> message)
    {
        bool toAll = bundle == _toAll;
        if (isClient && (toAll != _lastWentToAll || message.Length > Bundle.MaxMessageBytes))
        {
            // A client's requests keep their order: no large one, nor one for other receivers, overtakes a bundle.
            Flush();
            _lastWentToAll = toAll;
        }
        if (message.Length > Bundle.MaxMessageBytes)
        {
            SendNow(bundle.To, message);
            return;
        }
        if (!bundle.Fits(message.Length, datagramBytes))
        {
            SendBundle(bundle);
        }
        if (!bundle.Fits(message.Length, datagramBytes))
        {
            SendNow(bundle.To, message);
            return;
        }
        if (bundle.IsEmpty && !_pending.Contains(bundle))
        {
            _pending.Add(bundle);
        }
        bundle.Add(message);
    }

    /// <summary>Queues a message in the socket, unbundled.</summary>
    public void Send(SocketAddress to, ReadOnlySpan<byte> message)
    {
        if (message.Length <= datagramBytes)
        {
            socket.Queue(to, default, message);
            return;
        }
        int step = datagramBytes - Fragment.HeaderBytes;
        int count = (message.Length + step - 1) / step;
        (uint number, int first) = message.Length > UdpSocket.MaxDatagramBytes
            ? _attempts.Next(to, message, count) : (++_messageNumber, 0);
        for (int i = 0; i < count; i++)
        {
            int offset = (first + i) % count * step;
            Fragment.WriteHeader(_fragmentHeader, number, message.Length, offset);
            socket.Queue(to, _fragmentHeader, message.Slice(offset, Math.Min(step, message.Length - offset)));
        }
    }

    public void Flush()
    {
        foreach (BundleBuffer bundle in _pending)
        {
            SendBundle(bundle);
        }
        _pending.Clear();
    }

    private void SendBundle(BundleBuffer bundle)
    {
        if (!bundle.IsEmpty)
        {
            SendNow(bundle.To, bundle.Take());
        }
    }

    /// <param name="to">Null for all other replicas.</param>
    private void SendNow(SocketAddress? to, ReadOnlySpan<byte> message)
    {
        if (to is not null)
        {
            Send(to, message);
            return;
        }
        bool isQueued = false;
        long now = 0;
        if (multicast is not null)
        {
            now = Environment.TickCount64;
            Send(multicast.Group, message);
            isQueued = true;
        }
        for (int i = 0; i < replicas.Length; i++)
        {
            if (replicas[i] is not { } address || multicast?.Reaches(i, now) == true)
            {
                continue;
            }
            if (isQueued && message.Length <= datagramBytes)
            {
                socket.QueueSame(address);
            }
            else
            {
                Send(address, message);
                isQueued = true;
            }
        }
    }
}
