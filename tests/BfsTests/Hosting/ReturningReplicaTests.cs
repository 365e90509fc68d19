using BfsCore;
using BfsCore.Messages;
using BfsCore.Net.Channels;

namespace BfsTests.Hosting;

/// <summary>A replica is silent, but not for so long that its peer's channel gives up. Time is virtual.</summary>
public abstract class ReturningReplicaTests : IDisposable
{
    private const int Replica = 1;
    private const int Messages = 3_000;

    private readonly VirtualLink _up, _down;
    private readonly VirtualEnd _sender;
    private readonly int _senderId;
    private VirtualEnd _receiver;
    private int _sent, _arrived;
    private long _now = 1_000_000;

    protected ReturningReplicaTests(int senderId)
    {
        (_up, _down) = (new VirtualLink(() => _now), new VirtualLink(() => _now));
        _senderId = senderId;
        _sender = new VirtualEnd(senderId, Replica, new BulkActivity(), () => _now, _up.Send);
        _receiver = StartReceiver();
        Pass(100_000);
    }

    public sealed class FromReplica() : ReturningReplicaTests(0);

    public sealed class FromClient() : ReturningReplicaTests(Limits.FirstClientId);

    public void Dispose()
    {
        _sender.Dispose();
        _receiver.Dispose();
        GC.SuppressFinalize(this);
    }

    private VirtualEnd StartReceiver()
    {
        VirtualEnd receiver = new(Replica, _senderId, new BulkActivity(), () => _now, _down.Send)
        {
            OnMessage = _ => _arrived++,
        };
        VirtualEnd.Join(_sender, receiver);
        Ping(receiver);
        return receiver;
    }

    private void RestartReceiver()
    {
        _receiver.Dispose();
        _receiver = StartReceiver();
    }

    private void Ping(VirtualEnd end) => end.Channel.Ping(end, CongestionControl.MaxReceiveWindow, _now);

    private void Send(int count)
    {
        MessageTag tag = _senderId < Limits.FirstClientId ? MessageTag.Commit : MessageTag.Request;
        for (int i = 0; i < count; i++)
        {
            byte[] message = new byte[128];
            BitConverter.TryWriteBytes(message.AsSpan(120), _sent++);
            MessageHeader.Write(message, tag, 0, message.Length);
            _sender.Send(message);
        }
    }

    private void Pass(long micros)
    {
        for (long end = _now + micros; _now < end; _now += 1_000)
        {
            _sender.Exchange(_up, _down);
        }
    }

    private void SendDuringOutage(long micros)
    {
        _up.MaxDatagramBytes = 0;
        Send(Messages);
        Pass(micros);
        _up.MaxDatagramBytes = int.MaxValue;
        Assert.False(_sender.Channel.IsUnresponsive);
    }

    [Fact]
    public void A_restarted_replica_gets_only_new_messages()
    {
        SendDuringOutage(2_000_000);
        RestartReceiver();
        Pass(100_000);
        Send(1);
        Pass(5_000_000);
        Assert.Equal(1, _arrived);
    }

    [Fact]
    public void A_replica_that_was_only_unreachable_gets_all_messages()
    {
        SendDuringOutage(2_000_000);
        Ping(_receiver);
        Pass(5_000_000);
        Assert.Equal(Messages, _arrived);
    }

    [Fact]
    public void A_replica_that_restarts_within_a_second_gets_all_messages()
    {
        SendDuringOutage(500_000);
        RestartReceiver();
        Pass(5_000_000);
        Assert.Equal(Messages, _arrived);
    }
}
