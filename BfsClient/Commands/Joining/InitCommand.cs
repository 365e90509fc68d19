using System.Buffers.Binary;
using System.CommandLine;
using System.Security.Cryptography;
using System.Text;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Joining;

/// <summary>bfs cluster init: a cluster whose keys are all made on this machine.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class InitCommand
{
    private const int LowestPort = 7000;
    private const int PortStep = 100;

    /// <summary>Up to port 26 999, below the kernel's ephemeral ports.</summary>
    private const int PortRanges = 200;

    private readonly PlanOptions _plan = new();
    private readonly FromOptions _from;

    private readonly Option<int?> _replicas = new("--replicas")
    {
        Description = "Number of replicas: 3f+1 to tolerate f faulty ones, or 2f+1 with --tolerate crashes (default: "
            + "one for each host; on a single host 4, or 3)",
        HelpName = "N",
    };

    private readonly Option<int?> _port = new("--port")
    {
        Description = "First port, for UDP and TCP; replica N uses port BASE+N (default: free ports from 7000 on)",
        HelpName = "BASE",
    };

    private readonly Option<int> _clients = new("--clients")
    {
        Description = "Number of client keys to make here; bfs client add makes more, up to 1024",
        HelpName = "N",
        DefaultValueFactory = _ => 8,
    };

    private readonly Option<bool> _noRep = new("--no-rep") { Description = "One unreplicated server, for comparison" };

    private readonly Option<bool> _bftPk = new("--bft-pk")
    {
        Description = "Sign messages instead of using MACs (BFT-PK): slower and without recovery, for comparison",
    };

    private readonly Option<string?> _multicast = new("--multicast")
    {
        Description = "IPv4 multicast group for messages between replicas, used where it works (default: none)",
        HelpName = "239.1.2.3:7777",
    };

    private readonly Option<string> _hosts = new("--host")
    {
        Description = "Where the replicas run: one host for all, or one for each",
        HelpName = "H1,H2,..",
        DefaultValueFactory = _ => "127.0.0.1",
    };

    private InitCommand() => _from = new FromOptions(_plan);

    public static Command Create() => new InitCommand().Build();

    private Command Build()
    {
        Command command = new Command("init", "Create a cluster here: keys for all replicas and clients, and "
            + "cluster.json. For several machines, prefer \"bfs cluster create\".")
        {
            Cli.ClusterOption(), _replicas, _port, _clients, _noRep, _hosts, _multicast, _bftPk, _plan, _from,
        }.WithExamples("""
            bfs cluster init
            bfs cluster init --cluster /srv/bfs --replicas 7 --size 64G --data coded
            bfs cluster init --cluster /srv/new --replicas 7 --from /srv/bfs
            bfs cluster init --tolerate crashes --host a.example,b.example,c.example
            bfs cluster init --host a.example,b.example,c.example,d.example --port 7000
              (then copy cluster.json to each machine, and move its keys and its replica-N there)
            """);
        command.SetAction(parsed => Init(parsed));
        return command;
    }

    private ClusterPlan Plan(ParseResult parsed)
    {
        (ClusterMode mode, FaultModel faults) = (Mode(parsed), _plan.Faults(parsed));
        string[] hosts = parsed.GetValue(_hosts)!
            .Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        int replicated = hosts.Length > 1 ? hosts.Length : faults.MinReplicas();
        return new ClusterPlan
        {
            MulticastGroup = parsed.GetValue(_multicast),
            Replicas = parsed.GetValue(_replicas) ?? (mode == ClusterMode.NoRep ? 1 : replicated),
            Mode = mode,
            Tolerates = faults,
            Data = _plan.Data(parsed, mode),
            Hosts = hosts,
            Clients = parsed.GetValue(_clients),
            SpareClients = ClusterFile.MaxClients,
            // The cluster's creator must be able to use the drive.
            OwnerUid = Native.EffectiveUser(),
            OwnerGid = Native.EffectiveGroup(),
            ServiceStateBytes = _plan.SizeBytes(parsed),
        };
    }

    private ClusterMode Mode(ParseResult parsed) => (parsed.GetValue(_noRep), parsed.GetValue(_bftPk)) switch
    {
        (true, true) => throw UsageError.Of("--bft-pk and --no-rep cannot be combined"),
        (true, _) when _plan.NamesFaults(parsed) =>
            throw UsageError.Of("--no-rep is one server, which tolerates no fault: leave out --no-rep or --tolerate"),
        (_, true) when _plan.Faults(parsed) == FaultModel.Crashes =>
            throw UsageError.Of("--bft-pk signs messages against liars: leave out --bft-pk or --tolerate crashes"),
        (true, _) => ClusterMode.NoRep,
        (_, true) => ClusterMode.BftPk,
        _ => ClusterMode.Bft,
    };

    private void Init(ParseResult parsed)
    {
        (ClusterDirectory directory, ClusterPlan plan) = (Cli.Directory(parsed), Plan(parsed));
        int? port = parsed.GetValue(_port);
        if (_from.IsGiven(parsed) && plan.Mode != ClusterMode.Bft)
        {
            throw UsageError.Of("--no-rep and --bft-pk are for comparison, and cannot continue a drive");
        }
        ReplicaId[] all = [];
        ClusterConfig config;
        try
        {
            if (port is { } given)
            {
                plan = plan with { BasePort = given };
            }
            ClusterFounder.Check(plan);
            if (LocalHosts.LoopbackProblem(plan.Hosts) is { } problem)
            {
                throw UsageError.Of(problem);
            }
            if (port is null)
            {
                plan = plan with { BasePort = FindPort(directory, plan) };
            }
            if (_from.IsGiven(parsed))
            {
                all = [.. Enumerable.Range(0, plan.Replicas).Select(id => new ReplicaId(id))];
                plan = _from.Continue(parsed, directory, plan, all);
            }
            config = ClusterFounder.Create(directory, plan);
        }
        catch (ClusterFileException e) when (!File.Exists(directory.ClusterFile))
        {
            throw UsageError.Of(e.Message + PlanOptions.Alternative(plan));
        }
        Output.Say(config.Mode == ClusterMode.NoRep
            ? $"made an unreplicated server in {directory.Path}: {ByteSize.Text(config.ServiceStateBytes)}, UDP port "
                + $"{plan.BasePort}"
            : $"made a cluster in {directory.Path}: {config.N} replicas, {config.F} of which may fail, "
                + $"{ByteSize.Text(config.ServiceStateBytes)}, UDP and TCP ports {plan.BasePort} to "
                + $"{plan.BasePort + config.N - 1}");
        FaultModelText.SayCaveat(config, Output.Say);
        DataText.SayCaveat(config, Output.Say);
        if (plan.Origin is not null)
        {
            FromOptions.SayNext(directory, plan, all);
        }
        if (LocalHosts.Unresolved(plan.Hosts) is { Length: > 0 } unknown)
        {
            Output.Warn($"these names do not resolve here: {string.Join(", ", unknown)}. Add them to DNS or "
                + "/etc/hosts, or correct cluster.json before you copy it");
        }
        if (UnusedClientKeys.Advice(directory, config) is { } advice)
        {
            Output.Warn($"{advice}. With \"bfs cluster create\", no private key has to leave its machine");
        }
    }

    /// <summary>
    /// Finds ports that are free now. The search starts at a hash of the directory, so that two clusters created while
    /// neither runs can run together later.
    /// </summary>
    private static int FindPort(ClusterDirectory directory, ClusterPlan plan)
    {
        string[] local = [.. plan.Hosts.Where(LocalHosts.IsLocal)];
        int first = BinaryPrimitives.ReadUInt16LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(directory.Path)));
        for (int i = 0; i < PortRanges; i++)
        {
            int port = LowestPort + ((first + i) % PortRanges * PortStep);
            if (Array.TrueForAll(local, host => LocalHosts.PortsAreFree(host, port, plan.Replicas)))
            {
                return port;
            }
        }
        throw new CommandException($"no free UDP ports were found from {LowestPort} on; choose some with --port");
    }
}
