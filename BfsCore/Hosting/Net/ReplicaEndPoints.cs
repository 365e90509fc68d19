using System.Net;
using System.Net.Sockets;

namespace BfsCore.Hosting.Net;

/// <summary>
/// Where the replicas of the cluster file are: names may have several addresses, change them, have none for a while,
/// and stand for loopback on their own machine (as /etc/hosts says on Debian). All are of one family that each known
/// replica has, IPv4 if there is a choice; where there is none, IPv4 addresses are written as IPv6 ones, for a socket
/// that speaks both. Only the constructor waits for the resolver.
/// </summary>
internal sealed class ReplicaEndPoints
{
    private const long RetryMillis = 1_000;

    /// <summary>How long the start waits for the remaining names once a quorum is known.</summary>
    private static readonly TimeSpan StragglerTimeout = TimeSpan.FromSeconds(1);

    private readonly Entry[] _entries;
    private readonly AddressFamily? _family;
    private long _retryMillis;

    private sealed class Entry(string host, int port)
    {
        public readonly HostName Name = HostName.Of(host);
        public readonly int Port = port;

        /// <summary>What <see cref="EndPoint"/> was chosen from.</summary>
        public IPAddress[]? Addresses;
        public IPEndPoint? EndPoint;
    }

    /// <exception cref="TransportException">None of the host names resolves.</exception>
    public ReplicaEndPoints(ClusterConfig config)
    {
        _entries = [.. config.Replicas.Select(r => new Entry(r.Host, r.Port))];
        AwaitLookups(config.Quorum);
        IPAddress[][] found = [.. _entries.Select(e => e.Name.Addresses).Where(all => all.Length > 0)];
        string[] hosts = [.. config.Replicas.Select(r => r.Host).Distinct(StringComparer.OrdinalIgnoreCase)];
        if (found.Length == 0)
        {
            throw new TransportException($"no host of the cluster resolves ({string.Join(", ", hosts)}): check this "
                + "machine's name service, and the hosts in the cluster file");
        }
        _family = Array.Find<AddressFamily?>([AddressFamily.InterNetwork, AddressFamily.InterNetworkV6],
            family => Array.TrueForAll(found, all => Array.Exists(all, a => a.AddressFamily == family)));
        Array.ForEach(_entries, e => Choose(e));
        OnOneMachine = Array.TrueForAll(_entries, e => e.EndPoint is { } known && IPAddress.IsLoopback(known.Address));
        HasSeveralNames = hosts.Count(host => !IPAddress.TryParse(host, out _)) > 1;
    }

    /// <summary>Null while the replica's name has no address.</summary>
    public IPEndPoint? this[int replica] => _entries[replica].EndPoint;

    /// <summary>Whether all were known to be on loopback at the start.</summary>
    public bool OnOneMachine { get; }

    /// <summary>
    /// One name can fail without the others, so <see cref="OnOneMachine"/> may differ from process to process.
    /// </summary>
    public bool HasSeveralNames { get; }

    /// <summary>Where a replica listens: at its own address, unless it has none that others can reach.</summary>
    public IPEndPoint LocalOf(ReplicaId replica) =>
        this[replica.Value] is { } named
        && (OnOneMachine || (_family is not null && !IPAddress.IsLoopback(named.Address)))
            ? named : new IPEndPoint(AnyAddress, _entries[replica.Value].Port);

    /// <summary>Where a client listens: at any port.</summary>
    public IPEndPoint LocalOfClient => new(!OnOneMachine ? AnyAddress
        : this[0]!.AddressFamily == AddressFamily.InterNetworkV6 ? IPAddress.IPv6Loopback : IPAddress.Loopback, 0);

    private IPAddress AnyAddress => _family == AddressFamily.InterNetwork ? IPAddress.Any : IPAddress.IPv6Any;

    /// <summary>Starts another lookup of a replica that is not heard.</summary>
    public void LookAgain(int replica) => _ = _entries[replica].Name.LookUp();

    /// <summary>Another machine has taken the replica's place. The old address is dropped at once.</summary>
    public void Move(int replica, string host, int port)
    {
        _entries[replica] = new Entry(host, port);
        Choose(_entries[replica]);
        LookAgain(replica);
    }

    /// <summary>Takes over the results of finished lookups, and retries names that have no address.</summary>
    /// <returns>One bit for each replica whose address has changed.</returns>
    public ulong Poll()
    {
        ulong changed = 0;
        bool anyUnknown = false;
        for (int i = 0; i < _entries.Length; i++)
        {
            changed |= Choose(_entries[i]) ? 1UL << i : 0;
            anyUnknown |= _entries[i].EndPoint is null;
        }
        if (anyUnknown && Environment.TickCount64 >= _retryMillis)
        {
            _retryMillis = Environment.TickCount64 + RetryMillis;
            foreach (Entry entry in _entries)
            {
                if (entry.EndPoint is null)
                {
                    _ = entry.Name.LookUp();
                }
            }
        }
        return changed;
    }

    /// <summary>Waits for all names, but not long for those that a quorum does not need.</summary>
    private void AwaitLookups(int quorum)
    {
        Task[] lookups = [.. _entries.Select(e => e.Name.LookUp())];
        while (Array.FindAll(lookups, l => !l.IsCompleted) is { Length: > 0 } pending)
        {
            if (_entries.Count(e => e.Name.Addresses.Length > 0) >= quorum)
            {
                Task.WaitAll(pending, StragglerTimeout);
                return;
            }
            Task.WaitAny(pending);
        }
    }

    /// <returns>Whether the entry has a new address.</returns>
    private bool Choose(Entry entry)
    {
        IPAddress[] all = entry.Name.Addresses;
        if (all == entry.Addresses)
        {
            return false;
        }
        entry.Addresses = all;
        IPAddress[] usable = Usable(all);
        // Name servers rotate their answers: an address that is still listed stays.
        if (usable.Length == 0 || Array.IndexOf(usable, entry.EndPoint?.Address) >= 0)
        {
            return false;
        }
        entry.EndPoint = new IPEndPoint(usable[0], entry.Port);
        return true;
    }

    private IPAddress[] Usable(IPAddress[] addresses) => _family is null
        ? Array.ConvertAll(addresses, a => a.MapToIPv6()) : Array.FindAll(addresses, a => a.AddressFamily == _family);
}
