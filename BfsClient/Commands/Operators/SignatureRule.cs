using BfsClient.Commands.Machine;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Operators;

/// <summary>
/// Whoever can sign a change can admit a client that acts as root. So f replicas' machines must not hold enough
/// administrators' keys for that, or the drive does not tolerate f intruders.
/// </summary>
internal static class SignatureRule
{
    /// <summary>One key of the most that a cluster can have may still be lost.</summary>
    private const int MaxNeeded = Administrators.MaxCount - 1;

    /// <summary>
    /// How many signatures a change should need if replicas' machines hold the keys: f+1, as far as there are machines.
    /// 1 where signatures cannot help, because the cluster trusts every replica, or has one machine.
    /// </summary>
    /// <param name="ownReplicas">How many run on this machine. With more than f, it controls the drive anyway.</param>
    public static int Needed(ClusterConfig cluster, int ownReplicas = 0)
    {
        // The others could not reach a loopback address.
        if (ownReplicas > cluster.F || cluster.Replicas.Any(replica => HostSyntax.IsLoopback(replica.Host)))
        {
            return 1;
        }
        int machines = cluster.Replicas.DistinctBy(replica => replica.Host, StringComparer.OrdinalIgnoreCase).Count();
        return Math.Min(cluster.Quorums.Lying + 1, Math.Min(machines, MaxNeeded));
    }

    /// <summary>The administrator whose key is in this directory beside a replica's, or null.</summary>
    /// <returns>Null also if a change needs enough signatures.</returns>
    public static Administrator? BesideReplica(ClusterDirectory directory, ClusterConfig members)
    {
        Administrators all = members.Administrators;
        if (all.Threshold >= Needed(members) || all.IndexOf(KeyIn(directory)) is not (>= 0 and var index))
        {
            return null;
        }
        int own = members.Replicas.Count(r => File.Exists(directory.ReplicaKey(r.Id)) && LocalHosts.IsLocal(r));
        return own > 0 && all.Threshold < Needed(members, own) ? all.Keys[index] : null;
    }

    /// <returns>Empty if there is none, or if this user may not read it.</returns>
    private static byte[] KeyIn(ClusterDirectory directory)
    {
        try
        {
            return KeyFiles.ReadPublic(directory.AdministratorKey);
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }
}
