using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>With --encrypted: the first mount encrypts the drive, and every other one unlocks it.</summary>
internal sealed class DriveEncryption(Run run)
{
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
}
