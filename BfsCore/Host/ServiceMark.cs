using System.Text;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Platform;
using BfsCore.Storage;

namespace BfsCore.Host;

/// <summary>
/// Records in a replica's directory which service owns the state, so that no other service opens it. A drive's state
/// needs no such file.
///
/// The mark also keeps earlier releases out of an upgraded directory. They would take the log's new requests for
/// damage, and drop them. So the mark names an owner that they do not know, and they refuse to start. A newer cluster
/// needs no such mark, because they refuse its cluster file.
/// </summary>
internal static class ServiceMark
{
    private const string FileName = "service";
    private const string StateFileName = "state.image";
    private const int MaxFileBytes = 4096;

    /// <param name="name">The service that is about to use the state; null for the drive's.</param>
    /// <exception cref="ReplicaStartException">The state belongs to another service.</exception>
    /// <exception cref="IOException">The file cannot be read or written.</exception>
    [SupportedOSPlatform("linux")]
    public static void Check(string directory, string? name, ClusterConfig config)
    {
        string path = Path.Combine(directory, FileName);
        string? found = Read(path);
        string? wanted = config.FirstVersion < ProtocolVersion.Generation ? Upgraded(name) : name;
        if (found == wanted || found == Upgraded(name))
        {
            return;
        }
        if (found != name && (found is not null || File.Exists(Path.Combine(directory, StateFileName))))
        {
            string owner = found ?? "a drive";
            string remedy = name is null || IsOfDrive(directory) ? "use another cluster directory"
                : $"use another cluster directory; if the service was renamed, write its new name into {path}";
            throw new ReplicaStartException(
                $"{directory}: this is the state of {owner}, not of {name ?? "a drive"}; {remedy}");
        }
        VoteLogFile.WithSpareSpace(SystemStorage.Instance, directory, () =>
        {
            DurableFile.Replace(path, Encoding.UTF8.GetBytes(wanted + "\n"));
            return true;
        });
    }

    /// <exception cref="IOException">The file cannot be read.</exception>
    public static bool IsOfDrive(string directory) =>
        Read(Path.Combine(directory, FileName)) is not { } found || found == Upgraded(null);

    private static string Upgraded(string? name) => $"{name ?? "a drive"} of BFS 1.3.0 or later";

    /// <returns>Null if there is no mark.</returns>
    private static string? Read(string path)
    {
        if (!File.Exists(path))
        {
            return null;
        }
        return SmallFile.TryRead(path, MaxFileBytes) is { } bytes
            ? Encoding.UTF8.GetString(bytes).Trim() : "an unknown service";
    }
}
