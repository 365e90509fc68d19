using System.Globalization;
using System.Text.Json;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsClient.Commands.Relays;

/// <summary>The file in which a client's undelivered changes wait for its next mount.</summary>
internal sealed class ChangeFile(string path) : IChangeStore
{
    private const string Extension = ".unsent";

    public SavedChanges Earlier { get; private set; } = Read(path);

    public static string PathOf(ClusterDirectory directory, ClientId client) =>
        Path.Combine(directory.Clients, $"{client.Value}{Extension}");

    /// <summary>The clients of this machine that have saved changes; none if the directory is another user's.</summary>
    public static ClientId[] Owners(ClusterDirectory directory) => !Directory.Exists(directory.Clients) ? []
        : [.. Directory.EnumerateFiles(directory.Clients, "*" + Extension, new EnumerationOptions())
            .Select(file => int.TryParse(Path.GetFileNameWithoutExtension(file), NumberStyles.None,
                CultureInfo.InvariantCulture, out int id) ? id : 0)
            .Where(id => id > 0).Order().Select(id => new ClientId(id))];

    /// <summary>
    /// For the relay that holds the client's lock. It takes over the changes of clients that can no longer mount, such
    /// as one that was removed after its silence and has joined again under another number.
    /// </summary>
    /// <exception cref="CommandException">A file is damaged.</exception>
    public static ChangeFile Open(ClusterDirectory directory, ClusterConfig config, ClientId client)
    {
        ChangeFile own = new(PathOf(directory, client));
        ClientId[] usable = [.. ClientKeyFiles.Usable(directory, config).Select(one => one.Id)];
        foreach (ClientId former in Owners(directory).Except([client, .. usable]))
        {
            using ProcessLock? held = ProcessLock.TryTake(directory.ClientLock(former));
            if (held is not null)
            {
                // Their numbers mean nothing for this client.
                SavedChanges theirs = Read(PathOf(directory, former));
                SavedChange[] all = [.. own.Earlier.Refused, .. theirs.Queued, .. theirs.Refused];
                own.Earlier = own.Earlier with { Refused = all };
                own.Write(own.Earlier);
                File.Delete(PathOf(directory, former));
            }
        }
        return own;
    }

    /// <summary>For another cluster, whose counts do not say which of the saved changes have executed.</summary>
    public static void ForgetNumbers(ClusterDirectory directory)
    {
        foreach (ChangeFile file in Owners(directory).Select(client => new ChangeFile(PathOf(directory, client))))
        {
            file.Write(file.Earlier with { First = null });
        }
    }

    public void Write(SavedChanges changes)
    {
        try
        {
            if (changes.Count > 0)
            {
                DurableFile.Replace(path, changes.Encode(), secret: true);
                return;
            }
            File.Delete(path);
            DurableFile.SyncDirectory(Path.GetDirectoryName(path)!);
        }
        catch (UnauthorizedAccessException e)
        {
            throw new IOException(e.Message, e);
        }
    }

    private static SavedChanges Read(string path)
    {
        try
        {
            return File.Exists(path) ? SavedChanges.Parse(File.ReadAllBytes(path)) : SavedChanges.None;
        }
        catch (JsonException e)
        {
            throw new CommandException($"{path} has changes that an earlier mount could not deliver, and is damaged. "
                + "To mount without them, move the file away", e);
        }
    }
}
