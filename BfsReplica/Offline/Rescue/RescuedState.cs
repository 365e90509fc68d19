using BfsCore.Storage.Image;

namespace BfsReplica.Offline.Rescue;

/// <summary>The one directory's drive that a rescue writes. The others only supply fragments.</summary>
internal sealed class RescuedState : IDisposable
{
    private readonly OpenedReplica _replica;

    private RescuedState(OfflineOptions options, Progress progress)
    {
        (Options, _replica) = (options, new OpenedReplica(options, progress));
        try
        {
            if (_replica.IsRebuilding)
            {
                throw new OfflineException(
                    $"this replica is {OpenedReplica.Rebuilding}: rescue from another replica's directory");
            }
            Drive = new OfflineDrive(_replica, options, progress);
            View = Drive.NewView();
            Snapshots = new SavedSnapshots(View.Volume, View.IsDamagedAt);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>With the chosen directory first.</summary>
    public OfflineOptions Options { get; }

    public OfflineDrive Drive { get; }

    public DriveView View { get; }

    public SavedSnapshots Snapshots { get; }

    /// <summary>Opens the most advanced intact state; among equal ones, the first.</summary>
    /// <param name="snapshot">The name of one that the state should have, or null.</param>
    /// <param name="notes">Receives why other states were passed over.</param>
    /// <exception cref="IOException">The directories do not belong together, or no state can be read.</exception>
    public static RescuedState Choose(OfflineOptions options, string? snapshot, List<string> notes, Progress progress)
    {
        string[] candidates = [.. options.Directories.Where(ReplicaFiles.AreIn)];
        if (options.Others.Count > 0)
        {
            RequireOneCluster(options.Directories, candidates);
        }
        if (candidates.Length <= 1)
        {
            return new RescuedState(options.Preferring(candidates.FirstOrDefault(options.Directory)), progress);
        }
        RescuedState? best = null;
        List<(string Directory, long Seq)> damaged = [];
        try
        {
            foreach (string directory in candidates)
            {
                progress.Subject = directory;
                RescuedState? next = TryOpen(options.Preferring(directory), notes, progress);
                if (next is { Drive.IsIntact: false })
                {
                    damaged.Add((directory, next.Seq));
                }
                if (next is not null && (best is null || next.RankFor(snapshot).CompareTo(best.RankFor(snapshot)) > 0))
                {
                    (best, next) = (next, best);
                }
                next?.Dispose();
            }
        }
        catch
        {
            best?.Dispose();
            throw;
        }
        progress.Subject = null;
        if (best is null)
        {
            throw new OfflineException(string.Join("; ", notes));
        }
        notes.AddRange(damaged.Where(other => other.Seq > best.Seq).Select(other =>
            $"{other.Directory} reaches batch {other.Seq}, but its state is damaged. To use it anyway, name only "
            + "chunks/ of the other directories"));
        return best;
    }

    public void Dispose()
    {
        // It is null if the constructor has failed.
        Drive?.Dispose();
        _replica.Dispose();
    }

    private long Seq => Drive.Seq?.Value ?? -1;

    /// <summary>Finds mistakes before the pages are verified, which may take hours.</summary>
    public static void RequireOneCluster(IEnumerable<string> directories, string[] withStates)
    {
        if (directories.Except(withStates).FirstOrDefault(path => !SavedFragments.AreIn(path)) is { } empty)
        {
            throw new OfflineException($"{empty} has neither state.image nor chunks/; name replicas' directories");
        }
        string[] different =
        [
            .. withStates.Select(path => (Path: path, StateMeta.Decode(ReplicaFiles.ReadMeta(path))?.Cluster))
                .Where(state => state.Cluster is { IsZero: false }).DistinctBy(state => state.Cluster)
                .Select(state => state.Path),
        ];
        if (different is [var first, var second, ..])
        {
            throw new OfflineException(
                $"{first} and {second} belong to different clusters; name the directories of one");
        }
    }

    public static RescuedState? TryOpen(OfflineOptions options, List<string> notes, Progress progress)
    {
        try
        {
            return new RescuedState(options, progress);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            notes.Add($"the state in {options.Directory} cannot be used: {e.Message}");
            return null;
        }
    }

    /// <summary>The greater, the better.</summary>
    private (bool, bool, long, long) RankFor(string? snapshot) =>
        (snapshot is null || Snapshots.TryFind(snapshot) is not null, Drive.IsIntact, Seq, -Drive.Damaged.Count);
}
