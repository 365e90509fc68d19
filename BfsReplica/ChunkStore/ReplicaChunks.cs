using BfsCore;
using BfsCore.Host;
using BfsCore.Messages.Misbehavior;
using BfsCore.Replication;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using Microsoft.Extensions.Logging;

namespace BfsReplica.ChunkStore;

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
