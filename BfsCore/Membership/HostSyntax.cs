using System.Net;
using System.Net.Sockets;
using BfsCore.Net.Datagrams;

namespace BfsCore.Membership;

/// <summary>
/// Validates a new replica host. Existing cluster files and signed changes are exempt, because earlier releases
/// accepted any text.
/// </summary>
internal static class HostSyntax
{
    private const int MaxNameLength = 253;
    private const int MaxLabelLength = 63;

    /// <inheritdoc cref="ReplicaAddresses.IsLoopback"/>
    public static bool IsLoopback(string host) => ReplicaAddresses.IsLoopback(host);

    /// <returns>Why the text cannot be a host and what to write instead; null if it can.</returns>
    public static string? Problem(string host) => host switch
    {
        "" => "a host must not be empty",
        _ when host.Any(char.IsControl) => "a host must not contain control characters",
        { Length: > MaxNameLength } => $"a host has at most {MaxNameLength} characters",
        _ => Reason(host) is { } reason ? $"host \"{host}\" {reason}" : null,
    };

    private static string? Reason(string host)
    {
        if (host.Any(c => char.IsWhiteSpace(c) || c is ';' or ','))
        {
            return "looks like a list: name one machine for each replica, separated by commas";
        }
        if (host.Contains('/', StringComparison.Ordinal))
        {
            return "is a URL or a network: give the machine's name or address alone";
        }
        if (host.Contains('@', StringComparison.Ordinal))
        {
            return "names a user: give the machine's name or address alone";
        }
        if (host.Count(c => c == ':') == 1 || host.Contains("]:", StringComparison.Ordinal))
        {
            return "has a port: give that with --port";
        }
        return IPAddress.TryParse(host, out IPAddress? address) ? AddressReason(host, address) : NameReason(host);
    }

    private static string? AddressReason(string host, IPAddress address)
    {
        bool isV4 = address.AddressFamily == AddressFamily.InterNetwork;
        if (isV4 ? host != address.ToString() : address.IsIPv4MappedToIPv6)
        {
            return $"would be read as {address.MapToIPv4()}: write an IPv4 address as four decimal numbers";
        }
        if (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any))
        {
            return "is no address that others can reach: give the public one (see also bfs replica listen)";
        }
        if (isV4 ? address.GetAddressBytes()[0] is (>= 224 and <= 239) or 255 : address.IsIPv6Multicast)
        {
            return "is a multicast or broadcast address: give the address of one machine";
        }
        return address.IsIPv6LinkLocal && !host.Contains('%', StringComparison.Ordinal)
            ? "is link-local and names no interface: give a routable address" : null;
    }

    private static string? NameReason(string host)
    {
        if (!host.All(char.IsAscii))
        {
            return "is not ASCII: write an international name in its xn-- form";
        }
        string[] labels = (host.EndsWith('.') ? host[..^1] : host).Split('.');
        return Array.TrueForAll(labels, IsLabel) && !labels[^1].All(char.IsAsciiDigit) ? null
            : "is neither an IP address nor a name of letters, digits and hyphens, with dots between its parts";
    }

    private static bool IsLabel(string label) => label.Length is > 0 and <= MaxLabelLength && label[0] != '-'
        && label.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_');
}
