using BfsCore.Engine.Core;
using BfsCore.Hosting.Storage;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsCore.Hosting;

/// <summary>
/// The parameters of a new cluster. Everything else has its default from <see cref="ClusterConfig"/>.
/// </summary>
public sealed record ClusterPlan
{
    /// <summary>3f+1; 2f+1 for <see cref="FaultModel.Crashes"/>; 1 for <see cref="ClusterMode.NoRep"/>.</summary>
    public int Replicas { get; init; } = 4;

    public ClusterMode Mode { get; init; } = ClusterMode.Bft;

    /// <summary>For <see cref="FaultModel.Crashes"/>, set <see cref="Replicas"/> too.</summary>
    public FaultModel Tolerates { get; init; }

    /// <summary>The replicas' hosts: one for all, or one for each.</summary>
    public IReadOnlyList<string> Hosts { get; init; } = ["127.0.0.1"];

    /// <summary>The first replica's UDP port. Replica i uses this plus i, on whatever host.</summary>
    public int BasePort { get; init; } = 7000;

    /// <summary>IPv4 multicast group and port for messages between replicas; null for unicast.</summary>
    public string? MulticastGroup { get; init; }

    /// <summary>How many drives can be mounted at once, each with its own key.</summary>
    public int Clients { get; init; } = 8;

    /// <summary>Placeholders for clients that are added later. Each takes some memory at every replica.</summary>
    public int SpareClients { get; init; }

    /// <summary>The owner of the drive's root directory.</summary>
    public uint OwnerUid { get; init; }

    public uint OwnerGid { get; init; }

    /// <summary>Bytes of replicated state; rounded up to whole pages.</summary>
    public long ServiceStateBytes { get; init; } = 16L << 30;

    /// <summary>How a drive stores large files. Other services have no chunks.</summary>
    internal DataLayout Data { get; init; }

    /// <inheritdoc cref="ClusterConfig.Origin"/>
    internal Origin? Origin { get; init; }

    /// <summary>Clients that have their keys already. They take spare places.</summary>
    internal IReadOnlyList<ClientInfo> KeptClients { get; init; } = [];
}

/// <summary>Creates a cluster: fresh keys for all principals, then the cluster file.</summary>
public static class ClusterFounder
{
    /// <summary>
    /// Separate transmission (§5.1.5) relieves the primary's link, but costs each backup another wakeup. On one machine
    /// there is no link to relieve, so operations of two pages, such as small writes, are inlined. Their batches still
    /// fit into a datagram.
    /// </summary>
    private const int LocalInlineThresholdBytes = 9 * 1024;

    private const int LocalBatchInlineBytes = 48 * 1024;

    /// <summary>Creates the keys and the cluster file in a directory, which must not have a cluster file.</summary>
    /// <exception cref="ClusterFileException">There is a cluster already, or the plan is inconsistent.</exception>
    /// <exception cref="IOException">A file cannot be written.</exception>
    public static ClusterConfig Create(ClusterDirectory directory, ClusterPlan plan)
    {
        RequireFree(directory);
        // Validate before the first file is created.
        Check(plan);
        MakePrivate(directory.Path);
        MakePrivate(directory.Keys);
        ClusterConfig config = Describe(plan, id => KeyFiles.Create(directory.ReplicaKey(id)),
            id => KeyFiles.Create(directory.ClientKey(id)));
        if (config.CanRecover)
        {
            config = config with { Administrator = KeyFiles.Create(directory.AdministratorKey) };
        }
        ClusterFile.Write(directory.ClusterFile, config);
        for (int i = 0; i < config.N && config.Mode != ClusterMode.NoRep; i++)
        {
            CreateFirstLog(directory, new ReplicaId(i));
        }
        DurableFile.SyncDirectory(directory.Path);
        return config;
    }

    /// <exception cref="ClusterFileException">The directory has a cluster, or what is left of one.</exception>
    internal static void RequireFree(ClusterDirectory directory)
    {
        if (File.Exists(directory.ClusterFile))
        {
            throw new ClusterFileException(
                $"{directory.ClusterFile}: there is a cluster already; choose another directory "
                + "with --cluster, or remove this one if nothing in it is needed");
        }
        if (FirstRemnant(directory) is { } remnant)
        {
            throw new ClusterFileException($"{directory.ClusterFile} is missing, but {remnant} belongs to a cluster, "
                + "whose keys a new one would overwrite; copy cluster.json from another machine or a backup, or "
                + "choose another directory");
        }
    }

    /// <summary>An empty log means a lost log, and its replica is blank. So a founder gets a first record.</summary>
    internal static void CreateFirstLog(ClusterDirectory directory, ReplicaId id)
    {
        if (!OperatingSystem.IsLinux())
        {
            return;
        }
        MakePrivate(directory.Replica(id));
        using VoteLogFile log = VoteLogFile.Open(directory.Replica(id));
        if (log.IsEmpty)
        {
            new VoteWriter(log).Mark(VoteRecordKind.Base, default, default, default);
        }
        log.Sync();
        DurableFile.SyncDirectory(directory.Replica(id));
    }

