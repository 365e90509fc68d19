using System.Net;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;

namespace BfsTests.Hosting;

/// <summary>What goes through the system together comes apart again.</summary>
public sealed class UdpSocketTests
{
    private static readonly int[] s_sizes =
    [
        .. Enumerable.Repeat(1_400, 40), 900, 1_400, 1_400, 0, 3, 3, 3, 5, 60_000, 1_401, 1_401,
        .. Enumerable.Repeat(1, 70),
    ];

    private static byte[] Content(int number, int size)
    {
        byte[] content = new byte[size];
        new Random(number).NextBytes(content);
        return content;
    }

    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("::1")]
    public void Datagrams_of_all_sizes_arrive_unchanged(string host)
    {
        using UdpSocket from = new(new IPEndPoint(IPAddress.Parse(host), 0));
        using UdpSocket first = new(new IPEndPoint(IPAddress.Parse(host), 0));
        using UdpSocket second = new(new IPEndPoint(IPAddress.Parse(host), 0));
        for (int i = 0; i < s_sizes.Length; i++)
        {
            // In runs to one, and one by one to the other.
            from.Queue(first.LocalEndPoint.Serialize(), default, Content(i, s_sizes[i]));
            if (i % 7 == 0)
            {
                from.QueueSame(second.LocalEndPoint.Serialize());
            }
        }
        from.Flush();
        Assert.Equal(0, from.Dropped);
        Check(first, from, every: 1);
        Check(second, from, every: 7);
    }

    /// <summary>The socket's own MTU stands in for a link's, which takes privileges to change.</summary>
    [Fact]
    public void Above_the_MTU_a_run_is_fragmented_and_a_probe_is_not()
    {
        Assert.SkipUnless(OperatingSystem.IsLinux(), "IPV6_MTU is Linux's");
        const int IpV6Level = 41, IpV6Mtu = 24;
        using UdpSocket from = new(new IPEndPoint(IPAddress.IPv6Loopback, 0),
            socket => socket.SetRawSocketOption(IpV6Level, IpV6Mtu, BitConverter.GetBytes(1_280)));
        using UdpSocket to = new(new IPEndPoint(IPAddress.IPv6Loopback, 0));
        from.SendUnfragmented(to.LocalEndPoint.Serialize(), Content(0, PathMtu.MaxBytes));
        Assert.Equal(1, from.Dropped);
        for (int i = 0; i < s_sizes.Length; i++)
        {
            from.Queue(to.LocalEndPoint.Serialize(), default, Content(i, s_sizes[i]));
        }
        from.Flush();
        Assert.Equal(1, from.Dropped);
        Check(to, from, every: 1);
    }

    private static void Check(UdpSocket to, UdpSocket from, int every)
    {
        int next = 0;
        for (int tries = 0; next < s_sizes.Length && tries < 1000; tries++)
        {
            int count = to.Incoming.Receive();
            for (int i = 0; i < count; i++, next += every)
            {
                Assert.Equal(from.LocalEndPoint.Serialize().Buffer.Span[..8], to.Incoming.Source(i)[..8]);
                Assert.Equal(Content(next, s_sizes[next]), to.Incoming.Datagram(i));
            }
            Thread.Sleep(count == 0 ? 1 : 0);
        }
        Assert.True(next >= s_sizes.Length, $"only {next} came");
        Assert.Equal(0, to.Incoming.Receive());
    }
}
