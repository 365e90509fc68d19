using System.Net.NetworkInformation;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using BfsSoak.Checking;

namespace BfsSoak.Machines;

/// <summary>What the chosen faults need of the machines.</summary>
/// <param name="Nat">Every second replica's machine is behind a NAT router.</param>
internal readonly record struct Equipment(bool Disks, bool Clocks, bool IPv6, bool Nat, bool Lies = false);

/// <summary>Replicas on machines of their own and an administrator's machine, set up as the manual says.</summary>
internal sealed partial class Cluster : IDisposable
{
    /// <summary>For replicas that move. The NAT routers forward these ports too.</summary>
    private const int FirstSparePort = 7010;
    private const int SparePorts = 90;
    private const int FirstLoopbackPort = 27_000;

    private readonly Run _run;
    private readonly Equipment _equipment;
    private readonly string? _clockLibrary;
    private readonly List<Machine> _machines = [];
    private readonly List<Replica> _everyReplica = [];
    private StatusWatcher? _watcher;
    private Machine? _stranger;
    private int _portsUsed;

    public Cluster(Run run, Equipment equipment)
    {
        (_run, _equipment) = (run, equipment);
        Network = run.Options.Isolated ? new Network(run, equipment.IPv6) : null;
        _clockLibrary = equipment.Clocks ? FakeClock.Build(run) : null;
        if (equipment.Lies)
        {
            Environment.SetEnvironmentVariable("BFS_TEST_FAULTS", "1");
        }
        Admin = AddMachine("admin", withDisk: false);
        Absent = AddMachine("fresh", withDisk: false);
        Replicas = [.. Enumerable.Range(0, N).Select(AddReplica)];
        Administration = new Administration(run, this);
    }

    public ClusterShape Shape => _run.Options.Shape;

    public int N => Shape.N;

    public Network? Network { get; }

    /// <summary>It keeps the replicas' keys, as a backup for lost disks.</summary>
    public Machine Admin { get; }

    public Administration Administration { get; }

    /// <summary>A client's machine that stays away until the end, and misses the last replacement.</summary>
    public Machine Absent { get; }

    public Replica[] Replicas { get; }

    /// <summary>Including those that were replaced.</summary>
    public IReadOnlyList<Replica> EveryReplica => _everyReplica;

    public IReadOnlyList<Machine> Machines => _machines;

    public int SpareClients { get; private set; }

    public Status? Status => _watcher?.Latest;

    /// <summary>
    /// How many recoveries the monitors have begun on schedule, as of the last <see cref="Inspect"/>.
    /// </summary>
    public int ScheduledRecoveries => _everyReplica.Sum(r => ScheduledRecovery().Count(r.Log));

    public void Start(bool scheduledRecoveries)
    {
        string[] hosts = Network is null
            ? [] : ["--port", "7000", "--host", string.Join(',', Replicas.Select(r => HostNames.Of(r.Machine)))];
        string[] data = _run.Options.Data is { } layout ? ["--data", layout] : [];
        if (Admin.Bfs("cluster init", ["--size", _run.Options.FirstSize, .. hosts, .. Shape.Options, .. data])
            is { Failed: true } failed)
        {
            throw new SoakFailure(failed.Output);
        }
        JsonNode config = JsonNode.Parse(File.ReadAllText(Admin.PathOf("cluster.json")))!;
        config["watchdogSeconds"] = scheduledRecoveries ? _run.Options.WindowSeconds : 0;
        config["recoveryAlarmSeconds"] = _run.Options.WindowSeconds;
        if (_run.Options.SyncVotes)
        {
            config["syncVotes"] = true;
            _run.Say("the replicas sync every vote");
        }
        if (_run.Options.Searches)
        {
            // The capture then shows what the replicas see.
            config["encryption"] = "never";
        }
        SpareClients = config["spareClients"]?.GetValue<int>() ?? 0;
        File.WriteAllText(Admin.PathOf("cluster.json"),
            config.ToJsonString(new JsonSerializerOptions { WriteIndented = true }));
        Admin.Give(Absent, "cluster.json");
        Run.InParallel(Replicas, replica =>
        {
            Admin.Give(replica.Machine, "cluster.json", replica.Key, replica.Directory);
            Directory.Delete(Admin.PathOf(replica.Directory), recursive: true);
            replica.SetListenAddress();
            replica.Start();
        });
        Watch();
    }

