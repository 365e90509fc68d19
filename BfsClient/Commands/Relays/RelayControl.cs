using System.Buffers.Text;
using System.Globalization;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using BfsClient.Mount;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Statistics;

namespace BfsClient.Commands.Relays;

/// <summary>
/// Serves a relay's <see cref="ControlEndpoint"/>: one line of request, one line of answer. It returns statistics,
/// unmounts on request, since Dokan allows only administrators to unmount from outside, and forwards the operations of
/// "bfs snapshot". Those gain no rights here: whoever may connect can read the client's key. Each request has a thread
/// of its own, so that a slow one delays neither the others nor the drive.
/// </summary>
internal sealed class RelayControl : IDisposable
{
    private const string Unmount = "unmount";
    private const string UnmountLazily = "unmount lazily";
    private const string Snapshot = "snapshot";
    private const string Invoke = "invoke";
    private const string Late = "late";
    private const int MaxRequestBytes = 32 * 1024;

    private static readonly TimeSpan s_connectTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_answerTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_snapshotTimeout = TimeSpan.FromSeconds(30);

    private readonly Action<bool, Action<MountResult>> _unmount;
    private readonly Func<Task<RelaySnapshot>> _snapshot;
    private readonly Func<byte[][], CancellationToken, Task<RawReply[]>>? _invoke;
    private readonly IControlListener _listener;
    private int _connections;
    private volatile bool _ends;

    /// <param name="unmount">Unmounts, lazily or not, and reports the result.</param>
    /// <exception cref="IOException">The endpoint cannot be created.</exception>
    public RelayControl(ControlEndpoint endpoint, Action<bool, Action<MountResult>> unmount,
        Func<Task<RelaySnapshot>> snapshot, Func<byte[][], CancellationToken, Task<RawReply[]>>? invoke = null)
    {
        (_unmount, _snapshot, _invoke) = (unmount, snapshot, invoke);
        _listener = endpoint.Listen();
        new Thread(Accept) { IsBackground = true }.Start();
    }

    /// <summary>Asks a relay to unmount.</summary>
    /// <returns>An error message; empty if the drive is unmounted.</returns>
    public static string AskToUnmount(ControlEndpoint endpoint, int pid, bool lazy)
    {
        try
        {
            // No answer: the relay has unmounted and exited before it could give one.
            return AskAsync(endpoint, lazy ? UnmountLazily : Unmount, s_connectTimeout, CancellationToken.None)
                .GetAwaiter().GetResult() ?? "";
        }
        catch (TimeoutException)
        {
            return $"process {pid}, which serves the drive, does not answer";
        }
        catch (UnauthorizedAccessException)
        {
            return "another user mounted the drive: unmount it as that user or as an administrator";
        }
    }

