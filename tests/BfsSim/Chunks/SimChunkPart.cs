using BfsCore.Host;
using BfsDrive.Chunks;
using BfsReplica.ChunkStore;
using BfsSim.Nodes;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsSim.Chunks;

/// <summary>Runs the chunk store on a simulated replica, whose service must have a table of chunks.</summary>
internal sealed class SimChunkPart(ChunkStore store) : IServicePart
{
    public ChunkStore Store => store;

    public static IServicePart Open(SimPartContext node)
    {
        ChunkStore store = ReplicaChunks.Open(node.Config, node.Replica, (IChunkTable)node.Service, node.Storage,
            node.Disk, new SimChunkHost(node.Events, node.Network, node.After, node.Run), NullLogger.Instance);
        node.Scrubber.Fragments = store.Scrubber;
        return new SimChunkPart(store);
    }

    /// <summary>The store of a node's last process.</summary>
    public static ChunkStore StoreOf(ReplicaNode node) => ((SimChunkPart)node.Part!).Store;

    public bool TryReceive(ReadOnlySpan<byte> message) => store.TryReceive(message);

    public void OnSecond() => store.OnSecond();
}
