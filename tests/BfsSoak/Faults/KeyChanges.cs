using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Starts new keys on an encrypted drive, and moves the files to them while the programs work.</summary>
internal sealed class KeyChanges(Run run, Clients clients)
{
    /// <summary>Each key takes the room of one of the keyring's 56 grants, and a repeated command adds a key.</summary>
    private const int MaxChanges = 20;

    private int _changes;

    /// <summary>The rewrite runs beside the episode's later faults, which may interrupt it.</summary>
    /// <returns>Null if the keyring has no more room.</returns>
    public ActiveFault? Change(int variant)
    {
        if (++_changes > MaxChanges)
        {
            return null;
        }
        Client author = clients.Founder(variant).Client;
        // A guest may not act as root, so its unlock has given it no grant, and opens no later key.
        foreach (Mount guest in clients.Working.Where(mount => mount.Client.IsGuest))
        {
            author.Machine.Insist("encryption grant", author.MountPoint, $"{guest.Client.Id}");
        }
        string[] arguments = [author.MountPoint, $"{Clients.FreshClient}"];
        // Both are repeated, because a revocation that has timed out may have removed the grant.
        run.Retry($"bfs encryption revoke on {author.Machine.Name}", () =>
        {
            author.Machine.Insist("encryption grant", arguments);
            return author.Machine.Bfs("encryption revoke", arguments) is { Failed: true } failed ? failed.Output : null;
        });
        if (variant / 2 % 2 == 0)
        {
            return new ActiveFault("started a new key");
        }
        Task<Outcome> rewrite = Task.Factory.StartNew(
            () => Command.Run([.. run.Options.Bfs, "rewrite", author.MountPoint], () => run.IsOver),
            TaskCreationOptions.LongRunning);
        return new ActiveFault("started a new key, and began to rewrite the drive", Check: () =>
        {
            run.Await("bfs rewrite", () => rewrite.IsCompleted ? null : "it still runs");
            // It may fail, because it leaves the files that keep changing.
            run.Say($"  bfs rewrite: {rewrite.GetAwaiter().GetResult().Output.Split('\n')[^1]}");
        });
    }
}
