using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>What commands ask of a list of snapshots.</summary>
internal static class SnapshotQueries
{
    public const int BlockBytes = 4096;

    extension(SnapshotInfo snapshot)
    {
        public bool IsPending => (snapshot.Flags & SnapshotFlags.Pending) != 0;

        public bool IsDeleted => (snapshot.Flags & SnapshotFlags.Deleted) != 0;

        public bool IsCounted => (snapshot.Flags & SnapshotFlags.Counting) == 0;

        public bool MissesMount => (snapshot.Flags & SnapshotFlags.MissesMount) != 0;

        public FileHandle Root => SnapshotWire.HandleOf(snapshot.Id, FileHandle.Root.Inode);

        public DateTimeOffset Time =>
            DateTimeOffset.UnixEpoch.AddTicks(snapshot.TimeNanos / TimeSpan.NanosecondsPerTick);
    }

    extension(SnapshotList list)
    {
        public bool IsRestoring => list.Restore.Phase is RestorePhase.Waiting or RestorePhase.Running;

        public SnapshotInfo? Find(uint id) => list.Snapshots.FirstOrDefault(s => s.Id == id && !s.IsDeleted);

        /// <param name="name">It may end with the slash that a shell's completion adds.</param>
        /// <exception cref="CommandException">There is no such snapshot, or it is not taken yet.</exception>
        public SnapshotInfo Named(string name) =>
            list.Snapshots.FirstOrDefault(s => s.Name == name.TrimEnd('/', '\\') && !s.IsDeleted) switch
            {
                null => throw new CommandException($"there is no snapshot \"{name}\"; see \"bfs snapshot list\""),
                { IsPending: true } => throw new CommandException(
                    $"the snapshot \"{name}\" is still being taken; try again in a few seconds"),
                var snapshot => snapshot,
            };
    }
}
