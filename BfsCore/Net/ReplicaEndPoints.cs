using System.Net;
using System.Net.Sockets;
using BfsCore.Hosting.Net;
using BfsCore.Net.Datagrams;

namespace BfsCore.Net;

/// <summary>
/// Where this process listens, and where it reaches each replica now. Names may have several addresses, change them,
/// have none for a while, and stand for loopback on their own machine (as /etc/hosts says on Debian). A replica's
/// addresses are tried in the order of <see cref="ReplicaAddresses"/>, beginning with an IP version that all replicas
/// have. For a socket that speaks both versions, IPv4 addresses are mapped to IPv6. Only the constructor waits for the
/// resolver.
/// </summary>
internal sealed class ReplicaEndPoints
{
    private const long RetryMillis = 1_000;

    /// <summary>How often the name of a silent replica is looked up.</summary>
    private const long LookupMillis = 5_000;

    /// <summary>How long the start waits for the remaining names once a quorum is known.</summary>
    private static readonly TimeSpan StragglerTimeout = TimeSpan.FromSeconds(1);

    private readonly ClusterConfig _config;
    private readonly Entry[] _entries;

    /// <summary>The IP version that each known replica has, IPv4 if there is a choice; null if there is none.</summary>
    private readonly AddressFamily? _family;

    /// <summary>This replica's address of the other IP version.</summary>
    private readonly IPEndPoint? _otherLocal;
    private bool _hasOtherSocket;
    private long _retryMillis;

    private sealed class Entry(string host, int port, IPEndPoint? listen)
    {
        public readonly HostName Name = HostName.Of(host);
        public readonly int Port = port;
        public readonly IPEndPoint? Listen = listen;

        /// <summary>What <see cref="Candidates"/> were made of.</summary>
        public IPAddress[]? Addresses;
        public IPEndPoint[] Candidates = [];
        public IPEndPoint? EndPoint;

        /// <summary><see cref="Poll"/> has yet to report <see cref="EndPoint"/>.</summary>
        public bool IsChanged;
        public long LookupDueMillis;
    }

    /// <param name="self">Null for a client.</param>
    /// <exception cref="TransportException">No host name resolves, or the replica cannot listen here.</exception>
    public ReplicaEndPoints(ClusterConfig config, ReplicaId? self = null)
    {
        _config = config;
        _entries = [.. config.Replicas.Select(r => new Entry(r.Host, r.Port, r.Listen))];
        AwaitLookups(config.Quorum);
        IPAddress[][] named = [.. _entries.Select(e => e.Name.Addresses)];
        IPAddress[][] found = Array.FindAll(named, all => all.Length > 0);
        string[] hosts = [.. config.Replicas.Select(r => r.Host).Distinct(StringComparer.OrdinalIgnoreCase)];
        if (found.Length == 0)
        {
            throw new TransportException($"no host of the cluster resolves ({string.Join(", ", hosts)}): check this "
                + "machine's name service, and the hosts in the cluster file");
        }
        _family = Array.Find<AddressFamily?>([AddressFamily.InterNetwork, AddressFamily.InterNetworkV6],
            family => Array.TrueForAll(found, all => Array.Exists(all, a => a.AddressFamily == family)));
        OnOneMachine = Array.TrueForAll(named, all =>
            InOrder(all, port: 0, listen: null) is [var first, ..] && IPAddress.IsLoopback(first.Address));
        (Local, _otherLocal) = self is { } id ? ListenAt(config.Replicas[id.Value], named[id.Value])
            : (new IPEndPoint(ClientAddress, 0), null);
        Array.ForEach(_entries, Refresh);
        Array.ForEach(_entries, e => e.IsChanged = false);
    }

    /// <summary>Null while the replica's name has no address.</summary>
    public IPEndPoint? this[int replica] => _entries[replica].EndPoint;

    /// <summary>The addresses from which a replica may send to <see cref="Local"/>.</summary>
    public IEnumerable<IPEndPoint> AllOf(int replica) =>
        _entries[replica].Candidates.Where(c => c.AddressFamily == Local.AddressFamily);

    /// <summary>Whether all were known to be on loopback at the start.</summary>
    public bool OnOneMachine { get; }

    /// <summary>Where this process listens.</summary>
    public IPEndPoint Local { get; }

    private IPAddress ClientAddress => !OnOneMachine || _family is null ? Wildcard : Loopback;

    private IPAddress Loopback => _family == AddressFamily.InterNetwork ? IPAddress.Loopback : IPAddress.IPv6Loopback;

    /// <summary>Of both IP versions if any replica has an IPv6 address; multicast needs an IPv4 socket.</summary>
    private IPAddress Wildcard => _family != AddressFamily.InterNetwork
        || (Socket.OSSupportsIPv6 && _config.MulticastGroup is null && Array.Exists(_entries,
            e => Array.Exists(e.Name.Addresses, a => a.AddressFamily == AddressFamily.InterNetworkV6)))
        ? IPAddress.IPv6Any : IPAddress.Any;

