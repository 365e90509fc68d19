using BfsCore.Model;
using BfsCore.Replication;

namespace BfsCore.Engine.Core;

/// <summary>Everything through which a replica reaches the world.</summary>
/// <param name="Observer">For the simulator's checkers.</param>
internal sealed record ReplicaPorts(INetwork Network, IEntropy Entropy, IKeyExchange Exchange, IStableStore Store,
    IVoteLog Log, IReplicaEvents Events, IReplicaObserver? Observer = null);

/// <summary>What a replica asks of its host, or tells it. The facade documents each.</summary>
internal sealed class HostCallbacks
{
    public Action<SeqNum>? CheckpointBecameStable { get; set; }
    public Action<StateTransferReport>? StateTransferred { get; set; }
    public Action<long>? DamagedPageFound { get; set; }
    public Action? StateDistrusted { get; set; }
    public Action<MemberChange>? MembersChanged { get; set; }
    public Func<bool> HoldsCheckpointsBack { get; set; } = () => false;
    public Func<long> UnsavedRoomBytes { get; set; } = () => long.MaxValue;
    public Func<bool> HasRoomForLargeStep { get; set; } = () => true;
    public IPartialSaves? PartialSaves { get; set; }
    public int CreditUnitBytes { get; set; } = FlowLimits.UnitBytes;
    public bool ServiceGrows { get; set; } = true;
    public bool Scrubs { get; set; }
}