    /// <returns>Null if the relay has ended, or is of a release that gives no such snapshot.</returns>
    /// <exception cref="TimeoutException">It does not answer in time.</exception>
    /// <exception cref="UnauthorizedAccessException">It is another user's.</exception>
    public static async Task<RelaySnapshot?> AskForSnapshotAsync(ControlEndpoint endpoint, TimeSpan timeout)
    {
        using var late = new CancellationTokenSource(timeout);
        try
        {
            return await AskAsync(endpoint, Snapshot, timeout, late.Token) is { } json
                ? JsonSerializer.Deserialize(json, SnapshotJson.Default.RelaySnapshot) : null;
        }
        catch (OperationCanceledException e)
        {
            throw new TimeoutException("the relay does not answer", e);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Has a relay send operations concurrently.</summary>
    /// <returns>Null if the relay has ended, or is of a release that does not.</returns>
    /// <exception cref="TimeoutException">The relay or the replicas do not answer in time.</exception>
    /// <exception cref="UnauthorizedAccessException">It is another user's.</exception>
    public static RawReply[]? AskToInvoke(ControlEndpoint endpoint, byte[][] operations, TimeSpan timeout)
    {
        using var silent = new CancellationTokenSource(timeout + s_connectTimeout);
        string request = string.Create(CultureInfo.InvariantCulture,
            $"{Invoke} {(int)timeout.TotalMilliseconds} {string.Join(' ', operations.Select(Convert.ToBase64String))}");
        try
        {
            // The last word shows that the answer is complete.
            return AskAsync(endpoint, request, s_connectTimeout, silent.Token).GetAwaiter().GetResult()?.Split(' ')
                switch
            {
                [Late] => throw new TimeoutException("the replicas do not answer"),
                [.. var replies, Invoke] => [.. replies.Select(Convert.FromBase64String).Select(RawReply.Decode)],
                _ => null,
            };
        }
        catch (OperationCanceledException e)
        {
            throw new TimeoutException("the mount's relay does not answer", e);
        }
    }

    public void Dispose()
    {
        _ends = true;
        // Whoever has asked to unmount must still get the answer.
        SpinWait.SpinUntil(() => Volatile.Read(ref _connections) == 0, s_answerTimeout);
        _listener.Dispose();
    }

    private static async Task<string?> AskAsync(ControlEndpoint endpoint, string request, TimeSpan connectTimeout,
        CancellationToken cancellation)
    {
        try
        {
            using Stream? stream = endpoint.Connect(connectTimeout);
            if (stream is null)
            {
                return null;
            }
            await stream.WriteAsync(Encoding.UTF8.GetBytes(request + "\n"), cancellation);
            using var reader = new StreamReader(stream, bufferSize: MaxRequestBytes);
            return await reader.ReadLineAsync(cancellation);
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static bool IsDisconnection(Exception e) =>
        e is IOException or SocketException or ObjectDisposedException or InvalidOperationException;

    private static string ReadRequest(Stream stream)
    {
        byte[] bytes = new byte[MaxRequestBytes];
        int length = 0;
        while (length < bytes.Length && !bytes.AsSpan(0, length).Contains((byte)'\n')
            && stream.Read(bytes.AsSpan(length)) is > 0 and var read)
        {
            length += read;
        }
        // A line without its end may be cut anywhere.
        int end = bytes.AsSpan(0, length).IndexOf((byte)'\n');
        return end < 0 ? "" : Encoding.ASCII.GetString(bytes, 0, end).TrimEnd('\r');
    }

    private void Accept()
    {
        while (!_ends)
        {
            try
            {
                if (Volatile.Read(ref _connections) < ControlEndpoint.MaxConnections)
                {
                    Stream stream = _listener.Accept();
                    Interlocked.Increment(ref _connections);
                    new Thread(() => Serve(stream)) { IsBackground = true }.Start();
                    continue;
                }
            }
            catch (Exception e) when (IsDisconnection(e))
            {
                // This relay is exiting, or is out of descriptors.
            }
            Thread.Sleep(100);
        }
    }

    private void Serve(Stream stream)
    {
        try
        {
            using (stream)
            {
                if (Answer(ReadRequest(stream)) is { } answer)
                {
                    stream.Write(Encoding.UTF8.GetBytes(answer + "\n"));
                }
            }
        }
        catch (Exception e) when (IsDisconnection(e))
        {
            // The requester has gone, or this relay is exiting.
        }
        finally
        {
            Interlocked.Decrement(ref _connections);
        }
    }

    private string? Answer(string request)
    {
        if (request is Unmount or UnmountLazily)
        {
            var done = new TaskCompletionSource<MountResult>();
            _unmount(request == UnmountLazily, done.SetResult);
            return done.Task.Result.Error.ReplaceLineEndings(" ");
        }
        if (request.Split(' ') is [Invoke, var millis, .. var operations])
        {
            return _invoke is not null && int.TryParse(millis, NumberStyles.None, CultureInfo.InvariantCulture,
                out int timeoutMillis) && operations.All(word => Base64.IsValid(word))
                ? Forward([.. operations.Select(Convert.FromBase64String)], timeoutMillis) : null;
        }
        return request == Snapshot && _snapshot() is var taking && taking.Wait(s_snapshotTimeout)
            ? JsonSerializer.Serialize(taking.Result, SnapshotJson.Default.RelaySnapshot) : null;
    }

    private string? Forward(byte[][] operations, int timeoutMillis)
    {
        using var late = new CancellationTokenSource();
        Task<RawReply[]> replies = _invoke!(operations, late.Token);
        if (Task.WaitAny([replies], timeoutMillis) < 0)
        {
            late.Cancel();
            return Late;
        }
        return !replies.IsCompletedSuccessfully ? null
            : string.Join(' ', replies.Result.Select(reply => Convert.ToBase64String(reply.Encode())).Append(Invoke));
    }
}
