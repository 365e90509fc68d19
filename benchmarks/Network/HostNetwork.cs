using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;

namespace BfsBench;

/// <summary>
/// Simulated hosts, each a network namespace with one device of the usual MTU. Disposing of them also kills their
/// processes.
/// </summary>
internal sealed class HostNetwork : IDisposable
{
    /// <summary>Documentation addresses (RFC 5737): nothing that this machine talks to has one.</summary>
    private const string Prefix = "192.0.2.";
    private const string Prefix6 = "2001:db8::";
    private const int Mtu = 1500;

    private static int s_made;

    private readonly string[] _names;
    private readonly string _switch;
    private readonly IDisposable _later;
    private Wire? _wire;

    /// <param name="isBridged">A bridge joins them. The <see cref="Wire"/> costs more than a fast sender.</param>
    /// <exception cref="BenchException">This machine does not let us.</exception>
    public HostNetwork(int hosts, bool isBridged = false)
    {
        string name = $"bfs{Environment.ProcessId % 1_000_000}n{Interlocked.Increment(ref s_made)}";
        _names = [.. Enumerable.Range(1, hosts).Select(i => $"{name}-{i}")];
        _switch = $"{name}-0";
        _later = CleanUp.Make(() => { }, TakeAway);
        try
        {
            if (isBridged)
            {
                MakeBridge();
                return;
            }
            _wire = new Wire([.. _names.Select((n, i) => Make(n, i + 1))]);
        }
        catch (Exception)
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Why such a network cannot be created here; null if it can.</summary>
    public static string? WhyNot() => !Posix.IsRoot ? "only root can make network namespaces"
        : !File.Exists("/dev/net/tun") ? "there is no /dev/net/tun"
        : new[] { "ip", "nsenter" }.FirstOrDefault(p => ChildProgram.Find(p) is null) is { } missing
            ? $"{missing} is missing (packages iproute2, util-linux)" : null;

    public Wire Wire => _wire ?? throw new InvalidOperationException("a bridge joins these hosts");

    /// <param name="host">From 0.</param>
    public static string AddressOf(int host) => Prefix + (host + 1).ToString(CultureInfo.InvariantCulture);

    /// <summary>The host's address in IPv6.</summary>
    public static string Address6Of(int host) => Prefix6 + (host + 1).ToString("x", CultureInfo.InvariantCulture);

    /// <summary>A program that sees the network of one host, and everything else of this machine.</summary>
    public ProcessStartInfo On(int host, string program, params string[] arguments) =>
        new("nsenter", [$"--net=/var/run/netns/{_names[host]}", "setsid", program, .. arguments]);

    /// <summary>Gives a host another IPv4 address, as in another network.</summary>
    public void Move(int host)
    {
        In(_names[host], "address", "flush", "dev", _names[host], "scope", "global");
        In(_names[host], "address", "add", AddressOf(host + Wire.HostsBetweenAddresses) + "/24", "dev", _names[host]);
    }

    private void MakeBridge()
    {
        Ip("netns", "add", _switch);
        In(_switch, "link", "add", "switch", "up", "type", "bridge");
        for (int i = 0; i < _names.Length; i++)
        {
            Ip("netns", "add", _names[i]);
            In(_switch, "link", "add", $"port{i}", "master", "switch", "up", "type", "veth", "peer", "name", _names[i],
                "netns", _names[i]);
            SetUp(_names[i], i + 1);
        }
    }

    private static TunDevice Make(string name, int number)
    {
        Ip("netns", "add", name);
        TunDevice device;
        try
        {
            device = new TunDevice(name);
        }
        catch (Win32Exception e)
        {
            throw new BenchException($"cannot make a network device: {e.Message}", e);
        }
        Ip("link", "set", name, "netns", name);
        SetUp(name, number);
        return device;
    }

    private static void SetUp(string name, int number)
    {
        In(name, "link", "set", "lo", "up");
        In(name, "link", "set", name, "mtu", Mtu.ToString(CultureInfo.InvariantCulture), "txqueuelen", "1000", "up");
        In(name, "address", "add", AddressOf(number - 1) + "/24", "dev", name);
        In(name, "address", "add", Address6Of(number - 1) + "/64", "dev", name, "nodad");
    }

    private static void In(string name, params string[] arguments) => Ip(["-n", name, .. arguments]);

    private static void Ip(params string[] arguments) => ChildProgram.Run("ip", arguments);

    public void Dispose() => _later.Dispose();

    private void TakeAway()
    {
        _wire?.Dispose();
        foreach (string name in _names.Append(_switch).Where(n => File.Exists("/var/run/netns/" + n)))
        {
            Ip("netns", "delete", name);
        }
    }
}
