using BfsCore;

namespace BfsClient.Commands.Status;

/// <summary>Whether further clients can join and mount, and whether this machine's mounts work.</summary>
internal static class ClientChecks
{
    /// <summary>The warning threshold: less than 1/LowPart is free.</summary>
    private const int LowPart = 10;

    public static HealthCheck Clients(ClusterStatus status)
    {
        var found = new Findings(CheckNames.Clients);
        ClientCensus census = ClientCensus.Of(status);
        string places = $"{census.Free} of {census.Places} places for clients are free";
        // Without administrators nobody joins, however many places there are.
        if (status.Config.HasAdministrators && census.Free * LowPart < census.Places)
        {
            found.Warn(census.Free == 0 ? $"no client can join: {places}" : $"only {places}",
                "revoke clients that are gone (bfs client list), and withdraw unused invitations");
        }
        if (census.Mounted is not { } mounted)
        {
            return found.OrUnknown($"{places}; too few replicas report how many are mounted");
        }
        if ((ClientCensus.MaxMounted - mounted) * LowPart < ClientCensus.MaxMounted)
        {
            found.Warn($"{mounted} clients are mounted, and a cluster is made for {ClientCensus.MaxMounted}",
                "unmount the drive where it is not needed (bfs sessions)");
        }
        return found.Or($"{mounted} mounted; {places}");
    }

    /// <param name="unsent">This machine's clients that have saved changes.</param>
    public static HealthCheck Mounts(IReadOnlyList<LocalMount>? mounts, IReadOnlyList<ClientId> unsent)
    {
        var found = new Findings(CheckNames.Mounts);
        if (mounts is null)
        {
            return found.OrUnknown("only the user who mounted the drive here can tell whether its relays run");
        }
        foreach (LocalMount mount in mounts.Where(mount => !mount.IsAlive))
        {
            found.Warn($"the relay of {mount.MountPoint} has died, so every call there fails",
                $"mount it again, with its options: bfs mount {mount.MountPoint}");
        }
        foreach (ClientId client in unsent)
        {
            found.Warn($"this machine has saved changes of client {client.Value} that may not be on the drive",
                "mount the drive, or unmount it and mount it again, to send them");
        }
        return found.Or(mounts.Count switch
        {
            0 => "the drive is not mounted on this machine",
            1 => "the relay of this machine's mount runs",
            _ => $"the relays of this machine's {mounts.Count} mounts run",
        });
    }
}
