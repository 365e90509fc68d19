using System.Runtime.InteropServices;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The ioctl(2) commands by which <c>bfs quota</c> reaches the drive through its mount: the kernel supplies the
/// credentials, and mounts need no extended attributes. Each command encodes the size of its argument.
/// </summary>
internal static class QuotaCalls
{
    /// <summary>Sets a quota: <see cref="QuotaChange"/>.</summary>
    public const uint Set = 0x4000_4201 | (QuotaChange.SizeBytes << 16);

    /// <summary>Takes a subject, and returns the body of a GetQuotas from there on.</summary>
    public const uint List = 0xc000_4202 | (ListBytes << 16);
    public const int ListBytes = 8192;

    /// <summary>Takes a directory's handle, and returns its parent's handle and its name.</summary>
    public const uint Name = 0xc000_4203 | (NameBytes << 16);
    public const int NameBytes = 512;
}

/// <param name="Kind">A <see cref="QuotaKind"/>.</param>
/// <param name="MostBytes">As for SetQuota.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct QuotaChange(uint Kind, uint Uid, ulong MostBytes, ulong MostFiles)
{
    public const int SizeBytes = 24;
}
