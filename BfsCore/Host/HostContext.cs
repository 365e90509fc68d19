using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Net.Calls;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>What all parts of a replica's host share. It owns the transport, and whatever the parts open.</summary>
internal sealed class HostContext : IDisposable
{
    private readonly Stack<IDisposable> _owned = new();

    public required ClusterDirectory Directory { get; init; }

    /// <summary>The configuration that the process started with.</summary>
    public required ClusterConfig Config { get; init; }

    public required ReplicaId Id { get; init; }

    public required ServiceDefinition Service { get; init; }

    public required ILogger Logger { get; init; }

    /// <summary>To the recovery monitor; null when none started this replica.</summary>
    public required IControlChannel? Channel { get; init; }

    public required EventLoop Loop { get; init; }

    public required CallServer Calls { get; init; }

    public required StorageHost Disk { get; init; }

    public required TestHooks Tests { get; init; }

    public required UdpTransport Transport { get; init; }

    /// <summary>The monotonic time at which the replica was ready to run.</summary>
    public long StartMicros { get; set; }

    /// <summary>The monotonic time of the last tick.</summary>
    public long NowMicros { get; set; }

    /// <summary>Has a resource disposed with the host, also if the start fails half way. The last goes first.</summary>
    public T Own<T>(T resource) where T : IDisposable
    {
        _owned.Push(resource);
        return resource;
    }

    public void Dispose()
    {
        Transport.Dispose();
        while (_owned.TryPop(out IDisposable? resource))
        {
            resource.Dispose();
        }
    }
}
