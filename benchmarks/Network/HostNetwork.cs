using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;

namespace BfsBench;

/// <summary>Simulated hosts, each a network namespace with one device of the usual MTU.</summary>
internal sealed class HostNetwork : IDisposable
{
    /// <summary>Documentation addresses (RFC 5737): nothing that this machine talks to has one.</summary>
    private const string Prefix = "192.0.2.";
    private const string Prefix6 = "2001:db8::";

    private static readonly string s_script = Path.Combine(Project.Root, "scripts", "netns.sh");
    private static int s_devices;

    /// <summary>Has the namespaces' files; unmounting them removes the hosts.</summary>
    private readonly Scratch _scratch = new("network");
    private readonly Wire? _wire;
    private readonly int _hosts;

    /// <param name="isBridged">A bridge joins them. The <see cref="Wire"/> costs more than a fast sender.</param>
    /// <exception cref="BenchException">This machine does not let us.</exception>
    public HostNetwork(int hosts, bool isBridged = false)
    {
        _hosts = hosts;
        try
        {
            if (isBridged)
            {
                MakeBridge(hosts);
                return;
            }
            _wire = new Wire([.. Enumerable.Range(0, hosts).Select(MakeWiredHost)]);
        }
        catch (Exception)
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Why such a network cannot be created here; null if it can.</summary>
    public static string? WhyNot() => Needs.That(Posix.IsRoot, "only root can make network namespaces")
        ?? Needs.That(File.Exists("/dev/net/tun"), "there is no /dev/net/tun")
        ?? Needs.Programs("iproute2, util-linux", "ip", "nsenter");

    public Wire Wire => _wire ?? throw new InvalidOperationException("a bridge joins these hosts");

    /// <param name="host">From 0.</param>
    public static string AddressOf(int host) => Prefix + (host + 1).ToString(CultureInfo.InvariantCulture);

    /// <summary>The host's address in IPv6.</summary>
    public static string Address6Of(int host) => Prefix6 + (host + 1).ToString("x", CultureInfo.InvariantCulture);

    /// <summary>A program that sees the network of one host, and everything else of this machine.</summary>
    public ProcessStartInfo On(int host, string program, params string[] arguments) =>
        new("nsenter", [$"--net={FileOf(host)}", "setsid", program, .. arguments]);

    /// <summary>Gives a host another IPv4 address, as in another network.</summary>
    public void Move(int host) => ChildProgram.Run(On(host, "sh", "-ec",
        "ip address flush dev eth0 scope global; "
        + $"ip address add {AddressOf(host + Wire.HostsBetweenAddresses)}/24 dev eth0"));

    /// <summary>Limits both directions of a host's link to the bridge, with buffers of 100 ms.</summary>
    public void Limit(int host, int megabits)
    {
        string[] queue = ["root", "tbf", "rate", $"{megabits}mbit", "burst", "16kb", "latency", "100ms"];
        ChildProgram.Run(On(host, "tc", ["qdisc", "replace", "dev", "eth0", .. queue]));
        ChildProgram.Run(On(_hosts, "tc", ["qdisc", "replace", "dev", $"port{host}", .. queue]));
    }

    /// <summary>What a host has sent since its link was limited, with all headers from Ethernet's on.</summary>
    public long SentBytes(int host)
    {
        using var queues = JsonDocument.Parse(ChildProgram.Run(On(host, "tc", "-s", "-j", "qdisc", "show", "dev",
            "eth0")));
        return queues.RootElement[0].GetProperty("bytes").GetInt64();
    }

    /// <summary>Chooses the congestion control of all hosts' later TCP connections.</summary>
    public void UseCongestionControl(string name)
    {
        for (int host = 0; host < _hosts; host++)
        {
            ChildProgram.Run(On(host, "ip", "route", "replace", $"{Prefix}0/24", "dev", "eth0", "congctl", name));
        }
    }

    public void Dispose()
    {
        _wire?.Dispose();
        _scratch.Dispose();
    }

    private static string[] AddressesOf(int host) => [AddressOf(host) + "/24", Address6Of(host) + "/64"];

    private string FileOf(int host) => _scratch.In($"host{host}");

    /// <summary>The bridge has a namespace of its own, after those of the hosts.</summary>
    private void MakeBridge(int hosts)
    {
        ChildProgram.Run(s_script, "host", FileOf(hosts));
        ChildProgram.Run(On(hosts, s_script, "switch"));
        for (int host = 0; host < hosts; host++)
        {
            ChildProgram.Run(On(hosts, s_script, ["plug", FileOf(host), $"port{host}", .. AddressesOf(host)]));
        }
    }

    private TunDevice MakeWiredHost(int host)
    {
        try
        {
            var device =
                new TunDevice($"bfs{Environment.ProcessId % 1_000_000}n{Interlocked.Increment(ref s_devices)}");
            ChildProgram.Run(s_script, ["adopt", FileOf(host), device.Name, .. AddressesOf(host)]);
            return device;
        }
        catch (Win32Exception e)
        {
            throw new BenchException($"cannot make a network device: {e.Message}", e);
        }
    }
}
