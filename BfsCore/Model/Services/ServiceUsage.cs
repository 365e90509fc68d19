namespace BfsCore;

/// <summary>How full a service is, for health checks and metrics.</summary>
public readonly struct ServiceUsage
{
    /// <summary>How much data it can hold, however large the hosts' disks are.</summary>
    public long SizeBytes { get; init; }

    /// <summary>How much of that is free for data.</summary>
    public long FreeBytes { get; init; }

    /// <summary>How much of the free space is within <see cref="ExecutionContext.SpaceLimit"/>.</summary>
    public long AvailableBytes { get; init; }

    /// <summary>How many files or other objects it can hold; zero if it has no such limit.</summary>
    public long Inodes { get; init; }

    public long FreeInodes { get; init; }
}
