using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;

namespace BfsClient.Commands.Relays;

/// <summary>
/// Finds the client that a mount acts as. Two relays must not be the same client: their timestamps would contradict
/// each other. So a key whose places are all in use takes a further one.
/// </summary>
/// <param name="known">The members as this machine has stored them.</param>
internal sealed class MountPlaces(ClusterDirectory directory, ClusterConfig known)
{
    public const string Invite = "an administrator runs \"bfs client invite\", and you run \"bfs join\" here";

    /// <summary>They include a further place that was taken.</summary>
    public ClusterConfig Members { get; private set; } = known;

    public (ClientId Client, ProcessLock Held) Take(ClientId wanted)
    {
        if (Members.FindClient(wanted) is null)
        {
            throw UsageError.Of($"there is no client {wanted.Value}; they are {Limits.FirstClientId} to "
                + $"{Limits.FirstClientId + Members.Clients.Count - 1}");
        }
        string path = directory.ClientLock(wanted);
        return (wanted, ProcessLock.TryTake(path) ?? throw new CommandException($"client {wanted.Value} is in use by "
            + $"process {ProcessLock.HolderOf(path)}; leave --client away, and a free one is taken"));
    }

    /// <param name="addPlace">Gets how many places were in use, and returns the members with another.</param>
    /// <param name="isLive">False for the mount of a snapshot, which does not send its own client's changes.</param>
    public (ClientId Client, ProcessLock Held) TakeAny(Func<int, ClusterConfig> addPlace, bool isLive)
    {
        while (true)
        {
            ClientInfo[] usable = ClientKeyFiles.Usable(directory, Members);
            // A client with saved changes goes first if this mount sends them, and otherwise last.
            foreach (ClientInfo client in usable.OrderBy(client =>
                (File.Exists(ChangeFile.PathOf(directory, client.Id)) != isLive, client.Owner is not null)))
            {
                if (ProcessLock.TryTake(directory.ClientLock(client.Id)) is { } held)
                {
                    return (client.Id, held);
                }
            }
            if (usable.Length == 0)
            {
                throw new CommandException((ClientKeyFiles.Revocation(directory, Members) is { } revoked
                    ? $"{revoked}. To make this machine a client again, "
                    : $"{directory.Keys}: there is no client's key. To make this machine a client, ") + Invite);
            }
            try
            {
                Members = Members.HasAdministrators ? addPlace(usable.Length)
                    : throw new CommandException("this cluster's members never change");
            }
            catch (CommandException e)
            {
                throw new CommandException($"all {usable.Length} clients whose keys are here are in use on this "
                    + $"machine, and no further mount is possible: {e.Message}. Unmount a drive first (bfs status "
                    + $"names them). For one more client, {Invite}", e);
            }
        }
    }
}
