using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using BfsCore.Platform;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// A second socket on a replica's port, which gets what comes from the addresses of the other replicas (pitfall 2): a
/// flood from anywhere else fills the first socket's buffer in the kernel and leaves this one alone. The kernel chooses
/// by a classic BPF program over source address and port; nobody has to configure or open another port. A datagram with
/// a forged source address gets into this lane; the network's filters have to prevent that.
/// </summary>
[System.Runtime.Versioning.UnsupportedOSPlatform("windows")]
internal static unsafe class ReplicaLane
{
    private const int SolSocket = 1;
    private const int SoReusePort = 15;
    private const int SoAttachReusePortCbpf = 51;

    /// <summary>Offsets from here are into the network header.</summary>
    private const uint NetworkHeader = unchecked((uint)-0x100000);
    private const ushort LoadWord = 0x20;
    private const ushort LoadHalf = 0x28;
    private const ushort JumpIfEqual = 0x15;
    private const ushort Return = 0x06;

    /// <summary>Sockets of a group are numbered in the order in which they joined it.</summary>
    private const uint FirstSocket = 0;
    private const uint SecondSocket = 1;

    /// <summary>
    /// Opens the lane beside a socket that is bound already (so that a second process on the same port is still
    /// refused); null where the system cannot do it, and all then comes through the one socket.
    /// </summary>
    public static UdpSocket? TryOpen(UdpSocket first, IEnumerable<IPEndPoint> others)
    {
        UdpSocket? second = null;
        try
        {
            first.Socket.SetRawSocketOption(SolSocket, SoReusePort, BitConverter.GetBytes(1));
            second = new UdpSocket(first.LocalEndPoint, s =>
                s.SetRawSocketOption(SolSocket, SoReusePort, BitConverter.GetBytes(1)));
            if (TryRoute(second, others))
            {
                return second;
            }
        }
        catch (SocketException)
        {
            // Handled below: without the program the kernel would spread datagrams over both sockets.
        }
        second?.Dispose();
        return null;
    }

    /// <summary>Sets the addresses whose datagrams go to the lane.</summary>
    public static bool TryRoute(UdpSocket lane, IEnumerable<IPEndPoint> others)
    {
        Filter[] program = Program([.. others]);
        fixed (Filter* instructions = program)
        {
            var attached = new FilterProgram { Length = (ushort)program.Length, Instructions = instructions };
            return LibC.SetSocketOption(lane.Descriptor, SolSocket, SoAttachReusePortCbpf, &attached,
                (uint)sizeof(FilterProgram)) == 0;
        }
    }

    /// <summary>
    /// For each replica: all words of its address, then its port; the first that differs leads to the next replica.
    /// </summary>
    private static Filter[] Program(IPEndPoint[] replicas)
    {
        var program = new List<Filter>();
        foreach (IPEndPoint replica in replicas)
        {
            byte[] address = (replica.Address.IsIPv4MappedToIPv6 ? replica.Address.MapToIPv4() : replica.Address)
                .GetAddressBytes();
            bool v4 = address.Length == 4;
            uint at = NetworkHeader + (v4 ? 12u : 8u);
            int words = address.Length / 4;
            for (int i = 0; i < words; i++)
            {
                // What is left to skip: the remaining words and the port, two instructions each, and the return.
                byte skip = (byte)((2 * (words - 1 - i)) + 3);
                uint word = System.Buffers.Binary.BinaryPrimitives.ReadUInt32BigEndian(address.AsSpan(4 * i));
                program.Add(new Filter(LoadWord, 0, 0, at + (uint)(4 * i)));
                program.Add(new Filter(JumpIfEqual, 0, skip, word));
            }
            program.Add(new Filter(LoadHalf, 0, 0, NetworkHeader + (v4 ? 20u : 40u)));
            program.Add(new Filter(JumpIfEqual, 0, 1, (uint)replica.Port));
            program.Add(new Filter(Return, 0, 0, SecondSocket));
        }
        program.Add(new Filter(Return, 0, 0, FirstSocket));
        return [.. program];
    }

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Filter(ushort Code, byte IfTrue, byte IfFalse, uint Operand);

    [StructLayout(LayoutKind.Sequential)]
    private struct FilterProgram
    {
        public ushort Length;
        public Filter* Instructions;
    }
}
