using BfsCore.Chunks;
using BfsCore.Host.Chunks;
using BfsCore.Host.Chunks.Store;
using BfsCore.Messages.Misbehavior;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>Connects a chunk store to a replica, in a process and in the simulator.</summary>
internal static class ReplicaChunks
{
    /// <summary>Call after the log was replayed.</summary>
    public static ChunkStore Open(ClusterConfig config, Replica replica, IChunkTable table, ReplicaStorage storage,
        StorageHost disk, IChunkHost host, ILogger logger)
    {
        var slots = new AgreedSlots(replica, table, storage);
        storage.Saver.FragmentBytes = () => slots.FragmentBytes;
        return new ChunkStore(config, host, replica.Keys, slots, table, new ChunkDirectory(disk.System, disk.Directory),
            disk.FreeBytes, logger)
        {
            FalseAnswer = source => replica.Testifier.Accuse(source, Offense.BadResult),
            Seeds = config.Origin is null ? null : new FragmentSeeds(disk.System, disk.Directory, config.N),
        };
    }
}
