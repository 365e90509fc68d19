using BfsCore;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Succession;

/// <summary>The opened directories of an earlier cluster.</summary>
internal sealed class Survivors : IDisposable
{
    private readonly Dictionary<string, RescuedState> _states = [];
    private readonly List<string> _notes = [];

    /// <exception cref="IOException">The directories do not belong together, or none has an intact state.</exception>
    public Survivors(OfflineOptions options, Progress progress)
    {
        try
        {
            OpenStates(options, progress);
            ClusterConfig cluster = _states.Values.Where(state => state.Drive is { IsIntact: true, Seq: not null })
                .MaxBy(state => (state.Drive.KnowsMembers, state.Drive.Members.N))?.Drive.Members ?? throw NoneIntact();
            All = [.. options.Directories.Select(path => new Survivor(path, _states.GetValueOrDefault(path), cluster))];
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>In the order in which they were named. At least one is intact.</summary>
    public IReadOnlyList<Survivor> All { get; }

    /// <summary>Why states could not be opened.</summary>
    public IReadOnlyList<string> Notes => _notes;

    public void Dispose()
    {
        foreach (RescuedState state in _states.Values)
        {
            state.Dispose();
        }
    }

    /// <summary>
    /// Whether a directory has files that may show later batches or revocations, even without an image or chunks.
    /// </summary>
    private static bool HasRecords(string directory) =>
        Array.Exists(["votes.0", "votes.1", "state.meta", "cluster.json", "members"],
            name => Path.Exists(Path.Combine(directory, name)));

    private void OpenStates(OfflineOptions options, Progress progress)
    {
        string[] withStates = [.. options.Directories.Where(ReplicaFiles.AreIn)];
        string[] withRecords = [.. withStates.Union(options.Directories.Where(HasRecords))];
        RescuedState.RequireOneCluster(options.Directories, withRecords);
        foreach (string directory in withStates)
        {
            progress.Subject = withStates.Length > 1 ? directory : null;
            if (RescuedState.TryOpen(options.Preferring(directory), _notes, progress) is { } state)
            {
                _states[directory] = state;
            }
        }
        progress.Subject = null;
    }

    private OfflineException NoneIntact() => new(string.Join("; ", _notes
        .Concat(_states.Keys.Select(directory => $"the state in {directory} is damaged"))
        .Append("no directory has an intact state. \"bfs fsck DIR\" says why, and \"bfs rescue\" saves the files")));
}