    public Machine AddMachine(string name, bool withDisk, bool behindNat = false)
    {
        var machine = new Machine(_run, name, Network, withDisk, behindNat, _clockLibrary);
        _machines.Add(machine);
        return machine;
    }

    /// <summary>A machine that is no member, with an empty cluster directory.</summary>
    public Machine NewStranger(bool knowsCluster)
    {
        _stranger ??= AddMachine("stranger", withDisk: false);
        Directory.Delete(_stranger.Home, recursive: true);
        Directory.CreateDirectory(_stranger.Home);
        if (knowsCluster)
        {
            Admin.Give(_stranger, "cluster.json", "members");
        }
        return _stranger;
    }

    /// <summary>What the manual says for a lost disk or a new machine.</summary>
    public void Provision(Replica replica)
    {
        Admin.Give(replica.Machine, "cluster.json", "members", replica.Key);
        replica.SetListenAddress();
    }

    /// <summary>Puts a new machine in a replica's place and starts it. The old one is left as it is.</summary>
    public Replica Replace(int id)
    {
        Replica successor = AddReplica(id);
        Readdress("replica replace", id, PlaceOf(successor));
        Provision(successor);
        return Install(successor);
    }

    /// <summary>The same, but the new machine makes its own key.</summary>
    public Replica ReplaceByInvitation(int id)
    {
        Replica successor = AddReplica(id);
        string invitation = Administration.InvitationIn(Readdress("replica invite", id, PlaceOf(successor)));
        successor.Machine.Insist("join",
            successor.Machine.IsBehindNat ? [invitation, "--listen", "0.0.0.0"] : [invitation]);
        successor.Machine.Give(Admin, "members", successor.Key);
        return Install(successor);
    }

    /// <summary>To another port or address of its machine. The replica restarts by itself.</summary>
    public void MoveInPlace(int id, params string[] place)
    {
        int? before = Replicas[id].Pid;
        Readdress("replica move", id, place);
        _run.Await($"replica {id} to restart", () => Replicas[id].Pid is { } pid && pid != before ? null : $"{Status}");
        Watch();
    }

    /// <summary>Its key and state go with it.</summary>
    public Replica MoveToNewMachine(int id)
    {
        (Replica old, Replica moved) = (Replicas[id], AddReplica(id));
        Readdress("replica move", id, PlaceOf(moved));
        old.Stop();
        old.Crash();
        old.CollectLog();
        // Otherwise its lines would be collected twice.
        File.Delete(old.Machine.PathOf($"{old.Directory}/replica.log"));
        old.Machine.Give(moved.Machine, old.Directory);
        old.Machine.Disk?.Remove();
        Provision(moved);
        return Install(moved);
    }

    /// <summary>Gives a replica a wrong host with --force, which must still warn of it.</summary>
    public void Mistype(string command, int id, string host)
    {
        string said = Readdress(command, id, ["--host", host, "--force"]);
        if (!Regex.IsMatch(said, "warning: .*(does not resolve|no machine responds)"))
        {
            throw new SoakFailure($"bfs {command} --force did not warn of {host}: {said}");
        }
    }

    /// <summary>What the manual says after a move to a wrong address.</summary>
    public void MoveBack(Replica replica)
    {
        Readdress("replica move", replica.Id, ["--host", HostOf(replica)]);
        Install(replica);
    }

    /// <summary>Asks for the status on a machine, and checks its charges.</summary>
    public Charge[] ChargesOn(Machine machine)
    {
        using var status = JsonDocument.Parse(
            machine.Insist("status", "--json").Split('\n').Single(line => line.StartsWith('{')));
        return _run.CheckCharges(status.RootElement);
    }

    public string HostOf(Replica replica) => Network is null ? "127.0.0.1" : HostNames.Of(replica.Machine);

    public string NewPort() => $"{(Network is null ? FreePort() : FirstSparePort + (_portsUsed++ % SparePorts))}";

