using System.Buffers.Binary;
using System.Globalization;
using System.Net.Sockets;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Platform;

/// <summary>The credentials of a Unix socket's peer.</summary>
internal readonly record struct SocketPeer(int Pid, uint Uid);

/// <summary>
/// Unix stream sockets. Their paths are limited to 107 bytes, so they are reached through a descriptor of their
/// directory, which may then have any name.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class UnixSockets
{
    private const int SocketLevel = 1;
    private const int PeerCredentials = 17;
    private const int CredentialBytes = 12;
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>Listens; a socket that an earlier process left there is replaced. Only the owner can connect.</summary>
    /// <exception cref="IOException">The socket cannot be created.</exception>
    public static Socket Listen(string path, int backlog)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            File.Delete(path);
            Reach(path, socket.Bind);
            // Nobody can connect before listen.
            File.SetUnixFileMode(path, OwnerOnly);
            socket.Listen(backlog);
            return socket;
        }
        catch (Exception e) when (e is SocketException or UnauthorizedAccessException)
        {
            socket.Dispose();
            throw new IOException($"cannot listen on {path}: {e.Message}", e);
        }
    }

    /// <summary>Connects; null when nobody listens there.</summary>
    /// <exception cref="IOException">Permission is denied.</exception>
    public static Socket? TryConnect(string path) => TryConnect(path, waits: true);

    /// <param name="waits">While the listener's backlog is full.</param>
    /// <exception cref="TimeoutException">It is full.</exception>
    internal static Socket? TryConnect(string path, bool waits)
    {
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) { Blocking = waits };
        try
        {
            if (File.Exists(path))
            {
                Reach(path, socket.Connect);
                socket.Blocking = true;
                return socket;
            }
        }
        catch (SocketException e) when (!waits && e.SocketErrorCode == SocketError.WouldBlock)
        {
            socket.Dispose();
            throw new TimeoutException($"{path}: no connection is accepted", e);
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.AccessDenied)
        {
            socket.Dispose();
            throw new IOException($"{path}: {e.Message}", e);
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            // A stale socket.
        }
        socket.Dispose();
        return null;
    }

    /// <summary>The process that connected (SO_PEERCRED).</summary>
    public static SocketPeer PeerOf(Socket socket)
    {
        Span<byte> credentials = stackalloc byte[CredentialBytes];
        socket.GetRawSocketOption(SocketLevel, PeerCredentials, credentials);
        return new SocketPeer(BinaryPrimitives.ReadInt32LittleEndian(credentials),
            BinaryPrimitives.ReadUInt32LittleEndian(credentials[4..]));
    }

    private static void Reach(string path, Action<System.Net.EndPoint> action)
    {
        using SafeFileHandle directory = LibC.OpenDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        nint descriptor = directory.DangerousGetHandle();
        action(new UnixDomainSocketEndPoint(
            string.Create(CultureInfo.InvariantCulture, $"/proc/self/fd/{descriptor}/{Path.GetFileName(path)}")));
    }
}
