using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace BfsClient.Dashboard;

/// <param name="ContentPolicy">The header Content-Security-Policy.</param>
internal sealed record HttpReply(HttpStatusCode Code, string ContentType, byte[] Body,
    string ContentPolicy = "default-src 'none'")
{
    public static HttpReply Line(HttpStatusCode code, string text) =>
        new(code, "text/plain; charset=utf-8", Encoding.UTF8.GetBytes(text + "\n"));
}

/// <summary>
/// GET and HEAD, one request per connection. Not <see cref="HttpListener"/>: on Linux that binds one address of
/// "localhost" only, and answers a request that is left unanswered with an empty 200.
/// </summary>
internal sealed class HttpServer : IDisposable
{
    private const int MaxHeadBytes = 16 << 10;
    private const int MaxConnections = 256;

    /// <summary>So that one machine's idle connections keep no other out.</summary>
    private const int MaxConnectionsPerPeer = 16;

    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(10);

    private readonly List<Socket> _listeners = [];
    private readonly Func<string, HttpReply> _answer;
    private readonly SemaphoreSlim _mutex = new(1);
    private readonly List<IPAddress> _peers = [];

    /// <param name="port">0: any that is free.</param>
    /// <param name="answer">Gets a path without its query; one call at a time.</param>
    /// <param name="address">Null: 127.0.0.1 and ::1.</param>
    /// <exception cref="SocketException">The port is in use or forbidden, or the address is another's.</exception>
    public HttpServer(int port, Func<string, HttpReply> answer, IPAddress? address = null)
    {
        _answer = answer;
        try
        {
            Port = Listen(address ?? IPAddress.Loopback, port);
            if (address is null)
            {
                Listen(IPAddress.IPv6Loopback, Port);
            }
        }
        catch (SocketException e) when (Port != 0
            && e.SocketErrorCode is SocketError.AddressFamilyNotSupported or SocketError.AddressNotAvailable)
        {
            // This machine has no IPv6.
        }
        catch (SocketException)
        {
            Dispose();
            throw;
        }
    }

    public int Port { get; }

    /// <summary>Serves until it is cancelled.</summary>
    public Task RunAsync(CancellationToken end) => Task.WhenAll(_listeners.SelectMany(listener =>
        Enumerable.Range(0, MaxConnections).Select(_ => AcceptAsync(listener, end))));

    public void Dispose()
    {
        _listeners.ForEach(listener => listener.Dispose());
        _mutex.Dispose();
    }

