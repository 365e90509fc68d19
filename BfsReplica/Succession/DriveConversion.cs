using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks;
using BfsReplica.ChunkStore;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Succession;

/// <summary>
/// Makes the first state of a new cluster from the drive of an earlier one (docs/internals/state.md, "Succession").
///
/// When <see cref="Run"/> returns:
/// - All replicas that are founded on this machine have the same state, and the origin names its digest.
/// - The service's pages are at their old offsets, so inode numbers and snapshots are unchanged. All old sessions have
///   ended, and the drive is not sealed.
/// - Each chunk has its old slot and length, is coded for the new cluster, and its fragments are synced. The only
///   exceptions are lost chunks, which need <see cref="SuccessionOrder.AcceptsLoss"/>.
/// </summary>
internal sealed class DriveConversion(SuccessionOrder order, RescuedState old, Progress progress)
{
    private readonly ClusterDirectory _directory = new(order.Cluster);

    /// <summary>The size of the chunks that had too few intact fragments.</summary>
    public long LostBytes { get; private set; }

    /// <returns>The new cluster, without keys.</returns>
    /// <exception cref="IOException">
    /// The order asks for a smaller drive, chunks are lost and the order does not accept that, or a disk is full or
    /// failing.
    /// </exception>
    public ClusterConfig Run()
    {
        ClusterConfig config = Configure();
        string[] targets = [.. order.Own.Select(id => StagedState.Prepare(_directory, new ReplicaId(id)))];
        using var first = new FirstState(targets[0], config);
        long pageBytes = old.View.Volume.Space.UsedBytes - old.View.Volume.Super.FragmentBytes;
        progress.Begin("copying the pages", pageBytes);
        first.Fill(first.Region, old.View.Region, old.View.Used.Next, progress.Advance);
        first.Replies.ContinueFrom(old.Drive.Time);
        // Record the size in the state, for a rescue that finds neither state.meta nor a cluster file.
        first.Replies.GrownBytes = config.ServiceStateBytes;
        var service = new DriveService(config);
        service.Open(first.Region);
        EndSessions(service, first);
        service.Volume.Keyrings.Inherit();
        RecodeChunks(service.Volume, config, first);
        Digest root = first.Finish();
        foreach ((string target, int id) in targets.Zip(order.Own).Skip(1))
        {
            progress.Begin($"copying the pages for replica {id}", pageBytes);
            using var other = new FirstState(target, config);
            other.CopyFrom(first, progress.Advance);
            BfsAssert.That(other.Finish() == root);
        }
        return config with { Origin = config.Origin! with { Root = root } };
    }

    private ClusterConfig Configure()
    {
        long size = old.View.Region.SizeBytes;
        if (order.SizeBytes is { } wanted && wanted < size)
        {
            throw new OfflineException($"the drive has a size of {size} bytes, and cannot shrink: leave out --size");
        }
        DataLayout data = order.Data ?? old.Drive.Members.Data;
        var plan = new ClusterPlan
        {
            Replicas = order.Replicas,
            Tolerates = order.Tolerates,
            Data = data == DataLayout.Coded && order.Tolerates == FaultModel.Crashes ? DataLayout.Copies : data,
            Clients = 0,
            SpareClients = order.Places,
            ServiceStateBytes = order.SizeBytes ?? size,
            Origin = new Origin(old.Drive.Cluster, Root: default, old.View.Region.FoundingBytes),
        };
        return ClusterFounder.Describe(plan, static _ => [], static _ => []);
    }

    private void EndSessions(DriveService service, FirstState state)
    {
        progress.Begin("ending the old sessions");
        var context = new ExecutionContext(default, old.Drive.Time.Logical, ReadOnly: false)
        {
            ClockNanos = old.Drive.Time.Clock,
            ElapsedNanos = old.Drive.Time.Elapsed,
            Version = ProtocolVersion.Latest,
        };
        service.Volume.ChangeSuper().SealedNanos = 0;
        for (int client = 0; client < Volume.MaxClients; client++)
        {
            uint orphan;
            do
            {
                orphan = service.Volume.OrphanHead(client);
                service.Forget(client, context);
                state.SaveIfDue();
            }
            while (service.Volume.OrphanHead(client) != orphan);
        }
    }

    private void RecodeChunks(Volume volume, ClusterConfig config, FirstState state)
    {
        int dataFragments = Math.Max(1, config.DataFragments);
        using var sources = new FragmentSources(old.Options.Directories);
        using var recoder = new ChunkRecoder(sources, dataFragments,
            [.. config.Replicas.Select(replica => StoreOf(replica.Id, isCoded: dataFragments > 1))]);
        progress.Begin("coding the large files", volume.Super.ChunkBlocks * Volume.BlockBytes);
        for (uint slot = 1; slot <= ChunkRoots.Of(volume).LastSlot; slot++)
        {
            if (volume.Chunks.StateOf(slot) is not { Use: SlotUse.Attached } attached)
            {
                continue;
            }
            ChunkId? recoded = recoder.Recode(attached);
            if (recoded is null)
            {
                NoteLost(attached.Chunk);
            }
            volume.Chunks.Recode(slot, dataFragments, (recoded ?? attached.Chunk).Digest);
            state.SaveIfDue();
            progress.Advance(attached.Chunk.Bytes);
        }
        recoder.Sync();
    }

    private void NoteLost(ChunkId chunk)
    {
        if (!order.AcceptsLoss)
        {
            throw new OfflineException("data of large files is missing or damaged in these directories. Name all that "
                + "are left; \"bfs rescue\" names the incomplete files. With --force the new cluster is founded all "
                + "the same, and reading those parts gives an I/O error");
        }
        LostBytes += chunk.Bytes;
    }

    /// <summary>
    /// The directory for a new replica's fragments. A replica on another machine gets a seed if the data is coded. With
    /// copies it gets none (null), because it can fetch this machine's copy.
    /// </summary>
    private string? StoreOf(ReplicaId replica, bool isCoded)
    {
        if (order.Own.Contains(replica.Value))
        {
            return StagedState.PathOf(_directory, replica);
        }
        string seed = FragmentSeeds.PathOf(StagedState.PathOf(_directory, new ReplicaId(order.Own[0])), replica.Value);
        return isCoded ? System.IO.Directory.CreateDirectory(seed).FullName : null;
    }
}
