using System.Text.Json.Nodes;

namespace BfsSoak.Checking;

/// <summary>A snapshot as "bfs snapshot list --json" shows it.</summary>
/// <param name="State">"ready", "pending" or "deleted".</param>
internal sealed record Snapshot(string Name, long Id, string State, bool IsScheduled, double ProtectedSeconds)
{
    public bool IsDeleted => State == "deleted";

    public bool CanBeDeleted => State == "ready" && ProtectedSeconds == 0;

    public static Snapshot From(JsonNode? json) => new((string)json!["name"]!, (long)json["id"]!,
        (string)json["state"]!, (string)json["origin"]! == "schedule", (double)json["protectedSeconds"]!);
}

/// <summary>
/// Checks lists of snapshots: none vanishes unless it was deleted or has expired, and none loses its protection faster
/// than true time passes. All times are seconds of the run, which no fault affects.
/// </summary>
internal sealed class SnapshotLedger
{
    /// <summary>Well above maxClockSkewMillis, and far below the minimum age.</summary>
    private const int ToleranceSeconds = 20;

    private readonly Dictionary<string, double> _protectedUntil = [];
    private readonly HashSet<string> _kept = [];

    /// <summary>The snapshot is durable, and must stay until <see cref="OnDeleting"/>.</summary>
    public void OnTaken(string name) => _kept.Add(name);

    /// <summary>The snapshot is durable, and must stay until then, whoever wants to delete it.</summary>
    public void OnProtected(string name, double until) => _protectedUntil.TryAdd(name, until - ToleranceSeconds);

    public void OnDeleting(string name) => _kept.Remove(name);

    public bool IsProtected(string name, double now) => _protectedUntil.GetValueOrDefault(name) > now;

    /// <param name="now">When the list had arrived.</param>
    /// <returns>What is wrong with it, or null.</returns>
    public string? Check(IEnumerable<Snapshot> list, double now)
    {
        ILookup<string, Snapshot> listed = list.Where(s => !s.IsDeleted).ToLookup(s => s.Name);
        if (_kept.FirstOrDefault(name => !listed.Contains(name)) is { } lost)
        {
            return $"snapshot {lost} is gone, but nobody has deleted it";
        }
        foreach ((string name, double until) in _protectedUntil.Where(p => p.Value > now))
        {
            if (!listed[name].Any(snapshot => snapshot.ProtectedSeconds >= until - now))
            {
                return $"snapshot {name} must be protected for another {until - now:F0} s, but "
                    + (listed[name].FirstOrDefault() is { } s ? $"is for {s.ProtectedSeconds:F0} s" : "is gone");
            }
        }
        return null;
    }
}
