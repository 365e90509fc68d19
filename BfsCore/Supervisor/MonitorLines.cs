namespace BfsCore.Hosting.Recovery;

/// <summary>What is asked of a recovery monitor on its socket: one line of JSON.</summary>
public sealed record MonitorCommand
{
    public const string Start = "start";
    public const string Stop = "stop";
    public const string Recover = "recover";
    public const string Status = "status";

    public string Command { get; init; } = "";

    /// <summary>Recover although another replica recovers or is missing (pitfall 40).</summary>
    public bool Force { get; init; }

    /// <summary>Start a replica that votes again, though it may have forgotten votes.</summary>
    public bool Vote { get; init; }
}

/// <summary>What a recovery monitor answers: any number of lines of progress, then one that is the last.</summary>
public sealed record MonitorLine
{
    /// <summary>For people.</summary>
    public string? Text { get; init; }

    /// <summary>A phase that has begun, as in Table 8.11.</summary>
    public string? Phase { get; init; }

    /// <summary>The command is done.</summary>
    public bool Done { get; init; }

    /// <summary>The command has failed: why, and what to do.</summary>
    public string? Error { get; init; }

    /// <summary>The replica's process, when it runs.</summary>
    public int? Pid { get; init; }

    /// <summary>Of a recovery that has ended.</summary>
    public RecoveryRecord? Record { get; init; }

    /// <summary>Status: why the replica has ended though nobody told it to, and what to do; else null.</summary>
    public string? Problem { get; init; }

    /// <summary>Status: it has ended because the other replicas use a version that its build does not speak.</summary>
    public bool Outdated { get; init; }

    /// <summary>Status: why the watchdog refuses to recover the replica, and what to do; else null.</summary>
    public string? Refusal { get; init; }

    /// <summary>Status: when the recovery under way began, UTC; null when there is none.</summary>
    public DateTime? RecoveringSince { get; init; }

    /// <summary>Status: the recovery under way takes longer than it should.</summary>
    public bool Alarm { get; init; }

    /// <summary>Status: when the watchdog starts the next recovery, UTC; null for never.</summary>
    public DateTime? NextRecovery { get; init; }

    public bool IsLast => Done || Error is not null;
}
