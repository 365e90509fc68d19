namespace BfsClient.Commands.Status;

/// <summary>How bad a finding is. The numbers are the exit codes of "bfs status --check".</summary>
internal enum HealthLevel
{
    Ok,

    /// <summary>The drive works, but needs attention.</summary>
    Warning,

    /// <summary>The drive does not work, or data is lost or one fault away from that.</summary>
    Critical,
}

/// <summary>The result of one named check (docs/operate/health.md).</summary>
/// <param name="Name">One of <see cref="CheckNames.All"/>.</param>
/// <param name="Cause">What was found, also if the check passes. Plain text, which must be escaped for display.</param>
/// <param name="Remedy">What to do; null if the check passes.</param>
internal sealed record HealthCheck(string Name, HealthLevel Level, string Cause, string? Remedy = null)
{
    /// <summary>It found nothing wrong, but cannot vouch for all replicas. That changes no exit code.</summary>
    public bool IsUnknown { get; init; }

    /// <summary>"ok", "unknown", "warning" or "critical".</summary>
    public string LevelName => IsUnknown ? "unknown" : Level.ToString().ToLowerInvariant();
}

/// <summary>The checks' names. Scripts, metrics and alert rules refer to them, so they never change.</summary>
internal static class CheckNames
{
    public const string Quorum = "quorum";
    public const string Execution = "execution";
    public const string Replicas = "replicas";
    public const string Tolerance = "tolerance";
    public const string Misbehavior = "misbehavior";
    public const string Signatures = "signatures";
    public const string Space = "space";
    public const string Inodes = "inodes";
    public const string Disks = "disks";
    public const string Clocks = "clocks";
    public const string Recovery = "recovery";
    public const string Versions = "versions";
    public const string Scrubbing = "scrubbing";
    public const string Redundancy = "redundancy";
    public const string Rebuilds = "rebuilds";
    public const string Snapshots = "snapshots";
    public const string Quotas = "quotas";
    public const string Encryption = "encryption";
    public const string Clients = "clients";
    public const string Mounts = "mounts";
    public const string Seal = "seal";

    /// <summary>In the order of <see cref="ClusterStatus.Checks"/>.</summary>
    public static IReadOnlyList<string> All { get; } =
    [
        Quorum, Execution, Replicas, Tolerance, Misbehavior, Space, Inodes, Disks, Clocks, Recovery, Signatures,
        Versions, Scrubbing, Redundancy, Rebuilds, Snapshots, Quotas, Encryption, Clients, Mounts, Seal,
    ];
}
