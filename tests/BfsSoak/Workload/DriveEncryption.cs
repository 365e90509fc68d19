using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>With --encrypted: the first mount encrypts the drive, and every other one unlocks it.</summary>
internal sealed class DriveEncryption(Run run)
{
    /// <summary>In a name and in the content of every repository that the real programs make.</summary>
    private static readonly string[] s_words = ["COMMIT_EDITMSG", "refs/heads"];

    private readonly Lock _lock = new();
    private string? _recoveryKey;

    public void Open(Client client)
    {
        if (!run.Options.IsEncrypted)
        {
            return;
        }
        lock (_lock)
        {
            if (_recoveryKey is null)
            {
                _recoveryKey = client.Machine.Insist("encryption enable", client.MountPoint).Trim().Split('\n')
                    .First(line => !line.Contains(' ', StringComparison.Ordinal));
                return;
            }
        }
        run.Retry($"bfs encryption unlock on {client.Machine.Name}", () => Command.Run(
            ["sh", "-c", "echo \"$0\" | \"$@\"", _recoveryKey,
            .. client.Machine.CommandLine("encryption unlock", client.MountPoint)])
            is { Failed: true } failure ? failure.Output : null);
    }

    /// <summary>Searches a stopped replica's state, logs and chunks for what the programs have written.</summary>
    public void CheckSecrecy(Replica replica)
    {
        if (!run.Options.IsEncrypted)
        {
            return;
        }
        // The keyring's name shows that the search works. With -z, a run of zeros is not one huge line.
        const string Keyring = "system.bfs.keyring";
        const string Search = """cd "$0"; grep -srahozF "$@" state.* votes* chunks | sort -zu | xargs -0""";
        string[] patterns = [.. s_words.Append(Keyring).SelectMany(word => (string[])["-e", word])];
        string found = Command.Run(["sh", "-c", Search, replica.Machine.PathOf(replica.Directory), .. patterns]).Output;
        if (found.Trim() != Keyring)
        {
            throw new SoakFailure($"a search of replica {replica.Id} must find only {Keyring}, but has found: {found}");
        }
    }
}
