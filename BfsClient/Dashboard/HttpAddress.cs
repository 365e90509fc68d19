using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Terminal;

namespace BfsClient.Dashboard;

/// <summary>Where "bfs metrics" listens.</summary>
/// <param name="Address">Null: 127.0.0.1 and ::1.</param>
internal sealed record HttpAddress(IPAddress? Address, int Port)
{
    public const int UsualPort = 9470;

    public bool IsLoopback => Address is null || IPAddress.IsLoopback(Address);

    /// <summary>As <see cref="Parse"/> and a URL take it.</summary>
    public override string ToString() => Address is null ? $"localhost:{Port}" : $"{new IPEndPoint(Address, Port)}";

    /// <param name="option">That gave the text.</param>
    /// <param name="text">"localhost" or an IP address, with or without a port; null for the former.</param>
    /// <param name="port">From another option; null if that was not given.</param>
    /// <exception cref="CommandException">It is no such text, or the ports differ.</exception>
    public static HttpAddress Parse(string option, string? text, int? port)
    {
        const string localhost = "localhost";
        text ??= localhost;
        bool isLocalhost = text.Split(':')[0] == localhost;
        string numeric = isLocalhost ? "127.0.0.1" + text[localhost.Length..] : text;
        // The parser takes a lone port for an IPv4 address.
        if (!IPEndPoint.TryParse(numeric, out IPEndPoint? parsed)
            || (parsed.AddressFamily == AddressFamily.InterNetwork && numeric.Count('.') != 3))
        {
            throw UsageError.Of($"{option} '{text}' is not an IP address; use for example 192.0.2.7, 0.0.0.0:9470 or "
                + "[::]:9470");
        }
        if (parsed.Port != 0 && port is not null && port != parsed.Port)
        {
            throw UsageError.Of($"{option} names port {parsed.Port}, and another option port {port}; give only one");
        }
        if (parsed.Port != 0)
        {
            port = parsed.Port;
        }
        return new HttpAddress(isLocalhost ? null : parsed.Address, port ?? UsualPort);
    }
}
