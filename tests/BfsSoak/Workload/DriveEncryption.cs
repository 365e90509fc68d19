using System.Text.RegularExpressions;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>With --encrypted: the first mount encrypts the drive, and every other one unlocks it.</summary>
internal sealed partial class DriveEncryption(Run run)
{
    /// <summary>Each guest takes one of a keyring's 57 entries for good, and new keys need others.</summary>
    public const int MaxGuests = 25;

    private readonly Lock _lock = new();
    private string? _recoveryKey;

    /// <summary>Trusts the fingerprint that the command shows when it refuses to go on without one.</summary>
    /// <returns>Null if the client has a grant afterwards; else what the command has said.</returns>
    public static string? TryGrant(Client author, int client)
    {
        Outcome said = author.Machine.Bfs("encryption grant", author.MountPoint, $"{client}");
        if (said.Failed && Fingerprint().Match(said.Output) is { Success: true } shown)
        {
            said = author.Machine.Bfs("encryption grant", author.MountPoint, $"{client}", "--fingerprint", shown.Value);
        }
        return said.Failed ? said.Output : null;
    }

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

    [GeneratedRegex("([0-9a-f]{4}-){4}[0-9a-f]{4}")]
    private static partial Regex Fingerprint();
}
