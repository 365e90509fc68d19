namespace BfsCore.Net.Calls;

/// <summary>What a replica knows of one replica, itself included.</summary>
/// <param name="SilenceMicros">Since the last authentic message from it.</param>
/// <param name="KeyCounter">Of its last NEW-KEY: accepted, or for the replica itself, sent.</param>
/// <param name="IsRestarting">It has said that it exits for a recovery, and has been silent since.</param>
internal readonly record struct PeerReport(long SilenceMicros, ulong KeyCounter, bool IsRestarting = false);

/// <summary>A replica's input to the health checks. A faulty replica may report anything.</summary>
/// <param name="CanProbe">It can have a request of its own ordered.</param>
/// <param name="WaitedMicros">For how long that request has waited while nothing committed.</param>
/// <param name="Peers">By replica.</param>
/// <param name="CannotGrow">It has just failed to make room for a new size.</param>
internal sealed record HealthReport(bool CanProbe, long WaitedMicros, ServiceUsage? Usage,
    IReadOnlyList<PeerReport> Peers, bool CannotGrow = false);

/// <param name="ProbeAt">
/// Asks for a probe: a request that changes nothing. The replica has it ordered if this is its last committed batch.
/// </param>
internal readonly record struct HealthQuery(long? ProbeAt);
