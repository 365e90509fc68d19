using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Replication;
using BfsCore.State;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>Runs the chunk store in a replica's process, and measures it.</summary>
internal sealed class ChunkPart : IServicePart, IDisposable
{
    /// <summary>The chunk store has a thread for each processor, and so many more that wait for the disk.</summary>
    private const int DiskThreads = 4;

    private readonly EventLoop _loop;
    private readonly Replica _replica;
    private readonly LoopChunkHost _threads;
    private readonly LyingChunkHost? _liar;
    private readonly ChunkStore _store;
    private readonly TransferMeter _repair = new();

    public ChunkPart(PartContext context, IChunkTable table)
    {
        HostContext host = context.Host;
        _loop = host.Loop;
        _replica = context.Replica;
        _threads = new LoopChunkHost(_loop, host.Transport, Environment.ProcessorCount + DiskThreads);
        _liar = context.Liar is { } network
            ? new LyingChunkHost(_threads, _replica.Keys, host.Config.N, () => network.Lies) : null;
        try
        {
            _store = ReplicaChunks.Open(host.Config, _replica, table, context.Storage, host.Disk,
                (IChunkHost?)_liar ?? _threads, host.Logger);
        }
        catch
        {
            _threads.Dispose();
            throw;
        }
        _store.Audit.DamageFound = context.FragmentDamaged;
        context.Scrubber.Fragments = _store.Scrubber;
    }

    public bool TryReceive(ReadOnlySpan<byte> message) =>
        _liar?.TryFakeReceipt(message) == true || _store.TryReceive(message);

    public void Receive(PooledMessage message)
    {
        if (_liar?.TryFakeReceipt(message.Bytes) != true)
        {
            _store.Receive(message);
        }
    }

    public void OnSecond()
    {
        _store.OnSecond();
        ChunkHealth health = _store.Health;
        long repaired = health.RepairedBytes / PagedState.PageBytes;
        _repair.Add(health.MissingBytes > health.LostBytes ? new TransferCounts(repaired, repaired) : null,
            _loop.Now.MonotonicMicros);
    }

    public void AddFigures(ReplicaFigures figures, Instant now)
    {
        ClusterConfig settings = _replica.Applied;
        ChunkHealth health = _store.Health;
        figures[Figure.DataLayout] = (int)settings.Data;
        figures[Figure.ChunkBytes] = health.Bytes;
        // Until it knows better, it assumes chunks of the layout in force.
        figures[Figure.ChunkDataFragments] =
            Math.Max(health.DataFragments, health.IsKnown ? 0 : settings.DataFragments);
        figures[Figure.ChunksMissingBytes] = health.IsKnown ? health.MissingBytes : null;
        figures[Figure.ChunksLostBytes] = health.LostBytes;
        figures[Figure.ChunksLagMicros] = health.LagMicros;
        figures[Figure.ChunksRepairedBytes] = health.RepairedBytes;
        figures[Figure.FragmentsDamaged] = health.Damaged;
        figures[Figure.RepairBytesPerSecond] = _repair.BytesPerSecond;
        figures[Figure.RepairStalledMicros] = _repair.StalledMicros;
    }

    public void Dispose()
    {
        // The threads use the store's files.
        _threads.Dispose();
        _store.Dispose();
    }
}
