using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Fuse;

namespace BfsSim.Mounts.Kernel;

/// <summary>Encodes requests as the kernel does.</summary>
internal static class FuseMessage
{
    public static byte[] Message(FuseOpcode opcode, ulong node, ulong unique, byte[] body, uint pid = 0)
    {
        FuseInHeader header = new()
        {
            Length = (uint)(Unsafe.SizeOf<FuseInHeader>() + body.Length),
            Opcode = opcode,
            Unique = unique,
            NodeId = node,
            Pid = pid,
        };
        return [.. Bytes(header), .. body];
    }

    public static byte[] Bytes<T>(T value)
        where T : unmanaged
    {
        byte[] bytes = new byte[Unsafe.SizeOf<T>()];
        MemoryMarshal.Write(bytes, in value);
        return bytes;
    }

    public static byte[] Name(string name) => [.. Encoding.UTF8.GetBytes(name), 0];
}