    /// <summary>
    /// A second socket for a replica whose name has addresses of both IP versions; null if there is no need or no way.
    /// With two sockets, unlike one on all addresses, answers come from the address that was asked.
    /// </summary>
    public UdpSocket? TryOpenOtherFamily()
    {
        try
        {
            UdpSocket? socket = _otherLocal is null ? null : new UdpSocket(_otherLocal);
            _hasOtherSocket = socket is not null;
            Array.ForEach(_entries, e => e.Addresses = null);
            return socket;
        }
        catch (SocketException)
        {
            // The others find this replica at its first address.
            return null;
        }
    }

    /// <summary>
    /// A replica is silent: it is tried at its next address, and its name is looked up again. A single address is
    /// reported too, since the channel may have followed the replica to a NAT mapping that has expired.
    /// </summary>
    public void TryNext(int replica)
    {
        Entry entry = _entries[replica];
        if (entry.Candidates is { Length: > 0 } all)
        {
            (entry.EndPoint, entry.IsChanged) = (all[(Array.IndexOf(all, entry.EndPoint) + 1) % all.Length], true);
        }
        if (Environment.TickCount64 >= entry.LookupDueMillis)
        {
            entry.LookupDueMillis = Environment.TickCount64 + LookupMillis;
            _ = entry.Name.LookUp();
        }
    }

    /// <summary>An authentic packet of a replica came from here: if that is one of its addresses, it is used.</summary>
    public void Follow(int replica, SocketAddress source)
    {
        Entry entry = _entries[replica];
        if (Array.Find(entry.Candidates, c => c.Serialize().Equals(source)) is { } heard
            && !heard.Equals(entry.EndPoint))
        {
            (entry.EndPoint, entry.IsChanged) = (heard, true);
        }
    }

    /// <summary>Another machine has taken the replica's place. The old address is dropped at once.</summary>
    public void Move(int replica, string host, int port)
    {
        Entry entry = _entries[replica] = new Entry(host, port, _config.ListenAddressOf(host, port));
        Refresh(entry);
        _ = entry.Name.LookUp();
    }

    /// <summary>Takes over the results of finished lookups, and retries names that have no address.</summary>
    /// <returns>One bit for each replica whose address has been chosen again.</returns>
    public ulong Poll()
    {
        ulong changed = 0;
        bool anyUnknown = false;
        for (int i = 0; i < _entries.Length; i++)
        {
            Entry entry = _entries[i];
            Refresh(entry);
            if (entry.IsChanged)
            {
                changed |= 1UL << i;
            }
            entry.IsChanged = false;
            anyUnknown |= entry.EndPoint is null;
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

    /// <summary>
    /// A replica listens where listen.json says; else at its own address of each IP version; else, if it has none that
    /// others can reach, on all addresses.
    /// </summary>
    private (IPEndPoint First, IPEndPoint? Other) ListenAt(ReplicaInfo self, IPAddress[] named)
    {
        if (self.Listen is { } listen)
        {
            return ReplicaAddresses.CanBind(listen.Address) ? (listen, null) : throw CannotListen(self, listen.Address,
                "choose another with");
        }
        IPEndPoint[] own = InOrder(named, self.Port, listen: null);
        if (own.Length == 0 || _family is null || (!OnOneMachine && IPAddress.IsLoopback(own[0].Address)))
        {
            return (new IPEndPoint(Wildcard, self.Port), null);
        }
        IPEndPoint[] local = Array.FindAll(own, e => ReplicaAddresses.CanBind(e.Address));
        IPEndPoint? other = Array.Find(local, e => e.AddressFamily != _family);
        if (Array.Find(local, e => e.AddressFamily == _family) is { } first)
        {
            return (first, other);
        }
        // As on cloud machines: the name is this machine's by its IPv6 address, and IPv4 is translated.
        return other is not null ? (new IPEndPoint(Wildcard, self.Port), null) : throw CannotListen(self,
            own[0].Address, $"make {self.Host} resolve to this machine; behind NAT or on a cloud address, run");
    }

    private static TransportException CannotListen(ReplicaInfo self, IPAddress address, string remedy) =>
        new($"replica {self.Id.Value} could not listen on {address}, which is no address of this machine; {remedy}: "
            + $"bfs replica listen {self.Id.Value} ADDRESS");

    private IPEndPoint[] InOrder(IPAddress[] named, int port, IPEndPoint? listen) =>
        ReplicaAddresses.InOrder(named, port, listen, _family ?? AddressFamily.InterNetwork);

    /// <summary>Takes over the name's last lookup.</summary>
    private void Refresh(Entry entry)
    {
        IPAddress[] named = entry.Name.Addresses;
        if (named == entry.Addresses)
        {
            return;
        }
        entry.Addresses = named;
        IPEndPoint[] usable = Usable(InOrder(named, entry.Port, entry.Listen));
        if (usable.Length == 0)
        {
            return;
        }
        entry.Candidates = usable;
        // Name servers rotate their answers: an address that is still listed stays.
        if (Array.IndexOf(usable, entry.EndPoint) < 0)
        {
            (entry.EndPoint, entry.IsChanged) = (usable[0], true);
        }
    }

    /// <summary>Those that this process has a socket for.</summary>
    private IPEndPoint[] Usable(IPEndPoint[] all) => Local.Address.Equals(IPAddress.IPv6Any)
        ? Array.ConvertAll(all, e => new IPEndPoint(e.Address.MapToIPv6(), e.Port))
        : Array.FindAll(all, e => _hasOtherSocket || e.AddressFamily == Local.AddressFamily);
}
