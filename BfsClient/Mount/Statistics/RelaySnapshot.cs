using System.Text.Json.Serialization;
using BfsCore.Messages.Misbehavior;

namespace BfsClient.Mount.Statistics;

/// <summary>A relay's statistics at one moment. Counts are totals since it started.</summary>
internal sealed record RelaySnapshot
{
    public required int Client { get; init; }

    public required string MountPoint { get; init; }

    public required int Pid { get; init; }

    /// <summary>On a monotonic clock, for rates between two snapshots.</summary>
    public required long UptimeMicros { get; init; }

    /// <summary>One for each kind of call, in a fixed order.</summary>
    public required IReadOnlyList<OperationTotals> Operations { get; init; }

    /// <summary>What the kernel has read from the relay; its own page cache is not seen.</summary>
    public long BytesRead { get; init; }

    public long BytesWritten { get; init; }

    /// <summary>Written by programs, and not yet confirmed by the replicas.</summary>
    public long DirtyBytes { get; init; }

    /// <summary>Reading calls that were answered without waiting for the replicas.</summary>
    public long CacheHits { get; init; }

    public long CacheMisses { get; init; }

    public bool HasDelegation { get; init; }

    /// <summary>All calls that have no reply yet.</summary>
    public int CallsInProgress { get; init; }

    /// <summary>How many of them have waited for a second or more.</summary>
    public int WaitingCalls { get; init; }

    /// <summary>The first of those, in the order of <see cref="WaitingCall.MostUrgentFirst"/>.</summary>
    public required IReadOnlyList<WaitingCall> Waiting { get; init; }

    /// <summary>The misbehavior of replicas that this mount has seen. It is only this mount's claim.</summary>
    public required IReadOnlyList<Accusation> Misbehavior { get; init; }

    /// <summary>The same for withheld fragments, which a command of an earlier release would misname.</summary>
    public IReadOnlyList<Accusation>? Withholding { get; init; }

    [JsonIgnore]
    public IReadOnlyList<Accusation> Accusations => [.. Misbehavior, .. Withholding ?? []];
}

/// <summary>The completed calls of one kind.</summary>
/// <param name="Name">As "lookup" or "write".</param>
/// <param name="Errors">Calls that returned an error, such as a lookup of a name that does not exist.</param>
/// <param name="Immediate">Calls that did not wait: cache hits, or changes that are written back later.</param>
internal sealed record OperationTotals(string Name, long Calls, long Errors, long Immediate, Latencies Latency);

/// <summary>A call of a program that has no reply yet, or write-back that no program waits for.</summary>
/// <param name="Pid">The calling thread; 0 if unknown.</param>
/// <param name="Inode">The file, or the directory of a name; 0 if unknown.</param>
/// <param name="Reason">The cause as a sentence for the user.</param>
internal sealed record WaitingCall(string Operation, uint Pid, uint Inode, long WaitedMicros, WaitCause Cause,
    string Reason)
{
    /// <summary>
    /// Longest first, but waits for locks last: they may last for days on a healthy drive, and must not push the cause
    /// of a hang out of a short list.
    /// </summary>
    public static IReadOnlyList<WaitingCall> MostUrgentFirst(IEnumerable<WaitingCall> calls) =>
        [.. calls.OrderBy(call => call.Cause == WaitCause.Lock).ThenByDescending(call => call.WaitedMicros)];
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(RelaySnapshot))]
internal sealed partial class SnapshotJson : JsonSerializerContext;
