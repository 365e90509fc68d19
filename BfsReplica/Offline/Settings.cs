using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Hosting;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsReplica.FileService.Storage;
using static BfsReplica.Offline.SavedImage;

namespace BfsReplica.Offline;

/// <summary>The configuration that a state was made with.</summary>
/// <param name="Changes">The membership changes that were found outside the log.</param>
/// <param name="IsGuessed">No cluster file was found: sizes are derived, and the rest are defaults.</param>
internal sealed record Settings(ClusterConfig Config, IReadOnlyList<MemberChange> Changes, bool IsGuessed)
{
    private const int UsualSlots = 64;
    private const int MaxSlots = 256 * Volume.MaxClients;

    /// <summary>Uses the replica's own copy of the cluster file. Earlier releases kept none.</summary>
    /// <param name="cluster">A cluster directory, which may be another cluster's.</param>
    public static Settings Find(string directory, string? cluster, SavedImage image, SavedLog log)
    {
        string?[] paths =
        [
            Path.Combine(directory, "state.cluster.json"), Path.Combine(directory, "cluster.json"),
            Path.GetFullPath(Path.Combine(directory, "..", "cluster.json")),
            cluster is null || image.Meta.Cluster.IsZero ? null : Path.Combine(cluster, "cluster.json"),
        ];
        ClusterConfig[] found = [.. paths.Select(TryRead).OfType<ClusterConfig>().Where(config =>
            Fits(config, image) && (image.Meta.Cluster.IsZero || image.Meta.Cluster == config.Identity()))];
        return found.Length == 0 ? new Settings(Guess(image, log), [], IsGuessed: true)
            : new Settings(found[0].Founding, [.. found.SelectMany(config => config.Changes)], IsGuessed: false);
    }

    /// <summary>For <see cref="DataGuess"/>. The logged changes of the setting still count.</summary>
    public Settings FoundedWith(DataLayout data) => this with { Config = Config with { Data = data } };

    /// <summary>Without state.meta, only the superblock tells whether an image has grown from this size.</summary>
    private static bool Fits(ClusterConfig config, SavedImage image) =>
        FoundingBytesAt(image, ReplyTable.SizeFor(config)) is { } bytes && !image.KnowsFoundingSize
            ? bytes == config.LayoutBytes : Replica.StateBytes(config) == image.Meta.FoundingPages * PageBytes;

    private static ClusterConfig? TryRead(string? path)
    {
        try
        {
            return path is null ? null : ClusterFile.Read(path);
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private static ClusterConfig Guess(SavedImage image, SavedLog log)
    {
        long stateBytes = image.Meta.FoundingPages * PageBytes;
        int[] possible = [.. Enumerable.Range(1, MaxSlots).TakeWhile(n => TableBytes(n) <= stateBytes - (1 << 20))];
        if (possible.Length == 0)
        {
            throw new OfflineException("state.image is too short for a drive");
        }
        int slots = possible.FirstOrDefault(n => FoundingBytesAt(image, TableBytes(n)) is not null);
        if (slots == 0)
        {
            // The drive was never saved, or its superblock is damaged. People choose round sizes.
            slots = possible.MaxBy(n => n % UsualSlots == 0 ? long.TrailingZeroCount(stateBytes - TableBytes(n)) : 0);
        }
        int perClient = Enumerable.Range(1, UsualSlots).Last(n => slots % n == 0);
        var page = new byte[PageBytes];
        image.ReadPages(0, page);
        long rest = stateBytes - TableBytes(slots), layoutBytes = FoundingBytesAt(image, TableBytes(slots)) ?? rest;
        var config = new ClusterConfig
        {
            Replicas = [],
            Clients = [.. Enumerable.Range(Limits.FirstClientId, slots / perClient)
                .Select(id => new ClientInfo(new ClientId(id), "", new byte[65], RootSquash: false, [])
                {
                    IsGuessed = true,
                })],
            SlotsPerClient = perClient,
            ServiceStateBytes = image.KnowsFoundingSize ? rest : layoutBytes,
            // Only a cluster that continues another's drive is founded with more than that was laid out for.
            Origin = image.KnowsFoundingSize && layoutBytes < rest ? new Origin(default, default, layoutBytes) : null,
            MaxBatchRequests = 1024,
            // Without one, the service would refuse the snapshots in the log.
            Administrator = new byte[65],
            // These matter only if the root directory was never saved. Its owner is unknown, and must be able to write.
            SharedRoot = true,
            FirstVersion = ReplyTable.BeganWithSeparateClocks(page) ? ProtocolFeatures.SeparateClocks : 0,
        };
        return WithReplicas(config, log);
    }

    private static long TableBytes(int slots) => ReplyTable.SizeFor(clients: 1, slots);

    /// <returns>The founding size of the drive that begins at an offset; null if no superblock is there.</returns>
    private static long? FoundingBytesAt(SavedImage image, long offset)
    {
        Span<byte> page = stackalloc byte[PageBytes];
        image.ReadPages(offset / PageBytes, page);
        ref readonly Superblock super = ref MemoryMarshal.AsRef<Superblock>(page);
        long rest = (image.Meta.FoundingPages * PageBytes) - offset;
        long stated = ((long)super.DataPage + super.BlockCount) * PageBytes;
        if (super.Magic != Superblock.ExpectedMagic)
        {
            return null;
        }
        if (IsOfSize(super, rest))
        {
            return rest;
        }
        return stated < rest && IsOfSize(super, stated) ? stated : null;
    }

    private static bool IsOfSize(in Superblock super, long bytes) => VolumeLayout.For(bytes) is { Fits: true } layout
        && super.DataPage == layout.DataPage && super.BlockCount == layout.NarrowBlockCount;

    /// <summary>The layout of a logged batch gives the number of replicas, and the mode.</summary>
    private static ClusterConfig WithReplicas(ClusterConfig config, SavedLog log)
    {
        ClusterConfig With(ClusterMode mode, int n, FaultModel faults = FaultModel.Byzantine) => config with
        {
            Mode = mode,
            Tolerates = faults,
            Replicas = [.. Enumerable.Range(0, n).Select(i => new ReplicaInfo(new ReplicaId(i), "", 0, default))],
        };

        if (log.Current.Count > 0 && !log.Current.Any(place => VoteRecord.TryParse(place.Read(), out _)))
        {
            return With(ClusterMode.NoRep, 1);
        }
        byte[]? batch = log.Current.Concat(log.Previous).Select(place => place.Read()).FirstOrDefault(bytes =>
            VoteRecord.TryParse(bytes, out VoteRecord record) && !record.Digest.IsZero && !record.IsReference
            && record.Kind is VoteRecordKind.PrePrepared or VoteRecordKind.OldBatch);
        return Enumerable.Range(1, (Limits.MaxReplicas - 1) / 3).Select(f => (3 * f) + 1)
            .SelectMany(n => new[] { With(ClusterMode.Bft, n), With(ClusterMode.BftPk, n) })
            .Concat(Enumerable.Range(1, (Limits.MaxReplicas - 1) / 2)
                .Select(f => With(ClusterMode.Bft, (2 * f) + 1, FaultModel.Crashes)))
            .FirstOrDefault(candidate => VoteRecord.TryParse(batch, out VoteRecord record)
                && new OldBatches(candidate).TryKeep(record.Seq, record.Digest, record.Parts))
            ?? With(ClusterMode.Bft, 4);
    }
}
