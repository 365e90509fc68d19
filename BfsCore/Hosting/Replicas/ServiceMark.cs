using System.Text;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// Records in a replica's directory which service owns the state, so that no other service opens it. A drive's state
/// has no such file.
/// </summary>
internal static class ServiceMark
{
    private const string FileName = "service";
    private const string StateFileName = "state.image";
    private const int MaxFileBytes = 4096;

    /// <param name="name">The service that is about to use the state; null for the drive's.</param>
    /// <exception cref="ReplicaStartException">The state belongs to another service.</exception>
    /// <exception cref="IOException">The file cannot be read or written.</exception>
    public static void Check(string directory, string? name)
    {
        string path = Path.Combine(directory, FileName);
        bool isMarked = File.Exists(path);
        string? found = null;
        if (isMarked)
        {
            found = SmallFile.TryRead(path, MaxFileBytes) is { } bytes
                ? Encoding.UTF8.GetString(bytes).Trim() : "an unknown service";
        }
        if (found == name)
        {
            return;
        }
        if (isMarked || File.Exists(Path.Combine(directory, StateFileName)))
        {
            string owner = found ?? "a drive";
            string remedy = name is null || found is null ? "use another cluster directory"
                : $"use another cluster directory; if the service was renamed, write its new name into {path}";
            throw new ReplicaStartException(
                $"{directory}: this is the state of {owner}, not of {name ?? "a drive"}; {remedy}");
        }
        DurableFile.Replace(path, Encoding.UTF8.GetBytes(name + "\n"));
    }
}
