using BfsCore;

namespace BfsSim;

/// <summary>Statistics of a run without violations.</summary>
internal record SimResult
{
    public const string OperationsName = "client operations";

    public required long Seed { get; init; }
    public required ulong TraceHash { get; init; }

    /// <summary>Operations that completed.</summary>
    public required long Operations { get; init; }
    public required long Messages { get; init; }
    public required long Lost { get; init; }
    public required long VirtualMicros { get; init; }
    public required long HealedMicros { get; init; }
    public required SeqNum StableCheckpoint { get; init; }
    public long TentativeExecutions { get; init; }
    public long ReadOnlyExecutions { get; init; }
    public long ClientRetransmissions { get; init; }

    /// <summary>States that replicas fetched from others.</summary>
    public long StateTransfers { get; init; }

    /// <summary>Counts of faults, strategies and lies, by name.</summary>
    public required Tally Tally { get; init; }

    public sealed override string ToString() =>
        $"seed {Seed}: {Operations} operations, {Messages} messages ({Lost} lost), {VirtualMicros / 1000} ms of "
            + $"virtual time, "
        + $"stable {StableCheckpoint}, {TentativeExecutions} tentative and {ReadOnlyExecutions} read-only executions, "
        + $"{ClientRetransmissions} client retransmissions, {StateTransfers} state transfers, trace {TraceHash:x16}";
}
