using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsClient.Commands.Joining;

/// <summary>
/// The files of an unfinished join, in joining/ of the cluster directory: its new keys, and what it has learned. A
/// repeated join continues from them, and one for another invitation does not touch them.
/// </summary>
/// <param name="name">The invitation's identifier.</param>
internal sealed class PendingJoin(ClusterDirectory directory, string name)
{
    /// <summary>Laid out like a cluster directory.</summary>
    public ClusterDirectory Files { get; } = new(Path.Combine(directory.Path, "joining", name));

    /// <summary>The key of a new client, or of a replica's successor.</summary>
    public string MemberKey => Path.Combine(Files.Keys, "member.key");

    /// <summary>Holds the key that "bfs key" has made, until it is a member's.</summary>
    public static PendingJoin Offline(ClusterDirectory directory) => new(directory, "offline");

    public string Card(ReplicaId founder) => Path.Combine(Files.Path, $"founder-{founder.Value}");

    /// <summary>Creates the directories, and keeps other joins with this invitation out until it is disposed.</summary>
    public IDisposable Begin()
    {
        ClusterFounder.MakePrivate(directory.Path);
        ClusterFounder.MakePrivate(Files.Path);
        ClusterFounder.MakePrivate(Files.Keys);
        // The keys must outlast a power failure once others know them.
        Array.ForEach([Files.Path, Path.GetDirectoryName(Files.Path)!, directory.Path], DurableFile.SyncDirectory);
        string path = Path.Combine(directory.Path, "joining", $"{name}.lock");
        return ProcessLock.TryTake(path) ?? throw new CommandException(
            $"process {ProcessLock.HolderOf(path)} is joining with this invitation already");
    }

    /// <summary>The public half of a key, which is made if the file does not exist.</summary>
    public static byte[] KeyAt(string path) => File.Exists(path) ? KeyFiles.ReadPublic(path) : KeyFiles.Create(path);

    /// <summary>Only when the keys are installed, or can never be a member's.</summary>
    public void RemoveKeys() => Remove(Files.Keys);

    /// <inheritdoc cref="RemoveKeys"/>
    public void RemoveAll() => Remove(Files.Path);

    private static void Remove(string path)
    {
        if (Directory.Exists(path))
        {
            Directory.Delete(path, recursive: true);
        }
    }
}
