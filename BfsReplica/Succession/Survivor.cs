using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage.Image;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Succession;

/// <summary>What is left in one directory of an earlier cluster.</summary>
internal sealed class Survivor
{
    private const int MaxStableStoreBytes = 1 << 20;

    /// <param name="state">Null if the directory has none that can be opened.</param>
    /// <param name="cluster">The configuration of any state of the cluster.</param>
    public Survivor(string directory, RescuedState? state, ClusterConfig cluster)
    {
        Directory = directory;
        State = state;
        PossibleReplicas = FindReplicas(directory, cluster.N);
        Committed = LastCommittedIn(directory, cluster);
        Reach = SeqNum.Max(state?.Drive.Seq ?? default, Committed);
    }

    public string Directory { get; }

    public RescuedState? State { get; }

    public bool IsIntact => State?.Drive is { IsIntact: true, Seq: not null };

    /// <summary>A bit for each replica whose directory this may be; never zero.</summary>
    public ulong PossibleReplicas { get; }

    /// <summary>The last batch that this directory records as committed; zero if there is none.</summary>
    public SeqNum Committed { get; }

    /// <summary>
    /// The last batch that this directory's state has executed, or that it records as committed; zero if there is none.
    /// </summary>
    public SeqNum Reach { get; }

    /// <summary>Requires a <see cref="State"/>, as do <see cref="Seq"/> and <see cref="SealedNanos"/>.</summary>
    public OfflineDrive Drive => State!.Drive;

    public SeqNum Seq => Drive.Seq ?? default;

    /// <summary>When the drive was sealed; 0 if it is not.</summary>
    public long SealedNanos => State!.View.Volume.Super.SealedNanos;

    /// <summary>Counts the survivors that certainly belong to different replicas.</summary>
    public static int CountReplicas(IEnumerable<Survivor> survivors)
    {
        List<Survivor> counted = [];
        // Count the least ambiguous first: a directory that may be any replica's must not displace several known ones.
        foreach (Survivor survivor in survivors.OrderBy(survivor => ulong.PopCount(survivor.PossibleReplicas)))
        {
            if (!counted.Exists(survivor.MayBeSameReplicaAs))
            {
                counted.Add(survivor);
            }
        }
        return counted.Count;
    }

    public bool MayBeSameReplicaAs(Survivor other) => (PossibleReplicas & other.PossibleReplicas) != 0;

    /// <summary>Whether both states have had the same digest after this batch or a later one.</summary>
    public bool AgreesWith(Survivor other, SeqNum through) => Drive.Digests.Any(own =>
        own.Key >= through && other.Drive.Digests.TryGetValue(own.Key, out Digest digest) && digest == own.Value);

    /// <summary>Whether both states have had different digests after some batch.</summary>
    public bool Contradicts(Survivor other) => Drive.Digests.Any(own =>
        other.Drive.Digests.TryGetValue(own.Key, out Digest digest) && digest != own.Value);

    /// <summary>
    /// Infers which replica a directory belongs to, since no file says so. A replica stores the key counters of the
    /// others, so it is one whose counter is missing. If several are missing, the directory's name decides.
    /// </summary>
    private static ulong FindReplicas(string directory, int replicas)
    {
        byte[] store = SmallFile.ReadOptional(Path.Combine(directory, "stable.store"), MaxStableStoreBytes) ?? [];
        int[] possible = [.. Enumerable.Range(0, replicas).Except(FileStableStore.PrincipalsIn(store))];
        if (possible.Length == 0)
        {
            possible = [.. Enumerable.Range(0, replicas)];
        }
        int[] named = Array.FindAll(possible, id => Path.GetFileName(directory) == $"replica-{id}");
        return (named.Length > 0 ? named : possible).Aggregate(0UL, (bits, id) => bits | (1UL << id));
    }

    /// <summary>Reads only state.meta and the log, because the image may be lost or damaged.</summary>
    private static SeqNum LastCommittedIn(string directory, ClusterConfig cluster)
    {
        StateMeta? meta = StateMeta.Decode(ReplicaFiles.ReadMeta(directory));
        SeqNum saved = meta?.Checkpoint ?? default;
        try
        {
            using var files = ReplicaFiles.OpenLog(directory);
            return SeqNum.Max(saved, new LoggedHistory(new SavedLog(files, isCopy: false, []), cluster).LastCommitted);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return saved;
        }
    }
}
