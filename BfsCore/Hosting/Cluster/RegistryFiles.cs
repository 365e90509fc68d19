using System.Globalization;

namespace BfsCore.Hosting;

/// <summary>
/// The records of the registry that concern this machine's keys, so that it knows its own clients without asking. Each
/// is a file in members/places: the cluster's identity, then the record.
/// </summary>
internal static class RegistryFiles
{
    private const int FileBytes = Digest.SizeBytes + Registration.SizeBytes;

    /// <summary>Skips damaged files, and those of other clusters.</summary>
    public static ClientRegistry Read(ClusterDirectory directory, ClusterConfig config) =>
        ClientRegistry.Of((Directory.Exists(FolderOf(directory)) ? Directory.GetFiles(FolderOf(directory)) : [])
            .Select(path => TryRead(path, config) is { } record && path == PathOf(directory, record) ? record : null)
            .OfType<Registration>());

    /// <summary>Stores what a survey has found. Best effort: a later one repeats it.</summary>
    public static void Update(ClusterDirectory directory, ClusterConfig members)
    {
        try
        {
            // Another process of this machine may have made a later survey.
            foreach (Registration record in OwnRecords(directory, members)
                .Where(record => record.IsLaterThan(TryRead(PathOf(directory, record), members))))
            {
                Write(directory, members, record);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // This process has no write permission.
        }
    }

    /// <summary>Stores the records of the clients whose keys are here, without which those do not start.</summary>
    /// <exception cref="IOException">A file cannot be written.</exception>
    public static void Install(ClusterDirectory directory, ClusterConfig members)
    {
        foreach (ClientInfo client in ClientKeyFiles.Usable(directory, members).Where(client => client.IsRegistered))
        {
            Registration record = members.Registry.Find(client.Id.Value)!;
            if (record != TryRead(PathOf(directory, record), members))
            {
                Write(directory, members, record);
            }
        }
    }

    private static IEnumerable<Registration> OwnRecords(ClusterDirectory directory, ClusterConfig members) =>
        members.Registry.Records.Where(record => File.Exists(PathOf(directory, record))
            || File.Exists(directory.ClientKey(new ClientId(record.Owner == 0 ? record.Principal : record.Owner))));

    private static void Write(ClusterDirectory directory, ClusterConfig members, Registration record)
    {
        byte[] bytes = [.. new byte[Digest.SizeBytes], .. record.Encode()];
        members.Identity().Write(bytes);
        if (!Directory.Exists(FolderOf(directory)))
        {
            Directory.CreateDirectory(FolderOf(directory));
            DurableFile.SyncDirectory(directory.Members);
            DurableFile.SyncDirectory(directory.Path);
        }
        DurableFile.ReplaceShared(PathOf(directory, record), bytes);
    }

    private static Registration? TryRead(string path, ClusterConfig config)
    {
        try
        {
            return SmallFile.Read(path, FileBytes) is { Length: FileBytes } bytes
                && Digest.Read(bytes) == config.Identity() ? Registration.Read(bytes.AsSpan(Digest.SizeBytes)) : null;
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    private static string FolderOf(ClusterDirectory directory) => Path.Combine(directory.Members, "places");

    private static string PathOf(ClusterDirectory directory, Registration record) =>
        Path.Combine(FolderOf(directory), record.Principal.ToString(CultureInfo.InvariantCulture));
}
