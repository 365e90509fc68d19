using System.Text;

namespace BfsSoak.Machines;

/// <summary>
/// A bridge with a network namespace for each machine, and their names. It exists in the sandbox only.
/// </summary>
internal sealed class Network
{
    /// <summary>Reserved for tests (RFC 2544).</summary>
    private const string Prefix = "198.18";

    private const string Domain = ".soak.test";

    private readonly Lock _lock = new();
    private readonly string _hostsFile;
    private readonly List<Machine> _machines = [];
    private readonly HashSet<Machine> _nameless = [];

    public Network(Run run)
    {
        _hostsFile = run.PathOf("hosts");
        WriteHosts();
        File.WriteAllText(run.PathOf("nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\n");
        Command.Must("sh", "-ec", $"""
            mount --bind "$0" /etc/hosts
            [ ! -e /etc/nsswitch.conf ] || mount --bind "$1" /etc/nsswitch.conf
            ip link set lo up
            ip link add name switch type bridge
            ip link set switch up
            """, _hostsFile, run.PathOf("nsswitch.conf"));
    }

    public static string HostOf(string machine) => machine + Domain;

    public static string NamespaceOf(Machine machine) => Path.Combine(machine.Directory, "net");

    public void Connect(Machine machine)
    {
        lock (_lock)
        {
            _machines.Add(machine);
            WriteHosts();
        }
        Command.Must("sh", "-ec", """
            touch "$0"
            unshare --net="$0" true
            ip link add name "$1" master switch up type veth peer name eth0 netns "$0"
            nsenter --net="$0" sh -ec "ip link set lo up; ip address add $2/16 dev eth0; ip link set eth0 up"
            """, NamespaceOf(machine), $"to-{machine.Name}", AddressOf(machine));
    }

    /// <summary>
    /// Packets in this direction vanish without an error, as they go to a hardware address that nobody has.
    /// </summary>
    public void Cut(Machine from, Machine to) => Command.Must("nsenter", $"--net={NamespaceOf(from)}", "ip",
        "neighbour", "replace", AddressOf(to), "lladdr", "02:00:00:00:00:01", "nud", "permanent", "dev", "eth0");

    public void Mend(Machine from, Machine to) => Command.Must("nsenter", $"--net={NamespaceOf(from)}", "ip",
        "neighbour", "flush", "to", AddressOf(to), "nud", "permanent", "dev", "eth0");

    public void SetResolves(Machine machine, bool resolves)
    {
        lock (_lock)
        {
            _ = resolves ? _nameless.Remove(machine) : _nameless.Add(machine);
            WriteHosts();
        }
    }

    private string AddressOf(Machine machine)
    {
        lock (_lock)
        {
            int index = _machines.IndexOf(machine);
            return $"{Prefix}.{index / 250}.{(index % 250) + 1}";
        }
    }

    /// <summary>In place, and no line moves: a lookup at the same moment finds all other names.</summary>
    private void WriteHosts()
    {
        using FileStream file = new(_hostsFile, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        file.Write(Encoding.ASCII.GetBytes("127.0.0.1 localhost\n" + string.Concat(_machines.Select(m =>
            $"{(_nameless.Contains(m) ? '#' : ' ')}{AddressOf(m)} {HostOf(m.Name)}\n"))));
    }
}
