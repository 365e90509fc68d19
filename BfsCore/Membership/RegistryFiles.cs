using System.Globalization;
using System.Security.Cryptography;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Membership;

/// <summary>
/// The records of the registry that concern this machine's keys, so that it knows its own clients without asking. Each
/// is a file in members/places: the digest of the cluster's identity and the record, then the record.
/// </summary>
internal static class RegistryFiles
{
    private const int FileBytes = Digest.SizeBytes + Registration.SizeBytes;

    /// <summary>Skips files that are unreadable, damaged, or of other clusters.</summary>
    public static ClientRegistry Read(ClusterDirectory directory, ClusterConfig config)
    {
        string[] paths = [];
        BestEffort(() => paths = Directory.Exists(FolderOf(directory)) ? Directory.GetFiles(FolderOf(directory)) : []);
        return ClientRegistry.Of(paths
            .Select(path => TryRead(path, config) is { } record && path == PathOf(directory, record) ? record : null)
            .OfType<Registration>());
    }

    /// <summary>Whether only a survey can tell which clients this machine has.</summary>
    public static bool MayBeOutdated(ClusterDirectory directory, ClusterConfig stored) => !stored.Registry.IsEmpty
        || stored.Clients.Any(client => client is { Exists: true, SilenceSeconds: > 0 })
        || ClientKeyFiles.Usable(directory, stored).Length == 0;

    /// <summary>Stores what a survey has found. Best effort: a later one repeats it.</summary>
    public static void Update(ClusterDirectory directory, ClusterConfig members)
    {
        foreach (Registration record in members.Registry.Records.Where(record => IsOwn(directory, record)))
        {
            BestEffort(() => WriteIfLater(directory, members, record));
        }
    }

    /// <summary>Removes the stored records that a survey shows to have been undone by a power failure.</summary>
    /// <param name="known">The registry before the survey. A file that was written since then stays.</param>
    public static void RemoveUndone(ClusterDirectory directory, ClusterConfig members, ClientRegistry known)
    {
        foreach (Registration record in known.Records)
        {
            Registration? found = members.Registry.Find(record.Principal);
            if (found != record && found?.IsLaterThan(record) != true
                && TryRead(PathOf(directory, record), members) == record)
            {
                BestEffort(() => File.Delete(PathOf(directory, record)));
            }
        }
    }

    /// <summary>Stores the records of the clients whose keys are here, without which those do not start.</summary>
    /// <exception cref="IOException">A file cannot be written.</exception>
    public static void Install(ClusterDirectory directory, ClusterConfig members)
    {
        foreach (ClientInfo client in ClientKeyFiles.Usable(directory, members).Where(client => client.IsRegistered))
        {
            WriteIfLater(directory, members, members.Registry.Find(client.Id.Value)!);
        }
    }

    private static bool IsOwn(ClusterDirectory directory, Registration record) =>
        File.Exists(PathOf(directory, record)) || File.Exists(directory.ClientKey(new ClientId(record.Principal)))
        || (record.Owner != 0 && File.Exists(directory.ClientKey(new ClientId(record.Owner))));

    /// <summary>Another process of this machine may have made a later survey.</summary>
    private static void WriteIfLater(ClusterDirectory directory, ClusterConfig members, Registration record)
    {
        if (!record.IsLaterThan(TryRead(PathOf(directory, record), members)))
        {
            return;
        }
        if (!Directory.Exists(FolderOf(directory)))
        {
            Directory.CreateDirectory(FolderOf(directory));
            DurableFile.SyncDirectory(directory.Members);
            DurableFile.SyncDirectory(directory.Path);
        }
        DurableFile.ReplaceShared(PathOf(directory, record), ContentOf(record, members));
    }

    private static byte[] ContentOf(Registration record, ClusterConfig config)
    {
        byte[] bytes = [.. new byte[Digest.SizeBytes], .. record.Encode()];
        config.Identity().Write(bytes);
        SHA256.HashData(bytes).CopyTo(bytes, 0);
        return bytes;
    }

    private static Registration? TryRead(string path, ClusterConfig config) =>
        SmallFile.ReadOptional(path, FileBytes) is { Length: FileBytes } bytes
        && Registration.Read(bytes.AsSpan(Digest.SizeBytes)) is var record
        && bytes.AsSpan().SequenceEqual(ContentOf(record, config)) ? record : null;

    private static void BestEffort(Action action)
    {
        try
        {
            action();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // This process lacks the permission.
        }
    }

    private static string FolderOf(ClusterDirectory directory) => Path.Combine(directory.Members, "places");

    private static string PathOf(ClusterDirectory directory, Registration record) =>
        Path.Combine(FolderOf(directory), record.Principal.ToString(CultureInfo.InvariantCulture));
}
