namespace BfsClient.Commands.Status;

/// <summary>What a <see cref="ProgressWatch"/> has seen. Times are on this process's monotonic clock.</summary>
/// <param name="BeganAt">When the watch began.</param>
/// <param name="ExecutedAt">A time after which f+1 replicas have committed a batch; null if none is known.</param>
/// <param name="Lagging">The replicas that did not catch up or take part in time, one bit each.</param>
internal sealed record Progress(TimeSpan BeganAt, TimeSpan? ExecutedAt, ulong Lagging)
{
    /// <summary>Since when a probe has waited; null if none does.</summary>
    public TimeSpan? WaitingSince { get; init; }

    /// <summary>For how long, by this process's clock or the word of a quorum.</summary>
    public TimeSpan Waited { get; init; }

    /// <summary>Replicas with a key counter below one that a correct peer had accepted before, one bit each.</summary>
    public ulong Restored { get; init; }

    /// <summary>The batch that replicas had to reach.</summary>
    public long Target { get; init; }

    /// <summary>A batch has committed during this very watch.</summary>
    public bool HasJustExecuted => ExecutedAt >= BeganAt;
}
