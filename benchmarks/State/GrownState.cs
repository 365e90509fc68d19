using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsReplica.Snfsd;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsBench;

/// <summary>
/// Creates prefilled state files for one replica, as after a clean stop, and copies them to the others. Unused pages
/// stay on disk, so the state may exceed the memory of four replicas.
/// </summary>
internal static class GrownState
{
    private static readonly string[] Files = ["state.image", "state.journal", "state.meta"];

    public static void Make(ClusterDirectory directory, ClusterConfig config, Growth content)
    {
        string first = DirectoryOf(directory, 0);
        using (StateFile file = Open(directory, config, new ReplicaId(0)))
        {
            var service = new FileService(config);
            service.Open(file.State.Window(Replica.StateBytes(config) - config.ServiceStateBytes,
                config.ServiceStateBytes));
            var filler = new Filler(service, file);
            content.Make(filler);
            filler.Save(cleanStop: true);
        }
        for (int id = 1; id < config.N; id++)
        {
            // Holes stay holes.
            ChildProgram.Run("cp", [.. Files.Select(f => Path.Combine(first, f)), DirectoryOf(directory, id)]);
        }
    }

    /// <summary>Opens a replica's existing state files.</summary>
    public static StateFile Open(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        StateFile.Open(directory.Replica(id), Replica.StateBytes(config));

    private static string DirectoryOf(ClusterDirectory directory, int id) =>
        Directory.CreateDirectory(directory.Replica(new ReplicaId(id))).FullName;

    /// <summary>Writes everything into the first checkpoint, and saves that repeatedly to bound the memory.</summary>
    private sealed class Filler(FileService service, StateFile file) : FileCaller
    {
        private long _time;

        public void Save(bool cleanStop = false)
        {
            file.State.AmendFirstCheckpoint();
            file.Save(file.State.LastCheckpoint, cleanStop);
        }

        protected override int Execute(ReadOnlySpan<byte> operation, Span<byte> result, bool readOnly)
        {
            if (file.UnsavedBytes > StateFile.LargeBytes)
            {
                Save();
            }
            return service.Execute(new ExecutionContext(new ClientId(Limits.FirstClientId), ++_time, readOnly),
                operation, result);
        }
    }
}
