namespace BfsSoak.Machines;

/// <summary>
/// A bridge with a network namespace for each machine, and the faults of its links. It exists in the sandbox only.
/// </summary>
internal sealed class Network
{
    /// <summary>The address of each machine that is behind a NAT router.</summary>
    public const string PrivateAddress = "10.0.0.2";

    private const int EthernetMtu = 1500;
    private const int SmallMtu = 1280;

    private readonly Lock _lock = new();
    private readonly string _script;
    private readonly bool _hasIPv6;
    private readonly List<Attachment> _attachments = [];

    /// <summary>Faults overlap, so a route has one entry for each fault that drops its packets.</summary>
    private readonly List<(Machine From, string To)> _dropped = [];

    /// <param name="hasIPv6">Machines that are not behind NAT get an address of each IP version.</param>
    public Network(Run run, bool hasIPv6)
    {
        (_script, _hasIPv6) = (Path.GetFullPath(Path.Combine(run.Options.Scripts, "netns.sh")), hasIPv6);
        Names = new HostNames(run);
        Command.Must(_script, "switch");
    }

    public HostNames Names { get; }

    public bool HasCuts => _dropped.Count > 0;

    public static bool CanShape => Works("tc qdisc add dev lo root tbf rate 1mbit burst 16kb latency 100ms");

    public static bool CanTranslate =>
        Works("nft 'table ip nat { chain out { type nat hook postrouting priority srcnat; masquerade; }; }'");

    public static bool CanUseIPv6 => Works("ip address add 2001:db8::1/64 dev lo");

    public static string NamespaceOf(Machine machine) => Path.Combine(machine.Directory, "net");

    public void Connect(Machine machine)
    {
        Attachment attachment;
        lock (_lock)
        {
            attachment = new Attachment(machine, _attachments.Count, _hasIPv6 && !machine.IsBehindNat);
            _attachments.Add(attachment);
        }
        Names.Add(attachment);
        string[] second = attachment.IPv6 is { } address ? [$"{address}/64"] : [];
        Command.Must([_script, "plug", attachment.Edge, attachment.Port, $"{attachment.IPv4}/16", .. second]);
        if (machine.IsBehindNat)
        {
            Command.Must(_script, "nat", NamespaceOf(machine), attachment.Edge);
        }
    }

    public Attachment Of(Machine machine) => Attachments.First(a => a.Machine == machine);

    public bool IsDualStack(Machine machine) => Of(machine).IPv6 is not null;

    /// <summary>Gives a machine <see cref="Attachment.SpareAddress"/> too.</summary>
    /// <returns>The repair.</returns>
    public Action AddSpareAddress(Machine machine)
    {
        AtEdge(machine, $"ip address add {Of(machine).SpareAddress}/16 dev eth0");
        return () => AtEdge(machine, $"ip address delete {Of(machine).SpareAddress}/16 dev eth0");
    }

    /// <summary>Packets in this direction vanish without an error.</summary>
    /// <param name="onlyIPv4">IPv6 still works.</param>
    /// <returns>The repair.</returns>
    public Action Cut(Machine from, Machine to, bool onlyIPv4 = false)
    {
        string[] addresses = !onlyIPv4 && IsDualStack(from) && Of(to).IPv6 is { } second
            ? [Of(to).IPv4, second] : [Of(to).IPv4];
        foreach (string address in addresses)
        {
            _dropped.Add((from, address));
            // Nobody has this hardware address.
            AtEdge(from, $"ip neighbour replace {address} lladdr 02:00:00:00:00:01 nud permanent dev eth0");
        }
        return () => Array.ForEach(addresses, address =>
        {
            _dropped.Remove((from, address));
            if (!_dropped.Contains((from, address)))
            {
                AtEdge(from, $"ip neighbour flush to {address} nud permanent dev eth0");
            }
        });
    }

    /// <summary>Only UDP passes to a machine; open connections are hit too.</summary>
    /// <param name="blackHole">Segments vanish; otherwise they are answered with a reset.</param>
    /// <returns>The repair.</returns>
    public Action BlockTcp(Machine machine, bool blackHole)
    {
        string rule = $"iifname eth0 meta l4proto tcp {(blackHole ? "drop" : "reject with tcp reset")}";
        // Behind NAT the edge is a router, which forwards.
        AtEdge(machine, $$"""
            nft 'table inet no_tcp {
              chain in { type filter hook input priority 0; {{rule}}; }
              chain through { type filter hook forward priority 0; {{rule}}; }
            }'
            """);
        return () => AtEdge(machine, "nft delete table inet no_tcp");
    }

    /// <summary>Limits the rate of a machine's link in one direction or both.</summary>
    /// <returns>The repair.</returns>
    public Action Throttle(Machine machine, bool up, bool down, int megabits, int bufferMillis)
    {
        void Shape(string verb, string queue)
        {
            if (up)
            {
                AtEdge(machine, $"tc qdisc {verb} dev eth0 root {queue}");
            }
            if (down)
            {
                Command.Must("sh", "-ec", $"tc qdisc {verb} dev {Of(machine).Port} root {queue}");
            }
        }
        Shape("add", $"tbf rate {megabits}mbit burst 16kb latency {bufferMillis}ms");
        return () => Shape("del", "");
    }

    /// <summary>The links of these machines carry no packet above IPv6's minimum MTU.</summary>
    /// <param name="blackHole">Only the switch knows; otherwise the machine's interface has that MTU too.</param>
    /// <returns>The repair.</returns>
    public Action ShrinkMtu(Machine[] machines, bool blackHole)
    {
        void Set(int mtu, int segments)
        {
            foreach (Attachment attachment in Attachments)
            {
                // A virtual link passes a run of segments whatever their size.
                AtEdge(attachment.Machine, $"ip link set eth0 gso_max_segs {segments}");
            }
            foreach (Machine machine in machines)
            {
                Command.Must("ip", "link", "set", Of(machine).Port, "mtu", $"{mtu}");
                AtEdge(machine, $"ip link set eth0 mtu {(blackHole ? EthernetMtu : mtu)}");
            }
        }
        Set(SmallMtu, segments: 1);
        return () => Set(EthernetMtu, segments: ushort.MaxValue);
    }

    private Attachment[] Attachments
    {
        get
        {
            lock (_lock)
            {
                return [.. _attachments];
            }
        }
    }

    private static bool Works(string script) => !Command.Run("unshare", "--net", "sh", "-ec", script).Failed;

    private void AtEdge(Machine machine, string script) =>
        Command.Must("nsenter", $"--net={Of(machine).Edge}", "sh", "-ec", script);
}
