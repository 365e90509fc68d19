using System.Runtime.InteropServices;

namespace BfsCore.Net.Datagrams;

/// <summary>Linux's struct iovec.</summary>
[StructLayout(LayoutKind.Sequential)]
internal unsafe struct IoVec
{
    public byte* Base;
    public nuint Length;
}

/// <summary>Linux's struct msghdr.</summary>
[StructLayout(LayoutKind.Sequential)]
internal unsafe struct MsgHdr
{
    /// <summary>Enough for a name of either IP version.</summary>
    public const int NameBytes = 28;

    /// <summary>The flag MSG_DONTWAIT.</summary>
    public const int DontWait = 0x40;

    public byte* Name;
    public uint NameLength;
    public IoVec* Vectors;
    public nuint VectorCount;
    public void* Control;
    public nuint ControlLength;
    public int Flags;
}

/// <summary>Linux's struct mmsghdr.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct MMsgHdr
{
    public MsgHdr Header;
    public uint Length;
}

/// <summary>A control message (cmsg(3)) with the segment size for GSO or GRO (udp(7)), and its padding.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct SegmentControl
{
    public const int UdpLevel = 17;

    /// <summary>UDP_SEGMENT and UDP_GRO.</summary>
    public const int Gso = 103, Gro = 104;

    public nuint Length;
    public int Level;
    public int Type;
    public int Value;
    public int Padding;
}
