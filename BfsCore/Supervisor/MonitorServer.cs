using System.Net.Sockets;
using System.Text;
using BfsCore.Platform;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>Serves the monitor's socket: on each connection one command line in, any number of lines out.</summary>
[SupportedOSPlatform("linux")]
internal sealed class MonitorServer(RecoveryMonitor monitor, Socket listener, ILogger logger) : IDisposable
{
    private const int MaxCommandBytes = 4096;
    private const int MaxConnections = 16;

    private static readonly TimeSpan CommandTimeout = TimeSpan.FromSeconds(5);

    private readonly SemaphoreSlim _connections = new(MaxConnections);

    /// <summary>Runs until the monitor exits, then answers the commands in flight.</summary>
    public async Task RunAsync()
    {
        try
        {
            while (true)
            {
                await _connections.WaitAsync(monitor.Stopping).ConfigureAwait(false);
                Socket socket = await listener.AcceptAsync(monitor.Stopping).ConfigureAwait(false);
                _ = Task.Run(() => ServeAsync(socket));
            }
        }
        catch (OperationCanceledException)
        {
            // Drain the connections.
            for (int i = 1; i < MaxConnections; i++)
            {
                await _connections.WaitAsync(CommandTimeout).ConfigureAwait(false);
            }
        }
    }

    public void Dispose() => _connections.Dispose();

    private async Task ServeAsync(Socket socket)
    {
        try
        {
            using (socket)
            {
                await using var stream = new NetworkStream(socket);
                using var timeout = new CancellationTokenSource(CommandTimeout);
                string? line = await new BoundedLines(stream, MaxCommandBytes).ReadAsync(timeout.Token)
                    .ConfigureAwait(false);
                MonitorCommand? command = line is null ? null : RecoveryJson.TryParse<MonitorCommand>(line);
                // Serialises writers. A client that does not read times out.
                var answers = new Lock();
                socket.SendTimeout = (int)CommandTimeout.TotalMilliseconds;
                void Say(MonitorLine answer)
                {
                    lock (answers)
                    {
                        Send(socket, answer);
                    }
                }
                Say(await ExecuteAsync(command, UnixSockets.PeerOf(socket), Say).ConfigureAwait(false));
            }
        }
        catch (Exception e) when (e is IOException or SocketException or OperationCanceledException)
        {
            // The client has disconnected.
        }
        finally
        {
            _connections.Release();
        }
    }

    private async Task<MonitorLine> ExecuteAsync(MonitorCommand? command, SocketPeer peer, Action<MonitorLine> say)
    {
        try
        {
            switch (command?.Command)
            {
                case MonitorCommand.Start:
                    return new MonitorLine
                    {
                        Done = true,
                        Pid = await monitor.StartAsync(say, command.Vote)
                        .ConfigureAwait(false)
                    };
                case MonitorCommand.Stop:
                    await monitor.StopAsync().ConfigureAwait(false);
                    return new MonitorLine { Done = true };
                case MonitorCommand.Recover:
                    RecoveryRecord record =
                        await monitor.RecoverAsync(new RecoveryCause("operator", Users.NameOf(peer.Uid)),
                        command.Force, say).ConfigureAwait(false);
                    return new MonitorLine { Done = record.Error is null, Error = record.Error, Record = record };
                case MonitorCommand.Status:
                    return monitor.Status;
                default:
                    return new MonitorLine { Error = "this recovery monitor does not know that command" };
            }
        }
        catch (Exception e) when (e is MonitorException or IOException or UnauthorizedAccessException)
        {
            logger.LogError("monitor: {Message}", e.Message);
            return new MonitorLine { Error = e.Message };
        }
    }

    private static void Send(Socket socket, MonitorLine line)
    {
        try
        {
            socket.SendAll(Encoding.UTF8.GetBytes(RecoveryJson.Write(line) + "\n"));
        }
        catch (SocketException)
        {
            // The client has disconnected; the command continues.
        }
    }
}
