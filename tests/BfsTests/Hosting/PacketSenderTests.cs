using BfsCore.Messages;
using BfsCore.Net.Channels;

namespace BfsTests.Hosting;

/// <summary>A peer decides when it acknowledges what, and so what the sender measures.</summary>
public sealed class PacketSenderTests
{
    private readonly Stack<PacketBody> _spare = new();
    private readonly ReceivedNumbers _received = new(incarnation: 0);
    private readonly PacketSender _sender;
    private long _nowMicros = 1;

    public PacketSenderTests() => _sender = new PacketSender(_spare, isClient: false);

    /// <summary>The window is the highest rate times the least round trip.</summary>
    [Fact]
    public void A_peer_that_acknowledges_fast_and_then_hours_late_does_not_overflow_the_window()
    {
        for (int i = 0; i < 100; i++)
        {
            Send();
        }
        Acknowledge(upTo: _sender.Next - 1, afterMicros: 500);
        // Pings become rare enough for the packet numbers to last.
        Acknowledge(Send(), afterMicros: 150_000);
        (long first, long second) = (Send(), Send());
        Acknowledge(first, afterMicros: 10 * TimeSpan.MicrosecondsPerHour);
        Acknowledge(second, afterMicros: 11_000_000);

        Acknowledge(upTo: _sender.Next - 1, afterMicros: 500);
        _sender.Add(new byte[64], _nowMicros);
        Assert.True(_sender.TryTake(_nowMicros, out _));
    }

    /// <summary>Urgent messages pass the lost packets, and then join them.</summary>
    [Fact]
    public void A_peer_that_reports_all_data_as_lost_does_not_fill_the_memory()
    {
        byte[] message = new byte[1_100];
        MessageHeader.Write(message, MessageTag.Reply, 0, message.Length);
        for (int round = 0; round < 3_000; round++)
        {
            _nowMicros += 100_000;
            _sender.OnReceiveWindow(127 + (round % 2));
            for (int i = 0; i < 8; i++)
            {
                BitConverter.TryWriteBytes(message.AsSpan(8), (round * 8) + i);
                _sender.Add(message, _nowMicros);
            }
            while (_sender.TryTake(_nowMicros, out PacketBody body))
            {
                _sender.Send(body, _nowMicros);
            }
            for (int i = 0; i < 3; i++)
            {
                _received.Add(_sender.SendUntracked());
            }
            Acknowledge(_received.Latest, afterMicros: 0);
        }

        _sender.Clear();
        Assert.InRange(_spare.Count, 1, 10_000);
    }

    private long Send()
    {
        PacketBody body = PacketBody.Take(_spare, PacketKind.Messages);
        body.Append(new byte[1_100]);
        return _sender.Send(body, _nowMicros);
    }

    private void Acknowledge(long upTo, long afterMicros)
    {
        _nowMicros += afterMicros;
        while (_sender.TimerMicros is var due && due <= _nowMicros)
        {
            if (_sender.OnTimer(due))
            {
                _sender.Send(PacketBody.Take(_spare, PacketKind.Ping), due);
            }
        }
        while (_received.Latest < upTo)
        {
            _received.Add(_received.Latest + 1);
        }
        byte[] bytes = new byte[PacketAck.MaxBytes];
        PacketAck.Write(bytes, AckRequest.None, CongestionControl.MaxReceiveWindow, PacketAck.MaxWords, _received,
            delayMicros: 0);
        ReadOnlySpan<byte> contents = bytes;
        Assert.True(PacketAck.TryTake(ref contents, out PacketAck ack));
        _sender.OnAck(ack, _nowMicros, isBulkActive: false);
    }
}