    /// <summary>A file of the replica's state, which exists once it has run; or null.</summary>
    internal static string? StateOf(ClusterDirectory directory, ReplicaId id) => Directory.Exists(directory.Replica(id))
        ? Directory.EnumerateFiles(directory.Replica(id), "state.*").Min() : null;

    /// <summary>A file of an existing cluster. An interrupted creation leaves only keys, replica 0's first.</summary>
    private static string? FirstRemnant(ClusterDirectory directory) =>
        Enumerable.Range(0, Limits.MaxReplicas)
            .SelectMany(i => new StateFiles(directory.Replica(new ReplicaId(i))).Paths).FirstOrDefault()
        ?? (Directory.Exists(directory.Keys) && !File.Exists(directory.ReplicaKey(new ReplicaId(0)))
            ? Directory.EnumerateFiles(directory.Keys, "*.key").FirstOrDefault() : null);

    /// <exception cref="ClusterFileException">The plan is inconsistent.</exception>
    public static void Check(ClusterPlan plan)
    {
        if (plan.Hosts.Select(HostSyntax.Problem).FirstOrDefault(found => found is not null) is { } badHost)
        {
            throw new ClusterFileException(badHost);
        }
        if (plan.Hosts.Count == 0 || (plan.Hosts.Count != 1 && plan.Hosts.Count != plan.Replicas))
        {
            throw new ClusterFileException($"name one host for all replicas or one for each of the {plan.Replicas}, "
                + $"not {plan.Hosts.Count}");
        }
        if (Describe(plan, static _ => [], static _ => []).FirstProblem() is { } problem)
        {
            throw new ClusterFileException($"this cluster cannot be: {problem}");
        }
        if (plan.Clients is < 1 or > ClusterFile.MaxClients || plan.BasePort < 1
            || plan.BasePort > 65_536 - plan.Replicas)
        {
            throw new ClusterFileException("clients must be from 1 to 1024, and all ports from 1 to 65535");
        }
    }

    internal static ClusterConfig Describe(ClusterPlan plan, Func<ReplicaId, byte[]> replicaKey,
        Func<ClientId, byte[]> clientKey)
    {
        var replicas = new ReplicaInfo[Math.Clamp(plan.Replicas, 0, Limits.MaxReplicas + 1)];
        for (int i = 0; i < replicas.Length; i++)
        {
            var id = new ReplicaId(i);
            replicas[i] = new ReplicaInfo(id, plan.Hosts[i % plan.Hosts.Count], plan.BasePort + i, replicaKey(id));
        }
        int named = Math.Clamp(plan.Clients, 0, ClusterFile.MaxClients);
        // Membership changes are replicas' own requests, which only the mode with recovery has.
        int spare = plan.Mode == ClusterMode.Bft ? Math.Clamp(plan.SpareClients, 0, ClusterFile.MaxClients - named) : 0;
        var clients = new ClientInfo[named + spare];
        for (int i = 0; i < clients.Length; i++)
        {
            var id = new ClientId(Limits.FirstClientId + i);
            clients[i] = i < named ? new ClientInfo(id, $"client-{id.Value}", clientKey(id), RootSquash: false, [])
                : new ClientInfo(id, "", default, RootSquash: false, []);
        }
        foreach ((int i, ClientInfo kept) in plan.KeptClients.Index())
        {
            clients[named + i] = kept with { Id = clients[named + i].Id };
        }
        var defaults = new ClusterConfig { Replicas = replicas, Clients = clients };
        bool local = plan.Hosts.All(HostSyntax.IsLoopback);
        return defaults with
        {
            Mode = plan.Mode,
            Tolerates = plan.Tolerates,
            Data = plan.Data,
            Origin = plan.Origin,
            FirstVersion = plan.Origin is null ? ProtocolVersion.Generation : ProtocolVersion.Latest,
            // Only BFT-PR changes keys and recovers.
            KeyRefreshMillis = plan.Mode == ClusterMode.BftPk ? 0 : defaults.KeyRefreshMillis,
            WatchdogSeconds = plan.Mode == ClusterMode.BftPk ? 0 : defaults.WatchdogSeconds,
            MulticastGroup = plan.MulticastGroup,
            Encryption = local ? Encryption.Auto : Encryption.Always,
            OwnerUid = plan.OwnerUid,
            OwnerGid = plan.OwnerGid,
            InlineThresholdBytes = local ? LocalInlineThresholdBytes : defaults.InlineThresholdBytes,
            MaxBatchInlineBytes = local ? LocalBatchInlineBytes : defaults.MaxBatchInlineBytes,
            ServiceStateBytes = plan.ServiceStateBytes > 1L << 50
                ? plan.ServiceStateBytes : (plan.ServiceStateBytes + 4095) & ~4095L,
        };
    }

    internal static void MakePrivate(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            Directory.CreateDirectory(path);
        }
        else
        {
            Directory.CreateDirectory(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        }
    }
}
