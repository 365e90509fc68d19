using System.Net.Sockets;
using System.Text;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>Sends a command to the recovery monitor of a local replica.</summary>
[SupportedOSPlatform("linux")]
internal static class MonitorConnection
{
    /// <summary>A record with thousands of damaged pages fits.</summary>
    private const int MaxLineBytes = 16 << 20;

    /// <summary>Sends a command and waits for its completion.</summary>
    /// <param name="onLine">Called with the lines before the last.</param>
    /// <returns>The last line; null if no monitor listens, or it exits first.</returns>
    /// <exception cref="IOException">The monitor is another user's.</exception>
    /// <exception cref="OperationCanceledException">The wait was cancelled; the command continues.</exception>
    public static async Task<MonitorLine?> SendAsync(string path, MonitorCommand command, Action<MonitorLine> onLine,
        CancellationToken cancellation = default) =>
        await SendAsync(path, waits: true, command, onLine, cancellation).ConfigureAwait(false);

    /// <param name="waits">For a monitor that accepts no connections. That wait cannot be cancelled.</param>
    /// <exception cref="TimeoutException">It accepts none.</exception>
    internal static async Task<MonitorLine?> SendAsync(string path, bool waits, MonitorCommand command,
        Action<MonitorLine> onLine, CancellationToken cancellation)
    {
        using Socket? socket = UnixSockets.TryConnect(path, waits);
        if (socket is null)
        {
            return null;
        }
        try
        {
            await using var stream = new NetworkStream(socket);
            await stream.WriteAsync(Encoding.UTF8.GetBytes(RecoveryJson.Write(command) + "\n"), cancellation)
                .ConfigureAwait(false);
            var lines = new BoundedLines(stream, MaxLineBytes);
            while (await lines.ReadAsync(cancellation).ConfigureAwait(false) is { } text)
            {
                if (RecoveryJson.TryParse<MonitorLine>(text) is not { } line)
                {
                    continue;
                }
                if (line.IsLast)
                {
                    return line;
                }
                onLine(line);
            }
        }
        catch (Exception e) when (e is SocketException || (e is IOException && e.InnerException is SocketException))
        {
            // The monitor has exited.
        }
        return null;
    }
}
