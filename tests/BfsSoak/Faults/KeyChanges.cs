using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Starts new keys on an encrypted drive, and moves the files to them while the programs work.</summary>
internal sealed class KeyChanges(Run run, Clients clients)
{
    /// <summary>Each key takes the room of one of the keyring's 56 grants, and a repeated command adds a key.</summary>
    private const int MaxChanges = 20;

    /// <summary>A rewrite takes at most what the programs leave on the drive in about this time.</summary>
    private const int SecondsPerPart = 600;

    /// <summary>A <see cref="Listing"/> reads no file in a directory with such a name.</summary>
    private const string Top = "rekeyed.0";

    /// <summary>Rewrites <see cref="Top"/>, and the entries of the root that a sed address selects.</summary>
    private const string RewritePart = $$"""
        cd "$0"
        ls | sed -n "$1p" | xargs -d '\n' "${@:2}" rewrite {{Top}}
        """;

    private int _changes;

    /// <summary>The rewrite runs beside the episode's later faults, which may interrupt it.</summary>
    /// <returns>Null if the keyring has no more room.</returns>
    public ActiveFault? Change(int variant)
    {
        if (++_changes > MaxChanges)
        {
            return null;
        }
        string quiet = $"{Top}/{_changes}";
        clients.Founder(variant).Insist("rekey", "mkdir -p $1; seq 50000 >$0; sync $0", quiet, Top);
        Client author = clients.Founder(variant).Client;
        int revocations = clients.Revocations;
        if (_changes % 2 == 0)
        {
            author.Machine.Insist("encryption rotate", author.MountPoint);
        }
        else
        {
            Revoke(author, Clients.FreshClient);
        }
        if (variant / 2 % 2 == 0)
        {
            return new ActiveFault("started a new key", Check: () => CheckQuietFile(quiet, variant, hasOldKey: true));
        }
        // The drive grows with the run, and a rewrite of all of it would soon outlast the soak's waits.
        int parts = Math.Max(_changes, 1 + (int)(run.History.Seconds / SecondsPerPart));
        string part = $"{1 + (variant / 4 % parts)}~{parts}";
        string[] command = ["bash", "-euc", RewritePart, author.MountPoint, part, .. run.Options.Bfs];
        Task<Outcome> rewrite =
            Task.Factory.StartNew(() => Command.Run(command, () => run.IsOver), TaskCreationOptions.LongRunning);
        return new ActiveFault($"started a new key, and began to rewrite 1/{parts} of the drive", Check: () =>
        {
            run.Await("bfs rewrite", () => rewrite.IsCompleted ? null : "it still runs");
            // It may fail, because it leaves the files that keep changing.
            Outcome outcome = rewrite.GetAwaiter().GetResult();
            run.Say($"  bfs rewrite: {outcome.Output.Split('\n')[^1]}");
            CheckQuietFile(quiet, variant,
                hasOldKey: outcome.Failed || clients.Revocations > revocations ? null : false);
        });
    }

    /// <summary>Both are repeated, because a revocation that has timed out may have removed the grant.</summary>
    private void Revoke(Client author, int client) => run.Retry($"bfs encryption revoke on {author.Machine.Name}", () =>
        DriveEncryption.TryGrant(author, client)
        ?? (author.Machine.Bfs("encryption revoke", author.MountPoint, $"{client}") is { Failed: true } failed
            ? failed.Output : null));

    /// <summary>Another mount moves a file that nothing else has changed since before the new key.</summary>
    /// <param name="hasOldKey">Null if the rewrite was interrupted, or a guest's revocation has added a key.</param>
    private void CheckQuietFile(string path, int variant, bool? hasOldKey)
    {
        Mount mount = clients.Founder(variant + 1);
        bool Moves() => Command.Must([.. run.Options.Bfs, "rewrite", Path.Combine(mount.Client.MountPoint, path)])
            .Contains("to the newest key", StringComparison.Ordinal);

        bool hasMoved = Moves();
        if (hasOldKey is { } expected && hasMoved != expected)
        {
            throw new SoakFailure(hasMoved ? $"bfs rewrite succeeded, but left {path} under an earlier key"
                : $"the revocation has started no new key for {path}");
        }
        if (Moves())
        {
            throw new SoakFailure($"bfs rewrite has moved {path} twice");
        }
        mount.Insist("rekey", "seq 50000 | cmp - $0; rm $0", path);
    }
}
