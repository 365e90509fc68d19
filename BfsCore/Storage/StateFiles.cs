using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Hosting.Replicas;

/// <summary>Inspects a replica's image and vote log in a directory, without opening or changing them.</summary>
internal sealed class StateFiles(string directory)
{
    private const int MaxMetaBytes = 4096;

    /// <summary>The image's files first, then the log's.</summary>
    public string[] Paths => Directory.Exists(directory)
        ? [.. Directory.GetFiles(directory, "state.*").Order(), .. Directory.GetFiles(directory, "votes.*").Order()]
        : [];

    /// <summary>The checkpoint that the image claims to hold; null if state.meta is missing or damaged.</summary>
    public SeqNum? Checkpoint => StateMeta.Decode(ReadMeta())?.Checkpoint;

    /// <summary>The image is longer than an intact state.meta says, which no configuration can explain.</summary>
    public bool ImageIsTooLong => StateMeta.Decode(ReadMeta()) is { } meta
        && Directory.GetFiles(directory, "state.image*").Sum(path => new FileInfo(path).Length)
            > meta.Pages * PagedState.PageBytes;

    /// <summary>Why the state does not fit this build or configuration; null if it does, or there is none.</summary>
    public string? FirstMismatch(ClusterConfig config)
    {
        byte[] bytes = ReadMeta();
        if (StateMeta.VersionOf(bytes) > StateMeta.Version)
        {
            return $"the state in {directory} was saved by a later release";
        }
        if (StateMeta.Decode(bytes) is not { } meta)
        {
            return null;
        }
        if (!meta.Cluster.IsZero && meta.Cluster != config.Identity())
        {
            return $"the state in {directory} was made for other keys or another mode than cluster.json has";
        }
        return meta.Pages * PagedState.PageBytes == Replica.StateBytes(config) ? null
            : $"the state in {directory} has another size than follows from serviceStateBytes, clients, spareClients "
                + "and slotsPerClient in cluster.json";
    }

    private byte[] ReadMeta() => Path.Combine(directory, "state.meta") is var path && File.Exists(path)
        ? SmallFile.Read(path, MaxMetaBytes) ?? [] : [];
}
