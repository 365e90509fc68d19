using System.CommandLine;
using System.Security.Cryptography;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Joining;

/// <summary>bfs cluster create: a cluster whose machines make their own keys.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class CreateCommand
{
    private readonly PlacementOptions _placement = new();
    private readonly ExpiresOption _expires = new();
    private readonly PlanOptions _plan = new();
    private readonly FromOptions _from;

    private readonly Option<string[]> _hosts = new("--hosts", "--host")
    {
        Description = "The public name or address of each replica's machine: 4, 7, 10, ... of them, or 3, 5, 7, ... "
            + "with --tolerate crashes",
        HelpName = "H1,H2,..",
        AllowMultipleArgumentsPerToken = true,
        Required = true,
    };

    private readonly Option<int> _port = new("--port")
    {
        Description = "First port, for UDP and TCP; replica N uses port BASE+N",
        HelpName = "BASE",
        DefaultValueFactory = _ => 7000,
    };

    private readonly Option<int> _clients = new("--clients")
    {
        Description = "How many clients can be members at the same time; at most 1024",
        HelpName = "N",
        DefaultValueFactory = _ => ClusterFile.MaxClients,
    };

    private readonly Option<string?> _owner = new("--owner")
    {
        Description = "The owner of the drive's root directory (default: everybody may create files there, as in /tmp)",
        HelpName = "USER[:GROUP]",
    };

    private readonly Option<int?> _signatures = new("--signatures")
    {
        Description = "Each host's operator is an administrator, and so many must sign a change (default: f+1 if "
            + "this machine is one of several hosts; otherwise, and with --tolerate crashes, you are the only "
            + "administrator)",
        HelpName = "K",
    };

    private readonly Option<string[]> _publicKeys = new("--public-keys", "--public-key")
    {
        Description = "Offline, instead of an invitation: what \"bfs key\" prints on each host, in their order",
        HelpName = "KEY",
        AllowMultipleArgumentsPerToken = true,
    };

    private readonly Option<string[]> _administrators = new("--administrators")
    {
        Description = "With --public-keys: what \"bfs administrator key\" prints for each administrator (default: "
            + "you, unless this machine is a host)",
        HelpName = "NAME=KEY",
        AllowMultipleArgumentsPerToken = true,
    };

    private CreateCommand() => _from = new FromOptions(_plan);

    public static Command Create() => new CreateCommand().Build();

    /// <summary>By default, a creator that is a host shares the administration with the other hosts.</summary>
    public static FoundingInvitation WithSigners(FoundingInvitation terms, int ownReplicas)
    {
        int needed = SignatureRule.Needed(terms.Outline(), ownReplicas);
        return terms.Signatures == 0 && ownReplicas > 0 && needed > 1 ? terms with { Signatures = needed } : terms;
    }

    private Command Build()
    {
        Command command = new Command("create", "Create a cluster on several machines: print an invitation for \"bfs "
            + "join\" on each of them, and wait for them. No private key leaves its machine.")
        {
            Cli.ClusterOption(), _hosts, _port, _clients, _owner, _signatures, _publicKeys, _administrators, _plan,
            _from, _expires, _placement,
        }.WithExamples("""
            bfs cluster create --hosts a.example,b.example,c.example,d.example
            bfs cluster create --hosts a.example,b.example,c.example,d.example --signatures 3 --size 500G
            bfs cluster create --hosts a.example,b.example,c.example,d.example --data coded
            bfs cluster create --hosts a.example,b.example,c.example --tolerate crashes
            bfs cluster create --cluster /srv/new --hosts a.example,e.example,f.example,g.example --from /srv/bfs
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            FoundingInvitation terms = Terms(parsed);
            if (new Installation(directory) is var installation && installation.Present() is { } present)
            {
                throw installation.HasAnotherCluster(present);
            }
            FoundingInvitation Complete() => _from.IsGiven(parsed) ? Continue(directory, terms, parsed) : terms;
            if (parsed.GetValue(_publicKeys) is [_, ..] keys)
            {
                terms = new OfflineFounding(directory, terms).Create(PastedText.Read(keys),
                    AdministratorList.Parse(parsed.GetValue(_administrators) ?? []), _placement.In(parsed), Complete);
            }
            else
            {
                RequireInvitable(terms, parsed);
                terms = WithSigners(terms, OwnReplicas(terms, parsed).Length);
                Invite(directory, terms = Complete(), parsed);
            }
            if (terms.Plan.Origin is not null)
            {
                FromOptions.SayNext(directory, terms.Plan, OwnReplicas(terms, parsed));
            }
        });
        return command;
    }

    private ReplicaId[] OwnReplicas(FoundingInvitation terms, ParseResult parsed) =>
        [.. _placement.In(parsed).Among(terms.Outline()).Select(replica => replica.Id)];

    /// <summary>The invitation's time begins after the conversion, which may take hours.</summary>
    private FoundingInvitation Continue(ClusterDirectory directory, FoundingInvitation terms, ParseResult parsed)
    {
        if (parsed.GetValue(_owner) is not null)
        {
            throw UsageError.Of("with --from the drive's root keeps its owner: leave out --owner");
        }
        ReplicaId[] own = OwnReplicas(terms, parsed);
        ClusterPlan plan = own.Length > 0 ? _from.Continue(parsed, directory, terms.Plan, own)
            : throw Placement.NoHost(terms.Outline());
        return terms with { Plan = plan, Expires = _expires.In(parsed) };
    }

    private void RequireInvitable(FoundingInvitation invitation, ParseResult parsed)
    {
        if (parsed.GetValue(_administrators) is [_, ..])
        {
            throw UsageError.Of("--administrators needs --public-keys; with an invitation, use --signatures alone");
        }
        if (invitation.Signatures > Math.Min(invitation.Plan.Replicas, Administrators.MaxCount))
        {
            throw UsageError.Of($"--signatures is at most the number of hosts, and at most {Administrators.MaxCount}");
        }
    }

    private void Invite(ClusterDirectory directory, FoundingInvitation invitation, ParseResult parsed)
    {
        Placement placement = _placement.In(parsed);
        bool isHost = placement.Among(invitation.Outline()).Length > 0;
        if (invitation.Signatures <= 0)
        {
            invitation = new Founding(directory, invitation).WithCreatorAsAdministrator();
        }
        Output.Say($"Run this on each {(isHost ? "other " : "")}host, until {Expiry.Text(invitation.Expires)}:\n"
            + InvitationText.Command(invitation));
        if (isHost || invitation.Signatures == 0)
        {
            Output.Say((isHost ? "This machine joins too" : "This machine is no host, and waits for the cluster file")
                + ". If you interrupt it, continue with that command here.");
            new Founding(directory, invitation).Join(placement);
        }
    }

    private FoundingInvitation Terms(ParseResult parsed)
    {
        string[] hosts = [.. parsed.GetValue(_hosts)!.SelectMany(list =>
            list.Split([',', ' ', '\t', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries))];
        FaultModel faults = _plan.Faults(parsed);
        if (hosts is [var only])
        {
            hosts = [.. Enumerable.Repeat(only, faults.MinReplicas())];
        }
        (uint Uid, uint Gid)? owner = parsed.GetValue(_owner) is { } text ? Accounts.Owner("--owner", text) : null;
        var plan = new ClusterPlan
        {
            Replicas = hosts.Length,
            Tolerates = faults,
            Data = _plan.Data(parsed, ClusterMode.Bft),
            Hosts = hosts,
            BasePort = parsed.GetValue(_port),
            Clients = 0,
            SpareClients = parsed.GetValue(_clients),
            OwnerUid = owner?.Uid ?? 0,
            OwnerGid = owner?.Gid ?? 0,
            ServiceStateBytes = _plan.SizeBytes(parsed),
        };
        try
        {
            ClusterFounder.Check(plan with { Clients = plan.SpareClients });
        }
        catch (ClusterFileException e)
        {
            throw UsageError.Of(e.Message + PlanOptions.Alternative(plan));
        }
        if (LocalHosts.LoopbackProblem(hosts) is { } problem)
        {
            throw UsageError.Of(problem);
        }
        if (parsed.GetValue(_signatures) < 1)
        {
            throw UsageError.Of("--signatures must be at least 1");
        }
        return new FoundingInvitation
        {
            Secret = RandomNumberGenerator.GetBytes(Invitation.SecretBytes),
            Expires = _expires.In(parsed),
            Plan = plan,
            SharedRoot = owner is null,
            Signatures = parsed.GetValue(_signatures) ?? 0,
        };
    }
}
