using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsClient.Commands.Joining;

/// <summary>
/// "bfs cluster init" makes client keys in advance, and each may act as root. On one machine they are its mounts' keys;
/// in a cluster on several, they are a risk for as long as they lie around.
/// </summary>
internal static class UnusedClientKeys
{
    /// <summary>Names those in this directory that never mounted the drive here, and the remedy; or null.</summary>
    public static string? Advice(ClusterDirectory directory, ClusterConfig members)
    {
        if (!members.HasAdministrators || members.Replicas.All(r => HostSyntax.IsLoopback(r.Host)))
        {
            return null;
        }
        int[] unused = [.. members.Clients.Where(c => c is { Exists: true, Generation: 0 } && c.MayActAs(0)
            && members.Founding.FindClient(c.Id)!.Exists && File.Exists(directory.ClientKey(c.Id))
            && !File.Exists(directory.SignerCounter(c.Id))).Select(c => c.Id.Value)];
        return unused.Length == 0 ? null : $"{directory.Keys} has unused client keys that may act as any user, root "
            + $"included: {string.Join(", ", unused)}. Revoke those that no machine needs, as in: bfs client revoke "
            + $"{unused[^1]}. Admit further machines with: bfs client invite";
    }
}