    private int Listen(IPAddress address, int port)
    {
        var listener = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            if (address.Equals(IPAddress.IPv6Any))
            {
                listener.DualMode = true;
            }
            listener.Bind(new IPEndPoint(address, port));
            listener.Listen();
        }
        catch (SocketException)
        {
            listener.Dispose();
            throw;
        }
        _listeners.Add(listener);
        return ((IPEndPoint)listener.LocalEndPoint!).Port;
    }

    private async Task AcceptAsync(Socket listener, CancellationToken end)
    {
        while (!end.IsCancellationRequested)
        {
            try
            {
                using Socket connection = await listener.AcceptAsync(end).ConfigureAwait(false);
                await ServeIfFairAsync(connection, end).ConfigureAwait(false);
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException)
            {
                // The client has gone or is too slow, or the server ends.
            }
        }
    }

    private async Task ServeIfFairAsync(Socket connection, CancellationToken end)
    {
        IPAddress peer = ((IPEndPoint)connection.RemoteEndPoint!).Address;
        lock (_peers)
        {
            if (!IPAddress.IsLoopback(peer) && _peers.Count(peer.Equals) >= MaxConnectionsPerPeer)
            {
                return;
            }
            _peers.Add(peer);
        }
        try
        {
            await ServeAsync(connection, end).ConfigureAwait(false);
        }
        finally
        {
            lock (_peers)
            {
                _peers.Remove(peer);
            }
        }
    }

    private async Task ServeAsync(Socket connection, CancellationToken end)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(end);
        timeout.CancelAfter(s_timeout);
        string[] head = await ReadHeadAsync(connection, timeout.Token).ConfigureAwait(false);
        timeout.CancelAfter(Timeout.InfiniteTimeSpan);
        string[] request = head.Length > 0 ? head[0].Split(' ') : [];
        IPAddress local = ((IPEndPoint)connection.LocalEndPoint!).Address;
        HttpReply reply = request switch
        {
            not [_, ['/', ..], _] => HttpReply.Line(HttpStatusCode.BadRequest, "malformed request"),
            not ["GET" or "HEAD", ..] => HttpReply.Line(HttpStatusCode.MethodNotAllowed, "only GET and HEAD"),
            _ when !head.All(header => Accepts(header, local)) =>
                HttpReply.Line(HttpStatusCode.Forbidden, "use the host name localhost"),
            _ => await AnswerAsync(request[1].Split('?')[0], end).ConfigureAwait(false),
        };
        timeout.CancelAfter(s_timeout);
        await connection.SendAsync(Encode(reply, withBody: request is not ["HEAD", ..]), timeout.Token)
            .ConfigureAwait(false);
        connection.Shutdown(SocketShutdown.Send);
    }

    private async Task<HttpReply> AnswerAsync(string path, CancellationToken end)
    {
        await _mutex.WaitAsync(end).ConfigureAwait(false);
        try
        {
            return _answer(path);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // Monitoring must survive any failure, and report it.
            return HttpReply.Line(HttpStatusCode.ServiceUnavailable, "the status is unknown: " + e.Message);
        }
        finally
        {
            _mutex.Release();
        }
    }

    /// <returns>The request line and the headers; nothing if they are incomplete or too long.</returns>
    private static async Task<string[]> ReadHeadAsync(Socket connection, CancellationToken timeout)
    {
        byte[] head = new byte[MaxHeadBytes];
        for (int length = 0; length < head.Length;)
        {
            int received = await connection.ReceiveAsync(head.AsMemory(length), timeout).ConfigureAwait(false);
            if (received == 0)
            {
                break;
            }
            length += received;
            if (head.AsSpan(0, length).IndexOf("\r\n\r\n"u8) is >= 0 and var at)
            {
                return Encoding.Latin1.GetString(head, 0, at).Split("\r\n");
            }
        }
        return [];
    }

    /// <summary>
    /// Under a name of its own, a foreign web page could read what is served on loopback (DNS rebinding). The names of
    /// other addresses are not known here. Any port will do: it may have been forwarded.
    /// </summary>
    /// <param name="local">The address at which the request has arrived.</param>
    internal static bool Accepts(string header, IPAddress local)
    {
        if (!IPAddress.IsLoopback(local.IsIPv4MappedToIPv6 ? local.MapToIPv4() : local)
            || header.Split(':', 2) is not [var name, var value]
            || !name.Equals("Host", StringComparison.OrdinalIgnoreCase))
        {
            return true;
        }
        string host = value.Trim();
        int port = host.LastIndexOf(':');
        host = port > host.LastIndexOf(']') ? host[..port] : host;
        return host.Equals("localhost", StringComparison.OrdinalIgnoreCase) || IPAddress.TryParse(host, out _);
    }

    private static byte[] Encode(HttpReply reply, bool withBody)
    {
        string head = string.Create(CultureInfo.InvariantCulture, $"""
            HTTP/1.1 {(int)reply.Code} {reply.Code}
            Content-Type: {reply.ContentType}
            Content-Length: {reply.Body.Length}
            Content-Security-Policy: {reply.ContentPolicy}
            X-Content-Type-Options: nosniff
            Cache-Control: no-store
            Allow: GET, HEAD
            Connection: close


            """);
        return [.. Encoding.ASCII.GetBytes(head.ReplaceLineEndings("\r\n")), .. withBody ? reply.Body : []];
    }
}
