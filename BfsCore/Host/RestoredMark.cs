using BfsCore.Replication;
using BfsCore.Storage;

namespace BfsCore.Host;

/// <summary>The file that marks a state as restored from an old copy.</summary>
internal sealed class RestoredMark(string path)
{
    public bool Exists { get; private set; } = File.Exists(path);

    /// <summary>Once the replica votes, its log is current.</summary>
    public void RemoveIfVoting(Replica replica)
    {
        if (Exists && !replica.IsSilent)
        {
            File.Delete(path);
            DurableFile.SyncDirectory(Path.GetDirectoryName(path)!);
            Exists = false;
        }
    }
}
