using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Admin.Mounts;

/// <summary>
/// A relay of this machine. Beside its lock lies a note: the mount point, how it has ended, its mount options, and
/// the number of its drive's device, which is empty until it is mounted and on Windows.
/// </summary>
internal sealed record RunningRelay(ClientId Client, int Pid, string MountPoint, string Options, string Device)
{
    private const string Died = "the relay died before it had ended in order: what was written last may be lost";

    /// <summary>The relays of a cluster that run here.</summary>
    public static IReadOnlyList<RunningRelay> All(ClusterDirectory directory, ClusterConfig config)
    {
        var found = new List<RunningRelay>();
        foreach (ClientInfo client in config.Clients)
        {
            if (ProcessLock.HolderOf(directory.ClientLock(client.Id)) is { } pid)
            {
                string[] lines = Lines(directory, client.Id);
                found.Add(new RunningRelay(client.Id, pid, lines.ElementAtOrDefault(0) ?? "(not yet mounted)",
                    lines.ElementAtOrDefault(2) ?? "", lines.ElementAtOrDefault(3) ?? ""));
            }
        }
        return found;
    }

    public static void NoteMounted(ClusterDirectory directory, ClientId client, string mountPoint, string options) =>
        File.WriteAllText(NotePath(directory, client), Note(mountPoint, Died, options));

    public static void NoteDevice(ClusterDirectory directory, ClientId client, string device) =>
        File.AppendAllText(NotePath(directory, client), Note(device));

    /// <param name="error">Empty when all was well.</param>
    public static void NoteEnded(ClusterDirectory directory, ClientId client, string mountPoint, string error) =>
        File.WriteAllText(NotePath(directory, client), Note(mountPoint, error));

    /// <summary>How a relay that is gone ended: an error, or empty.</summary>
    public static string EndOf(ClusterDirectory directory, ClientId client) => Lines(directory, client) switch
    {
        [_, string error, ..] => error,
        _ => Died,
    };

    /// <summary>A line for each field. A line break within one is stored as NUL, which no path contains.</summary>
    private static string Note(params string[] fields) =>
        string.Concat(fields.Select(field => field.Replace('\n', '\0') + "\n"));

    private static string[] Lines(ClusterDirectory directory, ClientId client)
    {
        string path = NotePath(directory, client);
        return File.Exists(path)
            ? [.. File.ReadAllText(path).Split('\n').SkipLast(1).Select(line => line.Replace('\0', '\n'))] : [];
    }

    private static string NotePath(ClusterDirectory directory, ClientId client) =>
        Path.Combine(directory.Clients, $"{client.Value}.mount");
}
