using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>
/// The first state of a cluster with an <see cref="Origin"/>. It is written before the cluster has keys, and waits in
/// origin/ of its replica's directory until that replica starts.
/// </summary>
internal static class StagedState
{
    private const string MetaName = "state.meta";

    public static string PathOf(ClusterDirectory directory, ReplicaId id) =>
        Path.Combine(directory.Replica(id), "origin");

    /// <returns>An empty directory for it.</returns>
    public static string Prepare(ClusterDirectory directory, ReplicaId id)
    {
        Remove(directory, id);
        Array.ForEach([directory.Path, directory.Replica(id), PathOf(directory, id)], ClusterFounder.MakePrivate);
        Array.ForEach([directory.Replica(id), directory.Path], DurableFile.SyncDirectory);
        return PathOf(directory, id);
    }

    public static void Remove(ClusterDirectory directory, ReplicaId id)
    {
        if (Directory.Exists(PathOf(directory, id)))
        {
            Directory.Delete(PathOf(directory, id), recursive: true);
        }
    }

    /// <summary>Call before the state is opened. It continues after a crash, since state.meta moves last.</summary>
    public static void Install(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        (string staged, string home) = (PathOf(directory, id), directory.Replica(id));
        byte[]? meta = SmallFile.ReadOptional(Path.Combine(staged, MetaName), StateMeta.MaxBytes);
        if (config.Origin is not { } origin || StateMeta.Decode(meta)?.Root != origin.Root
            || File.Exists(Path.Combine(home, MetaName)))
        {
            return;
        }
        foreach (string path in Directory.GetFileSystemEntries(staged).Where(p => Path.GetFileName(p) != MetaName))
        {
            Directory.Move(path, Path.Combine(home, Path.GetFileName(path)));
        }
        DurableFile.SyncDirectory(home);
        File.Move(Path.Combine(staged, MetaName), Path.Combine(home, MetaName));
        Directory.Delete(staged);
        DurableFile.SyncDirectory(home);
    }
}
