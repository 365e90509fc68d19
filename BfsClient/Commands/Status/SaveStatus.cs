using BfsClient.Commands.Terminal;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Status;

/// <summary>Whether a replica's state is on its disk, by its own word.</summary>
/// <param name="FailingMicros">For how long its saves have failed; null if the last one has succeeded.</param>
/// <param name="FetchedMicros">For how long a fetched state has waited to be saved; null if none does.</param>
internal sealed record SaveStatus(long? FailingMicros, long? FetchedMicros)
{
    /// <summary>An ordinary save, or the first retries of a failed one, end within this time.</summary>
    private const long GraceMicros = 10_000_000;

    public bool IsSaved => FailingMicros is null && FetchedMicros is null;

    public long UnsavedMicros => Math.Max(FailingMicros ?? 0, FetchedMicros ?? 0);

    /// <summary>A restart could lose its state, so the drive cannot count on this replica.</summary>
    public bool IsOverdue => UnsavedMicros >= GraceMicros;

    /// <summary>It announces no checkpoint, so it cannot complete a quorum for long.</summary>
    public bool HoldsCheckpointsBack => FetchedMicros >= GraceMicros;

    /// <summary>What is wrong unless <see cref="IsSaved"/>, without a subject.</summary>
    public string Text => FailingMicros is { } failing ? $"has failed to save its state for {TimeText.Of(failing)}"
        : $"has not saved the state that it fetched {TimeText.Of(FetchedMicros ?? 0)} ago";

    /// <returns>Null if the replica sent no figures.</returns>
    public static SaveStatus? Of(ReplicaFigures? figures) => figures is null ? null : new SaveStatus(
        Claimed.Count(figures, Figure.SavesFailingMicros), Claimed.Count(figures, Figure.FetchedUnsavedMicros));
}
