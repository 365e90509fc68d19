using System.Net;
using System.Net.Sockets;

namespace BfsBench;

/// <summary>
/// Finds unused ports on loopback, each time others. A port that the kernel has chosen would not do: once it is
/// released, the kernel can give it to any socket.
/// </summary>
internal static class FreePorts
{
    // Above the ports of drives, and below the kernel's ephemeral range.
    private const int First = 27_000;
    private const int Last = 32_700;

    private static readonly Lock s_lock = new();
    private static int s_next = First + (Environment.ProcessId % 500 * 10);

    /// <summary>Returns the first of the given number of consecutive ports.</summary>
    public static int Find(int count)
    {
        using Lock.Scope scope = s_lock.EnterScope();
        for (int tries = 0; tries < Last - First; tries++)
        {
            int first = s_next;
            s_next = first + count > Last - count ? First : first + count;
            if (Enumerable.Range(first, count).All(IsFree))
            {
                return first;
            }
        }
        throw new BenchException($"there are no {count} free ports in a row from {First} to {Last}");
    }

    private static bool IsFree(int port)
    {
        try
        {
            using var udp = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            using var tcp = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            udp.Bind(new IPEndPoint(IPAddress.Loopback, port));
            tcp.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
