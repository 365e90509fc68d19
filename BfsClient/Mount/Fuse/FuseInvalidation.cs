using System.Runtime.InteropServices;

namespace BfsClient.Mount.Fuse;

/// <summary>The message that invalidates the kernel's attributes of a node, and its pages from an offset on.</summary>
/// <param name="node">The kernel's identifier of it.</param>
/// <param name="offset">Negative: the pages stay.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly struct FuseInvalidation(ulong node, long offset)
{
    public readonly FuseOutHeader Header = new()
    {
        Length = (uint)Unsafe.SizeOf<FuseInvalidation>(),
        Error = FuseConstants.NotifyInvalidateInode,
    };

    public readonly FuseNotifyInvalidateInodeOut Body = new() { NodeId = node, Offset = offset };
}
