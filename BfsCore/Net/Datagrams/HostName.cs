using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using BfsCore.Platform;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// A host of the cluster file and its last known addresses, shared by the whole process. Lookups run on threads of
/// their own, one at a time for each name, so a slow resolver blocks no event loop and piles up no threads. A name that
/// stops resolving keeps its addresses.
/// </summary>
internal sealed class HostName
{
    /// <summary>Longer than the 5 s that the C library waits for a dead name server before it tries the next.</summary>
    public static readonly TimeSpan FirstLookupTimeout = TimeSpan.FromSeconds(6);

    private static readonly TimeSpan RefreshTimeout = TimeSpan.FromMilliseconds(100);
    private static readonly ConcurrentDictionary<string, HostName> s_all = new(StringComparer.OrdinalIgnoreCase);

    private readonly Func<IPAddress[]>? _resolve;
    private readonly Lock _lock = new();
    private volatile IPAddress[] _addresses = [];
    private Task _lookup = Task.CompletedTask;

    /// <summary>Ends with the first lookup, or with its timeout.</summary>
    private Task? _first;

    private HostName(Func<IPAddress[]> resolve) => _resolve = resolve;

    private HostName(IPAddress literal) => _addresses = [literal];

    /// <summary>Empty until a lookup has succeeded; another array after each one that does.</summary>
    public IPAddress[] Addresses => _addresses;

    public static HostName Of(string host) => s_all.GetOrAdd(host, static name =>
        IPAddress.TryParse(name, out IPAddress? literal) ? new HostName(literal)
        : new HostName(() => Dns.GetHostAddresses(name)));

    /// <summary>Replaces the system's resolver for one name: for tests.</summary>
    public static void Define(string host, Func<IPAddress[]> resolve) => s_all[host] = new HostName(resolve);

    /// <summary>Starts a lookup unless one is in flight. The task never fails.</summary>
    public Task LookUp()
    {
        lock (_lock)
        {
            if (_resolve is not null && _lookup.IsCompleted)
            {
                _lookup = Task.Factory.StartNew(Resolve, CancellationToken.None, TaskCreationOptions.LongRunning,
                    TaskScheduler.Default);
                _first ??= _lookup.EndsWithinAsync(FirstLookupTimeout);
            }
            return _lookup;
        }
    }

    /// <summary>The current addresses, or the last known ones if the resolver fails or is slow; may be empty.</summary>
    public async Task<IPAddress[]> FindAsync()
    {
        Task lookup = LookUp();
        if (!lookup.IsCompleted)
        {
            await (_first!.IsCompleted ? lookup.EndsWithinAsync(RefreshTimeout) : _first).ConfigureAwait(false);
        }
        return _addresses;
    }

    private void Resolve()
    {
        try
        {
            if (_resolve!() is { Length: > 0 } found)
            {
                _addresses = found;
            }
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            // Unknown or malformed: the last known addresses stay.
        }
    }
}
