using BfsClient.Admin.Machine;
using BfsClient.Admin.Status;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;

namespace BfsClient.Admin.Replicas;

/// <summary>Changes a cluster's membership, with the administrator's key.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class MemberChanges(ClusterDirectory directory, ClusterConfig config)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(20);

    /// <summary>The members as the replicas know them.</summary>
    public ClusterConfig Refresh() => Busy.While("asking the replicas",
        () => Call(() => MembershipClient.RefreshAsync(directory, config)));

    public MemberChange Replace(ReplicaId id, string host, int? port)
    {
        (host, int successorPort) = (host.Trim(), port ?? config.Replicas[id.Value].Port);
        if (SuccessorProblem(id, host, successorPort) is { } problem)
        {
            throw new CommandException(problem) { ExitCode = 2 };
        }
        if (config.Replicas.All(r => HostSyntax.IsLoopback(r.Host)) && !HostSyntax.IsLoopback(host))
        {
            throw new CommandException("the replicas of this cluster listen on loopback only, where no other machine "
                + "reaches them: make a cluster for several machines (bfs cluster init --host) and copy the files");
        }
        return Make(directory.ReplicaKey(id), publicKey => new MemberChange
        {
            Number = 0,
            Principal = id.Value,
            Host = host,
            Port = successorPort,
            PublicKey = publicKey,
        });
    }

    /// <summary>Why no replica could run there, or null.</summary>
    private string? SuccessorProblem(ReplicaId id, string host, int port)
    {
        if (HostSyntax.Problem(host) is { } problem)
        {
            return problem;
        }
        ReplicaInfo[] others = [.. config.Replicas.Where(r => r.Id != id)];
        if (Array.Find(others, r => r.Port == port && (r.Host.Equals(host, StringComparison.OrdinalIgnoreCase)
            || (HostSyntax.IsLoopback(r.Host) && host.Equals("localhost", StringComparison.OrdinalIgnoreCase))))
            is { } other)
        {
            return $"replica {other.Id.Value} has port {port} on {other.Host}: choose another with --port";
        }
        return HostSyntax.IsLoopback(host) && !Array.TrueForAll(others, LocalHosts.IsLocal)
            ? $"the other replicas cannot reach {host}: give the machine's public name or address" : null;
    }

    /// <param name="name">Null: named by its number.</param>
    public MemberChange AddClient(string? name, bool rootSquash, IReadOnlyList<uint> users, IReadOnlyList<uint> groups)
    {
        ClusterConfig members = Refresh();
        if (groups.Count > 0 && MonitorClient.AskBuildsAsync(members, StatusSample.Interval).GetAwaiter().GetResult()
            .Count(build => build?.InForce < 8) > members.F)
        {
            throw new CommandException("--gid needs protocol version 8: upgrade the replicas first (bfs status)");
        }
        ClientInfo place = members.Clients.FirstOrDefault(c => !c.Exists && !c.IsRevoked)
            ?? throw new CommandException("this cluster has no place for another client: make one with more (bfs "
                + "cluster init --clients) and copy the files");
        return Make(directory.ClientKey(place.Id), publicKey => new MemberChange
        {
            Number = 0,
            Principal = place.Id.Value,
            Name = name ?? $"client-{place.Id.Value}",
            RootSquash = rootSquash,
            AllowedUids = users,
            AllowedGids = groups,
            PublicKey = publicKey,
        });
    }

    public void Revoke(ClientId id) => Make(null, _ => new MemberChange { Number = 0, Principal = id.Value });

    /// <param name="keyFile">Where the new member's private key goes once the change is made; null if it has
    /// none.</param>
    private MemberChange Make(string? keyFile, Func<ReadOnlyMemory<byte>, MemberChange> describe)
    {
        if (config.Administrator.IsEmpty)
        {
            throw new CommandException($"{directory.ClusterFile} names no administrator, as in clusters of earlier "
                + "versions: see \"bfs cluster administrator --help\"");
        }
        using var administrator = new KeySigner(
            KeyFiles.Read(directory.AdministratorKey, config.Administrator.Span), () => 0);
        ClusterConfig members = Refresh();
        // A unique name: an earlier attempt that timed out may still take effect, and needs its key.
        string? made = keyFile is null ? null : $"{keyFile}.made-{Guid.NewGuid().ToString("N")[..8]}";
        MemberChange? last = members.Changes.Count > 0 ? members.Changes[^1] : null;
        MemberChange change = (describe(made is null ? default : KeyFiles.Create(made)) with
        {
            Number = (last?.Number ?? 0) + 1,
            Previous = last?.Digest ?? default,
        }).SignedBy(administrator);
        try
        {
            Busy.While("waiting until the replicas agree", () =>
            {
                MembershipClient.MakeAsync(directory, members, change, Timeout).GetAwaiter().GetResult();
                return true;
            });
        }
        catch (MembershipException e) when (e.MayStillHappen && made is not null)
        {
            throw new CommandException($"{e.Message}. If it happens, the new key is {made}: rename it to {keyFile}");
        }
        catch (MembershipException e)
        {
            if (made is not null)
            {
                File.Delete(made);
            }
            throw new CommandException(e.Message);
        }
        if (made is not null)
        {
            File.Move(made, keyFile!, overwrite: true);
        }
        return change;
    }

    private static T Call<T>(Func<Task<T>> call)
    {
        try
        {
            return call().GetAwaiter().GetResult();
        }
        catch (MembershipException e)
        {
            throw new CommandException(e.Message);
        }
    }
}
