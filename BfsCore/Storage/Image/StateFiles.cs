using BfsCore.Engine.ReplicatedState;
using BfsCore.Platform;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>Inspects a replica's image and vote log in a directory, without opening or changing them.</summary>
internal sealed class StateFiles(string directory)
{
    /// <summary>The directory in which the drive keeps its fragments, beside the image.</summary>
    public const string ChunksName = "chunks";

    private const int MaxMetaBytes = 4096;

    /// <summary>The image's files first, then the log's.</summary>
    public string[] Paths => Directory.Exists(directory)
        ? [.. Directory.GetFiles(directory, "state.*").Order(), .. Directory.GetFiles(directory, "votes.*").Order()]
        : [];

    public bool HasImage =>
        File.Exists(Path.Combine(directory, "state.meta")) || File.Exists(Path.Combine(directory, "state.image"));

    /// <summary>What the image's files take of the disk; null if that is unknown.</summary>
    public long? ImageBytes
    {
        get
        {
            long?[] sizes = [.. Directory.GetFiles(directory, "state.image*").Select(LibC.AllocatedBytes)];
            return sizes.Contains(null) ? null : sizes.Sum();
        }
    }

    /// <summary>What the fragments take of the disk.</summary>
    [SupportedOSPlatform("linux")]
    public long ChunkBytes => Path.Combine(directory, ChunksName) is var path && Directory.Exists(path)
        ? Directory.GetFiles(path).Sum(file => LibC.AllocatedBytes(file) ?? 0) : 0;

    /// <summary>
    /// The checkpoint that the image claims to hold, or held before it became partial; null if state.meta is missing or
    /// damaged.
    /// </summary>
    public SeqNum? Checkpoint => StateMeta.Decode(ReadMeta())?.Checkpoint;

    /// <summary>Whether a start would find an image that <see cref="StateMeta.IsPartial"/>.</summary>
    public bool IsPartial =>
        StateMeta.Decode(ReadMeta()) is { } meta && (ReadJournal()?.For(meta)?.Target ?? meta).IsPartial;

    /// <summary>
    /// The image has data beyond what an intact state.meta says, which no configuration can explain. An interrupted
    /// growth leaves only a hole there.
    /// </summary>
    public bool ImageIsTooLong
    {
        get
        {
            if (StateMeta.Decode(ReadMeta()) is not { } meta)
            {
                return false;
            }
            long bytes = meta.Pages * PagedState.PageBytes;
            using LongFile? image = LongFile.OpenReadOnly(Path.Combine(directory, "state.image"));
            return image?.Length > bytes && image.TryNextData(bytes, out _, out _);
        }
    }

    /// <summary>Why the state does not fit this build or configuration; null if it does, or there is none.</summary>
    public string? FirstMismatch(ClusterConfig config)
    {
        byte[] bytes = ReadMeta();
        if (StateMeta.VersionOf(bytes) > StateMeta.Version)
        {
            return $"the state in {directory} was saved by a later release: start the replica with that one";
        }
        if (StateMeta.Decode(bytes) is not { } meta)
        {
            return null;
        }
        if (!meta.Cluster.IsZero && meta.Cluster != config.Identity())
        {
            bool signs = config.Mode == ClusterMode.BftPk;
            return meta.Cluster == (config with { Mode = signs ? ClusterMode.Bft : ClusterMode.BftPk }).Identity()
                ? $"the state in {directory} was made for another mode ({(signs ? "bft" : "bft-pk")}) than "
                    + $"cluster.json has ({(signs ? "bft-pk" : "bft")}); undo the edit"
                : $"the state in {directory} was made for another cluster: its replicas have other keys than in "
                    + "cluster.json. Put back the right file, or move the state away if it is not needed";
        }
        long serviceBytes = (meta.FoundingPages * PagedState.PageBytes) - ReplyTable.SizeFor(config);
        return serviceBytes == config.ServiceStateBytes ? null
            : $"serviceStateBytes is {config.ServiceStateBytes} in cluster.json, but the state in {directory} has "
                + "another size: it was made " + (serviceBytes > 0 ? $"with {serviceBytes}, or " : "") + "with other "
                + "clients, spareClients or slotsPerClient; the size of a state cannot change by an edit, so undo it "
                + "(a drive grows with bfs cluster resize)";
    }

    /// <returns>Null if it is incomplete or unreadable; a start then drops it.</returns>
    private StateJournal? ReadJournal()
    {
        try
        {
            using LongFile? journal = LongFile.OpenReadOnly(Path.Combine(directory, "state.journal"));
            using LongFile? image = LongFile.OpenReadOnly(Path.Combine(directory, "state.image"));
            return journal is null || image is null ? null
                : StateJournal.Read(journal.Length, journal.Read, image.Read);
        }
        catch (IOException)
        {
            return null;
        }
    }

    private byte[] ReadMeta() => Path.Combine(directory, "state.meta") is var path && File.Exists(path)
        ? SmallFile.TryRead(path, MaxMetaBytes) ?? [] : [];
}
