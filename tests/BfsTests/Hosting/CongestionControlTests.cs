using BfsCore.Net.Channels;

namespace BfsTests.Hosting;

/// <summary>The window follows the path's bandwidth-delay product.</summary>
public sealed class CongestionControlTests
{
    private const int PacketBytes = 1400;
    private const int BytesPerSecond = 50_000_000;

    private readonly CongestionControl _congestion = new(PacketBytes);
    private long _nowMicros = 1;

    public CongestionControlTests() => Measure(200, wasAlone: false, times: 100);

    /// <summary>As after a move to another network: within a second, by what is sent now and then.</summary>
    [Fact]
    public void A_longer_path_is_noticed_by_packets_that_are_alone()
    {
        long before = _congestion.WindowBytes;
        Measure(20_000, wasAlone: true, times: 30);
        Measure(20_000, wasAlone: false, times: 30);
        Assert.InRange(_congestion.WindowBytes, before + (BytesPerSecond / 50), before + (BytesPerSecond / 30));
    }

    [Fact]
    public void A_path_that_is_full_does_not_pass_for_a_longer_one()
    {
        long before = _congestion.WindowBytes;
        Measure(20_000, wasAlone: false, times: 100);
        Assert.InRange(_congestion.WindowBytes, before, before + (BytesPerSecond / 1000));
    }

    /// <summary>A machine that is busy answers late once in a while.</summary>
    [Fact]
    public void A_peer_that_is_sometimes_late_does_not_pass_for_a_longer_path()
    {
        long before = _congestion.WindowBytes;
        for (int i = 0; i < 20; i++)
        {
            Measure(20_000, wasAlone: true, times: 20);
            Measure(300, wasAlone: true, times: 1);
        }
        Assert.InRange(_congestion.WindowBytes, before, before + (BytesPerSecond / 1000));
    }

    private void Measure(long roundTripMicros, bool wasAlone, int times)
    {
        for (int i = 0; i < times; i++)
        {
            (long then, long thenMicros) = (_congestion.DeliveredBytes, _nowMicros);
            _nowMicros += roundTripMicros;
            _congestion.OnAcked((int)(roundTripMicros * BytesPerSecond / 1_000_000), _nowMicros);
            _congestion.Measured(roundTripMicros, then, thenMicros, wasAlone, _nowMicros);
        }
    }
}
