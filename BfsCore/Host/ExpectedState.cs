using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// Keeps a replica whose disk is not mounted from starting blank on the disk below. A mark in the cluster directory
/// says that the replica has had a state. It holds the replica's public key, so a successor is not bound by it.
/// </summary>
internal static class ExpectedState
{
    private const int MaxMarkBytes = 4096;

    /// <summary>Call when the state has been opened. A cluster directory may be read-only.</summary>
    public static void Note(ClusterDirectory directory, ClusterConfig config, ReplicaId id, ILogger logger)
    {
        string mark = directory.StartedMark(id);
        try
        {
            if (!IsMarked(directory, config, id))
            {
                Directory.CreateDirectory(Path.GetDirectoryName(mark)!);
                DurableFile.Replace(mark, config.Replicas[id.Value].PublicKey.Span);
                DurableFile.SyncDirectory(directory.Path);
            }
            if (!HasOwnMount(directory, id))
            {
                File.Delete(MountMark(directory, id));
            }
            else if (!File.Exists(MountMark(directory, id)))
            {
                DurableFile.Replace(MountMark(directory, id), []);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            logger.LogWarning("cannot write {Path}, so a start would not notice that this replica's disk is missing: "
                + "{Message}", mark, e.Message);
        }
    }

    /// <summary>
    /// Call before anything is written to the replica's directory. If the directory itself is gone, an operator has
    /// moved it away: a disk that is not mounted leaves its mount point, or a link.
    /// </summary>
    /// <exception cref="ReplicaStartException">The replica has had a state, and its directory has none.</exception>
    public static void Require(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        string path = directory.Replica(id);
        if (!IsMissing(directory, config, id))
        {
            return;
        }
        if (Path.Exists(path) || new FileInfo(path).LinkTarget is not null)
        {
            if (IsUnmounted(directory, id))
            {
                throw new ReplicaStartException($"the disk of replica {id.Value} is not mounted at {path}: mount it "
                    + $"and start again. If it is lost, mount a new one or move {path} away, and run: bfs replica "
                    + $"start {id.Value}");
            }
            throw new ReplicaStartException($"replica {id.Value} has had a state, but {path} has none. If its disk is "
                + "not mounted, mount it and start again. If the disk is lost, start the replica blank with: bfs "
                + $"replica start {id.Value} (for another service than a drive, remove {directory.StartedMark(id)})");
        }
        File.Delete(directory.StartedMark(id));
    }

    /// <summary>An operator's command: the replica may start without the state that it had.</summary>
    /// <returns>Whether that state is lost. It is not while its disk is only not mounted.</returns>
    public static bool AcceptLoss(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        bool isLost = IsMissing(directory, config, id) && !IsUnmounted(directory, id);
        if (isLost)
        {
            File.Delete(directory.StartedMark(id));
        }
        return isLost;
    }

    /// <summary>Says that the replica's directory was on another mount than the cluster directory.</summary>
    private static string MountMark(ClusterDirectory directory, ReplicaId id) => directory.StartedMark(id) + ".mount";

    private static bool IsUnmounted(ClusterDirectory directory, ReplicaId id) =>
        File.Exists(MountMark(directory, id)) && !HasOwnMount(directory, id);

    private static bool HasOwnMount(ClusterDirectory directory, ReplicaId id) => OperatingSystem.IsLinux()
        && LibC.MountOf(directory.Replica(id)) is not 0 and var mount && mount != LibC.MountOf(directory.Path);

    /// <summary>The counter stays when a state is set aside, or when some of its files are lost.</summary>
    private static bool IsMissing(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        IsMarked(directory, config, id) && ClusterFounder.StateOf(directory, id) is null
        && !File.Exists(directory.SignerCounter(id));

    private static bool IsMarked(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        File.Exists(directory.StartedMark(id)) && config.Replicas[id.Value].PublicKey.Span
            .SequenceEqual(SmallFile.TryRead(directory.StartedMark(id), MaxMarkBytes));
}
