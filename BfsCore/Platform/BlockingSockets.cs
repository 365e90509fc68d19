using System.Net.Sockets;

namespace BfsCore.Platform;

/// <summary>Whole buffers over blocking stream sockets.</summary>
internal static class BlockingSockets
{
    public static void SendAll(this Socket socket, ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            bytes = bytes[socket.Send(bytes)..];
        }
    }

    /// <returns>False if the peer closes the connection first.</returns>
    public static bool TryFill(this Socket socket, Span<byte> bytes)
    {
        while (!bytes.IsEmpty && socket.Receive(bytes) is > 0 and var count)
        {
            bytes = bytes[count..];
        }
        return bytes.IsEmpty;
    }
}
