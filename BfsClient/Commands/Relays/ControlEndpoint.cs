using System.Globalization;
using System.IO.Pipes;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsClient.Commands.Relays;

/// <summary>Accepts the connections to a <see cref="ControlEndpoint"/>.</summary>
internal interface IControlListener : IDisposable
{
    /// <summary>Blocks until somebody connects.</summary>
    Stream Accept();
}

/// <summary>Where a relay takes requests from its user and from root or administrators, and from nobody else.</summary>
internal abstract class ControlEndpoint
{
    /// <summary>Requests that a relay serves at once.</summary>
    public const int MaxConnections = 8;

    public static ControlEndpoint Of(ClusterDirectory directory, ClientId client, int pid) => OperatingSystem.IsLinux()
        ? new SocketEndpoint(Path.Combine(directory.Clients, $"{client.Value}.sock")) : new PipeEndpoint(pid);

    /// <exception cref="IOException">It cannot be created.</exception>
    public abstract IControlListener Listen();

    /// <returns>Null if nobody listens there.</returns>
    /// <exception cref="TimeoutException">The relay accepts no connections.</exception>
    /// <exception cref="UnauthorizedAccessException">It is another user's.</exception>
    public abstract Stream? Connect(TimeSpan timeout);
}

/// <summary>A Unix socket of mode 0600 beside the client's lock.</summary>
[SupportedOSPlatform("linux")]
internal sealed class SocketEndpoint(string path) : ControlEndpoint
{
    /// <summary>A peer that neither asks nor reads is dropped after this.</summary>
    private const int PeerTimeoutMillis = 5_000;

    public override IControlListener Listen() => new Listener(UnixSockets.Listen(path, backlog: 64), path);

    public override Stream? Connect(TimeSpan timeout)
    {
        try
        {
            return UnixSockets.TryConnect(path, waits: false) is { } socket
                ? new NetworkStream(socket, ownsSocket: true) : null;
        }
        catch (IOException e)
        {
            throw new UnauthorizedAccessException(e.Message, e);
        }
    }

    private sealed class Listener(Socket socket, string path) : IControlListener
    {
        public Stream Accept() => new NetworkStream(socket.Accept(), ownsSocket: true)
        {
            ReadTimeout = PeerTimeoutMillis,
            WriteTimeout = PeerTimeoutMillis,
        };

        public void Dispose()
        {
            socket.Dispose();
            if (File.Exists(path))
            {
                File.Delete(path);
            }
        }
    }
}

/// <summary>A named pipe of Windows, which by default only its creator and administrators may write.</summary>
internal sealed class PipeEndpoint(int pid) : ControlEndpoint
{
    public string Name { get; } = string.Create(CultureInfo.InvariantCulture, $"bfs-relay-{pid}");

    public override IControlListener Listen() => new Listener(Name);

    public override Stream Connect(TimeSpan timeout)
    {
        var pipe = new NamedPipeClientStream(".", Name, PipeDirection.InOut, PipeOptions.Asynchronous);
        try
        {
            pipe.Connect(timeout);
            return pipe;
        }
        catch
        {
            pipe.Dispose();
            throw;
        }
    }

    /// <summary>One instance always waits, so that the name stays this process's.</summary>
    private sealed class Listener(string name) : IControlListener
    {
        private NamedPipeServerStream _next = Create(name);

        public Stream Accept()
        {
            NamedPipeServerStream pipe = _next;
            try
            {
                pipe.WaitForConnection();
            }
            catch (IOException)
            {
                // The peer has left already, as the first read will show.
            }
            _next = Create(name);
            return pipe;
        }

        public void Dispose() => _next.Dispose();

        private static NamedPipeServerStream Create(string name) =>
            new(name, PipeDirection.InOut, NamedPipeServerStream.MaxAllowedServerInstances);
    }
}
