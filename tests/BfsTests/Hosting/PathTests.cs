using BfsCore.Messages;
using BfsCore.Net.Channels;

namespace BfsTests.Hosting;

/// <summary>A channel adapts to its path's MTU and rate. Time is virtual.</summary>
public sealed class PathTests : IDisposable
{
    private readonly VirtualLink _up, _down;
    private readonly VirtualEnd _sender, _receiver;
    private readonly List<byte[]> _sent = [], _arrived = [];
    private long _now = 1_000_000;

    public PathTests()
    {
        (_up, _down) = (new VirtualLink(() => _now), new VirtualLink(() => _now));
        (_sender, _receiver) = VirtualEnd.Connect(0, _up, _down, () => _now);
        _receiver.OnMessage = _arrived.Add;
    }

    public void Dispose()
    {
        _sender.Dispose();
        _receiver.Dispose();
    }

    private void Send(int count, int bytes = 60_000)
    {
        for (int i = 0; i < count; i++)
        {
            byte[] message = new byte[bytes];
            new Random(_sent.Count).NextBytes(message);
            MessageHeader.Write(message, MessageTag.PrePrepare, 0, bytes);
            _sent.Add(message);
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

    private void AssertAllArrived() =>
        Assert.Equal(_sent.Select(Convert.ToBase64String).Order(), _arrived.Select(Convert.ToBase64String).Order());

    [Theory]
    [InlineData(1_232, false)]
    [InlineData(1_399, false)]
    [InlineData(1_400, true)]
    public void Packets_grow_only_where_a_probe_has_arrived(int maxDatagramBytes, bool grow)
    {
        _up.MaxDatagramBytes = maxDatagramBytes;
        for (int i = 0; i < 5; i++)
        {
            Send(2);
            Send(2, bytes: 1_250);
            Pass(200_000);
        }
        AssertAllArrived();
        Assert.Equal(grow, _sender.Sizes.Max() > PathMtu.BaseBytes);
        Assert.Equal(0, _sender.Channel.Report.SentAgain);
    }

    [Fact]
    public void A_black_hole_that_opens_under_queued_fragments_loses_no_message()
    {
        Send(1);
        Pass(200_000);
        Send(10);
        Pass(20_000);
        _up.MaxDatagramBytes = PathMtu.BaseBytes;
        Pass(1_000_000);
        AssertAllArrived();

        _up.MaxDatagramBytes = int.MaxValue;
        _sender.Sizes.Clear();
        Pass(30_000_000);
        for (int i = 0; i < 2; i++)
        {
            Send(1);
            Pass(100_000);
        }
        Assert.True(_sender.Sizes.Max() > PathMtu.BaseBytes);
    }

    /// <summary>The timeout has been learned on a fast link, and is far too short.</summary>
    [Fact]
    public void Packets_in_a_deep_buffer_are_not_retransmitted()
    {
        Send(10);
        Pass(500_000);
        (_up.Megabits, _up.BufferMicros) = (1, 10_000_000);
        Send(10);
        Pass(6_500_000);
        AssertAllArrived();
        Assert.Equal(0, _sender.Channel.Report.SentAgain);
    }

    [Fact]
    public void The_queue_at_a_bottleneck_stays_short_for_minutes()
    {
        (_up.Megabits, _up.BufferMicros) = (1, 10_000_000);
        Send(125);
        Pass(1_000_000);
        for (int second = 0; second < 120; second++)
        {
            Send(second % 2 * 2);
            Pass(1_000_000);
            Assert.True(_up.QueueMicros < 150_000, $"{_up.QueueMicros} us after {second} s");
        }
        Assert.InRange(_arrived.Count * 60_000, 120 * 125_000 * 8 / 10, int.MaxValue);
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(5, true)]
    [InlineData(15, false)]
    public void A_full_path_counts_as_slow_only_below_the_rate_of_a_stream(int megabits, bool isSlow)
    {
        _up.Megabits = megabits;
        Send(6 * megabits);
        Pass(2_000_000);
        Assert.Equal(isSlow, _sender.Channel.IsSlow(_now));

        Pass(6_000_000);
        Assert.False(_sender.Channel.IsSlow(_now));
    }

    [Fact]
    public void A_small_message_is_not_queued_twice_on_a_congested_path()
    {
        _up.Megabits = 1;
        Send(4);
        Pass(500_000);
        Send(1, bytes: 100);
        for (int i = 0; i < 3; i++)
        {
            Pass(10_000);
            _sender.Send(_sent[^1]);
        }
        Pass(3_000_000);
        AssertAllArrived();

        // Once it has arrived, a repetition is meant.
        _sender.Send(_sent[^1]);
        Pass(100_000);
        Assert.Equal(2, _arrived.Count(m => m.Length == 100));
    }

    [Fact]
    public void A_lost_last_packet_is_recovered_and_a_silent_peer_left_alone()
    {
        _sender.IsMute = true;
        Send(1, bytes: 100);
        Pass(10_000);
        _sender.IsMute = false;
        Pass(200_000);
        AssertAllArrived();

        _receiver.IsMute = true;
        Send(1);
        Pass(10_000_000);
        Assert.True(_sender.Channel.IsUnresponsive);
        Assert.Equal(long.MaxValue, _sender.Channel.NextDeadlineMicros);
    }
}
