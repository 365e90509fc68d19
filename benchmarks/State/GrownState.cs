using BfsCore;
using BfsCore.Hosting;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsReplica.FileService;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsBench;

/// <summary>
/// Creates prefilled state files for one replica, as after a clean stop, and copies them to the others. Unused pages
/// stay on disk, so the state may exceed the memory of four replicas.
/// </summary>
internal static class GrownState
{
    public static void Make(ClusterDirectory directory, ClusterConfig config, Growth content) =>
        Make(directory, config, (filler, _) => content.Make(filler));

    /// <summary>An empty drive with data in some free blocks, which gives it a large tree at little cost.</summary>
    /// <param name="offsets">Of the blocks, from the start of the drive.</param>
    public static void MakeSparse(ClusterDirectory directory, ClusterConfig config, IEnumerable<long> offsets) =>
        Make(directory, config, (filler, region) =>
        {
            foreach (long offset in offsets)
            {
                filler.SaveIfDue();
                region.Modify<long>(offset) = offset;
            }
        });

    private static void Make(ClusterDirectory directory, ClusterConfig config, Action<Filler, StateRegion> fill)
    {
        string first = DirectoryOf(directory, 0);
        using (StateFile file = Open(directory, config, new ReplicaId(0)))
        {
            var service = new DriveService(config);
            StateRegion region =
                file.State.Window(Replica.StateBytes(config) - config.ServiceStateBytes, config.ServiceStateBytes);
            service.Open(region);
            var filler = new Filler(service, file);
            fill(filler, region);
            filler.Save(cleanStop: true);
        }
        for (int id = 1; id < config.N; id++)
        {
            // Holes stay holes.
            ChildProgram.Run("cp", [.. System.IO.Directory.GetFiles(first, "state.*"), DirectoryOf(directory, id)]);
        }
    }

    /// <summary>Opens a replica's existing state files.</summary>
    public static StateFile Open(ClusterDirectory directory, ClusterConfig config, ReplicaId id) =>
        StateFile.Open(directory.Replica(id), Replica.StateBytes(config));

    private static string DirectoryOf(ClusterDirectory directory, int id) =>
        System.IO.Directory.CreateDirectory(directory.Replica(new ReplicaId(id))).FullName;

    /// <summary>Writes everything into the first checkpoint, and saves that repeatedly to bound the memory.</summary>
    private sealed class Filler(DriveService service, StateFile file) : FileCaller
    {
        private long _time;

        public void Save(bool cleanStop = false)
        {
            file.State.AmendFirstCheckpoint();
            file.Save(file.State.LastCheckpoint, cleanStop);
        }

        public void SaveIfDue()
        {
            if (file.UnsavedBytes > StateFile.LargeBytes)
            {
                Save();
            }
        }

        protected override int Execute(ReadOnlySpan<byte> operation, Span<byte> result, bool readOnly)
        {
            SaveIfDue();
            return service.Execute(new ExecutionContext(new ClientId(Limits.FirstClientId), ++_time, readOnly),
                operation, result);
        }
    }
}
