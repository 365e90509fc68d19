using BfsCore;
using BfsCore.Host;
using BfsCore.Replication;

namespace BfsSim.Nodes;

/// <summary>The simulator's <see cref="PartContext"/>.</summary>
/// <param name="After">Runs an action on the node's event loop after some microseconds.</param>
/// <param name="Run">Runs work in the background, and then an action on the node's event loop.</param>
internal sealed record SimPartContext(ClusterConfig Config, EventQueue Events, INetwork Network, Replica Replica,
    IService Service, ReplicaStorage Storage, StorageHost Disk, ImageScrubber Scrubber, Action<long, Action> After,
    Action<Action, Action> Run);
