using System.Text.Json.Serialization;

namespace BfsCore.Supervisor;

/// <summary>A command on a recovery monitor's socket: one line of JSON.</summary>
internal sealed record MonitorCommand
{
    public const string Start = "start";
    public const string Stop = "stop";
    public const string Recover = "recover";
    public const string Status = "status";

    public string Command { get; init; } = "";

    /// <summary>Recover although another replica recovers or is missing (pitfall 40).</summary>
    public bool Force { get; init; }

    /// <summary>The started replica resumes voting, although it may have forgotten votes.</summary>
    public bool Vote { get; init; }
}

/// <summary>A line of a recovery monitor's reply: any number of progress lines, then a final one.</summary>
internal sealed record MonitorLine
{
    /// <summary>Progress, for the operator.</summary>
    public string? Text { get; init; }

    /// <summary>A phase that has begun, as in Table 8.11.</summary>
    public string? Phase { get; init; }

    /// <summary>How far the current phase has come. The next such line replaces it.</summary>
    [JsonInclude]
    internal string? Progress { get; init; }

    public bool Done { get; init; }

    /// <summary>The command has failed: why, and what to do.</summary>
    public string? Error { get; init; }

    /// <summary>The replica's process, when it runs.</summary>
    public int? Pid { get; init; }

    public RecoveryRecord? Record { get; init; }

    /// <summary>Status: why the replica exited unasked, and what to do; else null.</summary>
    public string? Problem { get; init; }

    /// <summary>Status: it exited because its build does not support the protocol version in force.</summary>
    public bool Outdated { get; init; }

    /// <summary>Status: why the watchdog refuses to recover the replica, and what to do; else null.</summary>
    public string? Refusal { get; init; }

    /// <summary>Status: when the recovery in progress began, UTC; null if there is none.</summary>
    public DateTime? RecoveringSince { get; init; }

    /// <summary>Status: the recovery in progress is overdue.</summary>
    public bool Alarm { get; init; }

    /// <summary>Status: when the watchdog starts the next recovery, UTC; null for never.</summary>
    public DateTime? NextRecovery { get; init; }

    public bool IsLast => Done || Error is not null;
}
