using System.Net;

namespace BfsCore.Model.Configuration;

/// <summary>A public host and port that lead to this machine through NAT, and where their replica listens.</summary>
internal sealed record ListenAddress(string Host, int Port, IPEndPoint Listen)
{
    public bool IsFor(string host, int port) => Port == port && Host.Equals(host, StringComparison.OrdinalIgnoreCase);
}