    /// <summary>Starts the replicas that faults took down, unless another fault is in the way.</summary>
    public void StartReplicas() =>
        Run.InParallel(Replicas.Where(r => r is { IsDown: true, Obstacles: 0 }), r => r.Start());

    /// <summary>A condition for <see cref="Run.Await"/>: all take part, hear each other and have caught up.</summary>
    public Func<string?> CaughtUp()
    {
        // A sample takes about a second, so the next may show the time before this call.
        double from = _run.History.Seconds + 0.5;
        long? target = null;
        return () =>
        {
            if (Status is not { } status || status.Seconds < from)
            {
                return "no status";
            }
            // After a rollback the replicas go on from a lower number.
            target = Math.Min(target ?? long.MaxValue, status.Replicas.Max(r => r.Executed)) is var most and >= 0
                ? most : null;
            return status.Replicas.All(r => r.Is is "active" or "active, primary" && r.Executed >= target)
                ? null : status.ToString();
        };
    }

    /// <summary>What the manual says after a loss of fragments, before the next replica may lose its own.</summary>
    public void AwaitRepair()
    {
        if (_run.Options.HasChunks)
        {
            Admin.Insist("status", "--wait", "30");
        }
    }

    /// <summary>The output of "bfs sessions --json", also if it has failed.</summary>
    public string Sessions() => Admin.Bfs("sessions", "--json").Output;

    /// <summary>Fails if a process has crashed or a state was set aside: the soak damages none.</summary>
    public void Inspect()
    {
        foreach (Replica replica in Replicas)
        {
            replica.CollectLog();
            if (replica.StateSetAside() is [string aside, ..])
            {
                throw new SoakFailure($"the healthy state of replica {replica.Id} was set aside in {aside}");
            }
            if (Crash().Match(replica.Log) is { Success: true } crash)
            {
                throw new SoakFailure($"replica {replica.Id} has crashed: {crash.Value}");
            }
        }
        foreach (Machine machine in Machines)
        {
            machine.RecordOvertakings();
        }
        // A mount survives these, and a fault may excuse the EIO that the program got.
        if (Machines.FirstOrDefault(m => m.RelayLog.Contains("internal error", StringComparison.Ordinal)) is { } client)
        {
            throw new SoakFailure($"the relay of machine {client.Name} has logged an internal error");
        }
    }

    public void Dispose() => _watcher?.Dispose();

    /// <summary>Below the ephemeral range, from which the kernel could give it to any socket meanwhile.</summary>
    private int FreePort()
    {
        HashSet<int> used = [.. IPGlobalProperties.GetIPGlobalProperties().GetActiveUdpListeners().Select(l => l.Port)];
        int first = FirstLoopbackPort + (Environment.ProcessId % 50 * 100) + (_portsUsed++ % SparePorts);
        return Enumerable.Range(first, SparePorts).First(port => !used.Contains(port));
    }

    private string[] PlaceOf(Replica replica) =>
        Network is null ? ["--host", HostOf(replica), "--port", NewPort()] : ["--host", HostOf(replica)];

    /// <summary>The absent machine misses this change, but none before it.</summary>
    private string Readdress(string command, int id, string[] place)
    {
        Admin.Give(Absent, "cluster.json", "members");
        return Administration.Decide(command, [$"{id}", .. place]);
    }

    private Replica Install(Replica successor)
    {
        Replicas[successor.Id] = successor;
        successor.Start();
        Watch();
        return successor;
    }

    private Replica AddReplica(int id)
    {
        int number = _everyReplica.Count;
        var replica = new Replica(_run, id,
            AddMachine($"m{number}", _equipment.Disks, behindNat: _equipment.Nat && number % 2 == 1));
        _everyReplica.Add(replica);
        return replica;
    }

    private void Watch()
    {
        _watcher?.Dispose();
        _watcher = new StatusWatcher(_run, Admin);
    }

    [GeneratedRegex("recovers replica [0-9]+: watchdog")]
    private static partial Regex ScheduledRecovery();

    [GeneratedRegex("(Unhandled exception|replica [0-9]+ fails:|the watchdog fails:).*")]
    private static partial Regex Crash();
}
