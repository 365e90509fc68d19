using BfsCore.Storage;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// The other replicas' fragments, kept by the replica that founded this cluster from an earlier one's drive. The others
/// fetch theirs from here, because they could not rebuild them from the founder's one coded fragment. Thread-safe.
/// </summary>
internal sealed class FragmentSeeds(IStorageSystem system, string replicaDirectory, int replicas)
{
    /// <summary>Where one replica's seed is, laid out like that replica's directory.</summary>
    public static string PathOf(string replicaDirectory, int replica) =>
        Path.Combine(replicaDirectory, FragmentLayout.SeedsName, FormattableString.Invariant($"replica-{replica}"));

    /// <summary>No file stays open, because the operator removes the seeds while this replica runs.</summary>
    /// <returns>The asker's own fragment, as <see cref="FragmentLayout.Read"/> gives it.</returns>
    public ChunkMessage? Read(in ChunkHeader fetch)
    {
        using var seed = new ChunkDirectory(system, PathOf(replicaDirectory, fetch.Sender));
        return seed.Open(FragmentLayout.PlaceOf(fetch.Slot, fetch.DataFragments).Name) is { } file
            ? FragmentLayout.Read(file, fetch, replicas) : null;
    }
}
