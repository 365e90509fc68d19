using System.Text.Json;

namespace BfsSoak.Machines;

/// <summary>
/// Evaluates outputs of "bfs sessions --json", to show that a run has had partial delegations. It misses those that
/// begin and end between two samples.
/// </summary>
internal sealed class HolderCensus
{
    /// <summary>From so many samples on, a run without holders side by side is a failure and not bad luck.</summary>
    public const int EnoughSamples = 32;

    /// <summary>The samples of three "homes" rounds.</summary>
    public const int Patience = 12;

    private Holder[] _last = [];
    private int _samples;
    private int _sideBySide;
    private int _changes;
    private int _recalls;
    private int _killed;
    private volatile int _lackingInARow;

    /// <summary>Whether the last samples have all lacked holders side by side.</summary>
    public bool AreOverdue => _lackingInARow >= Patience;

    /// <summary>Null unless the run should have seen what it has not.</summary>
    public string? Problem => _samples >= EnoughSamples && (_sideBySide == 0 || _recalls == 0)
        ? $"the run did not exercise {this}" : null;

    /// <summary>False also if the output says nothing about holders.</summary>
    public static bool LacksHolders(string sessions) => HoldersIn(sessions) is { } holders && !AreSeveral(holders);

    public void Sample(string sessions)
    {
        if (HoldersIn(sessions) is not { } holders)
        {
            return;
        }
        _samples++;
        _lackingInARow = AreSeveral(holders) ? 0 : _lackingInARow + 1;
        if (AreSeveral(holders))
        {
            _sideBySide++;
        }
        foreach (Holder holder in holders)
        {
            // The counts begin again with each delegation.
            Holder before = Array.Find(_last, last =>
                last.Client == holder.Client && last.Changes <= holder.Changes && last.Recalls <= holder.Recalls);
            _changes += holder.Changes - before.Changes;
            _recalls += holder.Recalls - before.Recalls;
        }
        _last = holders;
    }

    /// <summary>A client's relay has just been killed. Its delegation outlives it by two seconds at least.</summary>
    public void NoteKill(string sessions, int client) =>
        Interlocked.Add(ref _killed, HoldersIn(sessions)?.Count(holder => holder.Client == client) ?? 0);

    public override string ToString() => $"partial delegations: {_sideBySide} of {_samples} samples had several "
        + $"holders at work; at least {_changes} changes and {_recalls} recalls; {_killed} holders killed";

    private static bool AreSeveral(Holder[] holders) => holders.Count(holder => holder.Changes > 0) > 1;

    /// <returns>Null if the replicas did not answer, or the build has no such command.</returns>
    private static Holder[]? HoldersIn(string sessions)
    {
        if (sessions.Split('\n').FirstOrDefault(line => line.StartsWith('{')) is not { } output)
        {
            return null;
        }
        using var json = JsonDocument.Parse(output);
        return [.. json.RootElement.GetProperty("clients").EnumerateArray()
            .Where(client => client.GetProperty("hasDelegation").GetBoolean()
                && !client.GetProperty("holdsDrive").GetBoolean())
            .Select(client => new Holder(client.GetProperty("id").GetInt32(),
                client.GetProperty("delegatedChanges").GetInt32(), client.GetProperty("recalls").GetInt32()))];
    }

    private readonly record struct Holder(int Client, int Changes, int Recalls);
}
