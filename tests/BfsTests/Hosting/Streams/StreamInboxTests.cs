using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;

namespace BfsTests.Hosting;

/// <summary>What a stream reports about its link, on which a client's timeouts rest.</summary>
public sealed class StreamInboxTests
{
    private const int MessageBytes = 64 << 10;

    private readonly StreamInbox _inbox = new();
    private long _nowMicros;

    [Fact]
    public void The_first_message_gives_the_whole_transfer_time() => Assert.Equal(200_000, Receive(200_000));

    [Fact]
    public void A_later_message_moves_the_transfer_time_by_a_quarter()
    {
        Receive(200_000);
        Assert.Equal(175_000, Receive(100_000));
    }

    /// <returns>The transfer time that the inbox then reports.</returns>
    private long Receive(long micros)
    {
        Assert.True(_inbox.TryReserve(MessageBytes, _nowMicros));
        _nowMicros += micros;
        _inbox.Add(new StreamedMessage(new PooledMessage(MessageBytes), new StreamSecret(0, 0, [])), _nowMicros);
        return _inbox.TransferMicros(_nowMicros);
    }
}
