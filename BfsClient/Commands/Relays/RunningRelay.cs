using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;

namespace BfsClient.Commands.Relays;

/// <summary>
/// A relay on this machine. A status file beside its lock holds the mount point, the exit error, the mount options, and
/// the drive's device number, which is empty before mounting and on Windows.
/// </summary>
internal sealed record RunningRelay(ClusterDirectory Directory, ClientId Client, int Pid, string MountPoint,
    string Options, string Device)
{
    private const string Died = "the relay died before it had ended in order: what was written last may be lost";
    private const string NotMounted = "(not yet mounted)";

    /// <summary>The name of the snapshot that it has mounted; null for the live drive.</summary>
    public string? Snapshot => ValueOf("snapshot");

    /// <summary>The option subdir, as it was typed; empty without it.</summary>
    public string Subdirectory => ValueOf("subdir") ?? "";

    public ControlEndpoint Endpoint => ControlEndpoint.Of(Directory, Client, Pid);

    public bool HasExited => ProcessLock.HolderOf(Directory.ClientLock(Client)) != Pid;

    /// <summary>The error with which it exited; empty after a clean exit.</summary>
    public string ExitError => Lines(Directory, Client).ElementAtOrDefault(1) ?? Died;

    /// <summary>None if the directory has no cluster.</summary>
    public static IReadOnlyList<RunningRelay> All(ClusterDirectory directory) =>
        File.Exists(directory.ClusterFile) ? All(directory, ClusterFile.Read(directory.ClusterFile)) : [];

    public static IReadOnlyList<RunningRelay> All(ClusterDirectory directory, ClusterConfig config)
    {
        var found = new List<RunningRelay>();
        foreach (ClientInfo client in config.Clients.Where(place => place.Exists || place.IsRevoked))
        {
            if (ProcessLock.HolderOf(directory.ClientLock(client.Id)) is { } pid)
            {
                string[] lines = Lines(directory, client.Id);
                found.Add(new RunningRelay(directory, client.Id, pid, lines.ElementAtOrDefault(0) ?? NotMounted,
                    lines.ElementAtOrDefault(2) ?? "", lines.ElementAtOrDefault(3) ?? ""));
            }
        }
        return found;
    }

    public static void RecordMount(ClusterDirectory directory, ClientId client, string mountPoint, string options) =>
        File.WriteAllText(StatusPath(directory, client), Note(mountPoint, Died, options));

    public static void RecordDevice(ClusterDirectory directory, ClientId client, string device) =>
        File.AppendAllText(StatusPath(directory, client), Note(device));

    /// <param name="error">Empty after a clean exit.</param>
    public static void RecordExit(ClusterDirectory directory, ClientId client, string mountPoint, string error) =>
        File.WriteAllText(StatusPath(directory, client), Note(mountPoint, error));

    private string? ValueOf(string name) => Options.Split(',').Select(option => option.Trim().Split('=', 2))
        .LastOrDefault(option => option.Length == 2 && option[0] == name)?[1];

    /// <summary>A line for each field. A line break within one is stored as NUL, which no path contains.</summary>
    private static string Note(params string[] fields) =>
        string.Concat(fields.Select(field => field.Replace('\n', '\0') + "\n"));

    private static string[] Lines(ClusterDirectory directory, ClientId client)
    {
        string path = StatusPath(directory, client);
        return File.Exists(path)
            ? [.. File.ReadAllText(path).Split('\n').SkipLast(1).Select(line => line.Replace('\0', '\n'))] : [];
    }

    private static string StatusPath(ClusterDirectory directory, ClientId client) =>
        Path.Combine(directory.Clients, $"{client.Value}.mount");
}
