using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;

namespace BfsClient.Commands.Status;

/// <summary>The cluster's configuration, with the membership changes that this machine has missed.</summary>
internal static class CurrentMembers
{
    /// <exception cref="ClusterFileException">The cluster file cannot be used.</exception>
    public static ClusterConfig Read(ClusterDirectory directory) =>
        Fetch(directory, ClusterFile.Read(directory.ClusterFile));

    /// <summary>Fetches the changes after <paramref name="known"/> from the replicas that answer.</summary>
    public static ClusterConfig Fetch(ClusterDirectory directory, ClusterConfig known) =>
        MembershipClient.FollowAsync(directory, known).GetAwaiter().GetResult();
}
