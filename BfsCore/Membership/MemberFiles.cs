using System.Globalization;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership;

/// <summary>
/// The membership changes that this machine knows, one file each beside the cluster file. They are signed, and may be
/// copied to other machines with it.
/// </summary>
internal static class MemberFiles
{
    /// <summary>The directory for changes that turned out not to be in force.</summary>
    private const string SupersededName = "superseded";

    /// <summary>
    /// The stored changes of this cluster, possibly with gaps. Skips damaged files, those of other clusters, and a
    /// change whose successor names another predecessor.
    /// </summary>
    internal static List<MemberChange> Read(string clusterDirectory, ClusterConfig config)
    {
        var signed = new List<MemberChange>();
        Authority authority = config.Founding.Authority;
        var stored = new List<MemberChange>();
        string members = new ClusterDirectory(clusterDirectory).Members;
        foreach (string path in (Directory.Exists(members) ? Directory.GetFiles(members) : []).Order())
        {
            if (MemberChange.TryParse(TryRead(path), out MemberChange change))
            {
                stored.Add(change);
            }
        }
        // If a hand-over or an invitation is missing, the changes that depend on it are skipped, and fetched again.
        foreach (MemberChange change in stored.OrderBy(c => c.Number))
        {
            if (authority.Authorizes(change))
            {
                signed.Add(change);
                authority = authority.After(change);
            }
        }
        var found = new List<MemberChange>();
        foreach (MemberChange change in signed.OrderByDescending(c => c.Number))
        {
            if (found.Count == 0 || change.Number < found[^1].Number - 1 || change.Digest == found[^1].Previous)
            {
                found.Add(change);
            }
        }
        found.Reverse();
        return found;
    }

    /// <summary>
    /// Stores a change that is in force, replacing any other with its number. Best effort: after a failure, the next
    /// start learns the change from the replicas.
    /// </summary>
    /// <remarks>
    /// An event loop that is catching up cannot wait for thousands of syncs. So an extended change that concerns a
    /// client is not synced: it is not needed to reach the replicas.
    /// </remarks>
    public static void Keep(ClusterDirectory directory, MemberChange change) =>
        Keep(directory, change, sync: !change.IsExtended || change.Principal < Limits.FirstClientId);

    internal static void Keep(ClusterDirectory directory, MemberChange change, bool sync)
    {
        try
        {
            string path = PathOf(directory, change.Number);
            if (TryRead(path) is { } kept && change.Bytes.Span.SequenceEqual(kept))
            {
                return;
            }
            Directory.CreateDirectory(directory.Members);
            Supersede(directory, change);
            if (sync)
            {
                DurableFile.ReplaceShared(path, change.Bytes);
                return;
            }
            string temporary = $"{path}.{Guid.NewGuid():N}.new";
            File.WriteAllBytes(temporary, change.Bytes.Span);
            File.Move(temporary, path, overwrite: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // Another process of this machine was faster, or this one has no write permission.
        }
    }

    /// <summary>Moves aside the file of another change with this number, and the files that build on it.</summary>
    private static void Supersede(ClusterDirectory directory, MemberChange change)
    {
        var stale = new Stack<(string Path, Digest Digest)>();
        for (long number = change.Number; TryRead(PathOf(directory, number)) is { } bytes; number++)
        {
            Digest digest = MemberChange.DigestOf(bytes);
            if (stale.Count == 0 ? digest == change.Digest : ChangeEncoding.PreviousOf(bytes) != stale.Peek().Digest)
            {
                break;
            }
            stale.Push((PathOf(directory, number), digest));
        }
        // Last one first, so that a crash leaves a valid chain.
        foreach ((string path, Digest digest) in stale)
        {
            string aside = Directory.CreateDirectory(Path.Combine(directory.Members, SupersededName)).FullName;
            File.Move(path, Path.Combine(aside, $"{Path.GetFileName(path)}-{digest}"), overwrite: true);
        }
    }

    internal static string PathOf(ClusterDirectory directory, long number) =>
        Path.Combine(directory.Members, number.ToString("D6", CultureInfo.InvariantCulture));

    /// <returns>Null if there is no such file; empty if it is too long for a change or not a regular file.</returns>
    private static byte[]? TryRead(string path)
    {
        try
        {
            return SmallFile.Read(path, MemberChange.MaxExtendedBytes) ?? [];
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }
}
