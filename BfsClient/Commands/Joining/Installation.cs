using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Processes;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Storage;

namespace BfsClient.Commands.Joining;

/// <summary>
/// The end of every join: puts keys and cluster file in their places, and starts replicas. Each step can be repeated,
/// and the caller removes its pending keys only afterwards.
/// </summary>
internal sealed class Installation(ClusterDirectory directory)
{
    /// <summary>The cluster that the directory has; null if it has none.</summary>
    public ClusterConfig? Present() =>
        File.Exists(directory.ClusterFile) ? ClusterFile.Read(directory.ClusterFile) : null;

    public CommandException HasAnotherCluster(ClusterConfig present) => new($"{directory.Path} has another cluster, on "
        + string.Join(", ", present.Replicas.Select(r => r.Host).Distinct()) + ". Choose another directory with "
        + "--cluster, or remove this one if nothing in it is needed");

    /// <summary>Refuses to overwrite what is left of a cluster whose cluster.json is missing.</summary>
    public void RequireFree(int principal, string pendingKey)
    {
        string key = KeyFileOf(principal);
        string? remnant = File.Exists(key) && !AreSame(key, pendingKey) ? key : null;
        if (principal < Limits.FirstClientId)
        {
            remnant ??= ClusterFounder.StateOf(directory, new ReplicaId(principal));
        }
        if (remnant is not null && !File.Exists(directory.ClusterFile))
        {
            throw new CommandException($"{remnant} belongs to another cluster, whose cluster.json is missing. Choose "
                + "another directory with --cluster, or remove this one if nothing in it is needed");
        }
    }

    public string KeyFileOf(int principal) => principal < Limits.FirstClientId
        ? directory.ReplicaKey(new ReplicaId(principal)) : directory.ClientKey(new ClientId(principal));

    public bool HasKey(int principal, ReadOnlyMemory<byte> publicKey) =>
        PendingKeys.Holds(KeyFileOf(principal), publicKey);

    public void PutKey(string pendingKey, string keyFile)
    {
        ClusterFounder.MakePrivate(directory.Keys);
        DurableFile.Replace(keyFile, File.ReadAllBytes(pendingKey), secret: true);
    }

    /// <summary>Another key that is there gets a name that nothing deletes: it may be in use elsewhere.</summary>
    /// <returns>That name, or null.</returns>
    public string? PutAdministratorKey(string pendingKey)
    {
        string? aside = null;
        if (File.Exists(directory.AdministratorKey) && !AreSame(directory.AdministratorKey, pendingKey))
        {
            aside = $"{directory.AdministratorKey}.retired-{Guid.NewGuid().ToString("N")[..8]}";
            File.Move(directory.AdministratorKey, aside);
        }
        PutKey(pendingKey, directory.AdministratorKey);
        return aside;
    }

    /// <param name="replica">With its listen address.</param>
    /// <param name="isFounder">It has never voted, so it need not wait for the others to tell it so.</param>
    public void PutReplica(ReplicaInfo replica, string pendingKey, bool isFounder)
    {
        // Before the key, by which a repeated join sees that nothing is left to install.
        if (replica.Listen is not null)
        {
            ListenFile.Set(directory, replica, replica.Listen);
        }
        PutKey(pendingKey, directory.ReplicaKey(replica.Id));
        if (isFounder)
        {
            ClusterFounder.CreateFirstLog(directory, replica.Id);
        }
    }

    /// <summary>Last: a directory with a cluster file is complete.</summary>
    public void PutCluster(ClusterConfig members)
    {
        ClusterFounder.MakePrivate(directory.Path);
        foreach (MemberChange change in members.Changes)
        {
            MemberFiles.Keep(directory, change, sync: true);
        }
        RegistryFiles.Install(directory, members);
        if (!File.Exists(directory.ClusterFile))
        {
            ClusterFile.Write(directory.ClusterFile, members.Founding);
        }
    }

    /// <summary>Makes the holder of a key the member that the chain says it is.</summary>
    public void Admit(ClusterConfig members, int principal, string pendingKey, Placement placement)
    {
        RequireFree(principal, pendingKey);
        if (principal >= Limits.FirstClientId)
        {
            PutKey(pendingKey, KeyFileOf(principal));
        }
        else if (OperatingSystem.IsLinux())
        {
            ReplicaInfo replica = placement.Place(members.Replicas[principal]);
            ClusterConfig? present = Present();
            if (present is not null && !HasKey(principal, replica.PublicKey))
            {
                // Its predecessor may have run here.
                new ReplicaProcesses(directory, present).Remove(replica.Id);
            }
            PutReplica(replica, pendingKey, isFounder: ClusterFounder.StateOf(directory, replica.Id) is null
                && members.Founding.Replicas[principal].PublicKey.Span.SequenceEqual(replica.PublicKey.Span));
        }
        else
        {
            throw OnlyOnLinux();
        }
        PutCluster(members);
    }

    /// <summary>Says what this machine is now, and starts its replica.</summary>
    public void Finish(int principal)
    {
        ClusterConfig members = ClusterFile.Read(directory.ClusterFile);
        Output.Say($"the cluster's fingerprint is {ClusterFingerprint.Text(members)}");
        FaultModelText.SayCaveat(members, Output.Say);
        if (members.FindClient(new ClientId(principal)) is { } client)
        {
            Output.Say($"this machine is client {principal} \"{UserText.Of(client.Name)}\", which may act as "
                + $"{ChangeText.Rights(client)}. Mount the drive with: "
                + $"bfs mount {(OperatingSystem.IsWindows() ? "B:" : "DIRECTORY")}{ClusterOption}");
        }
        else if (OperatingSystem.IsLinux())
        {
            Start([new ReplicaId(principal)]);
            Output.Say($"it counts as failed until it has caught up; wait with: bfs status --wait 600{ClusterOption}");
            if (members.Founding.Administrators.Keys.Count > 1)
            {
                // The welcome ends with this machine's own change, and the retirement may follow it.
                new OperatorSeat(CurrentMembers.Fetch(directory, members), principal).Report();
            }
            CatchUp.Follow(members, [principal]);
        }
    }

    [SupportedOSPlatform("linux")]
    public void Start(IReadOnlyList<ReplicaId> replicas)
    {
        var processes = new ReplicaProcesses(directory, ClusterFile.Read(directory.ClusterFile));
        foreach (ReplicaId id in Busy.While("starting", () => processes.Start(replicas, keepGoing: false, Output.Say)))
        {
            Output.Say($"started replica {id.Value}; to start it at boot, see: bfs service install --help");
        }
    }

    /// <summary>For the commands that messages suggest.</summary>
    public string ClusterOption =>
        directory.Path == new ClusterDirectory(ClusterDirectory.DefaultPath).Path ? "" : $" --cluster {directory.Path}";

    public static CommandException OnlyOnLinux() => UsageError.Of(
        "this invitation is for a replica, and replicas run on Linux: ask for one from \"bfs client invite\"");

    private static bool AreSame(string key, string other) =>
        File.Exists(other) && File.ReadAllBytes(key).AsSpan().SequenceEqual(File.ReadAllBytes(other));
}
