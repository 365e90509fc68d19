using System.Reflection;
using BfsCore.Hosting;
using BfsCore.Storage;
using Microsoft.Win32.SafeHandles;

namespace BfsCore.Supervisor;

/// <summary>What installing a program has changed.</summary>
internal enum InstallResult
{
    /// <summary>This version was installed already.</summary>
    Unchanged,

    /// <summary>Nothing was installed before.</summary>
    Installed,

    /// <summary>Another version was replaced.</summary>
    Renewed,

    /// <summary>The recovery monitor's own files did not match the manifest.</summary>
    Repaired,
}

/// <summary>A program file that did not match the manifest.</summary>
/// <param name="Problem">"changed", "missing" or "extra".</param>
/// <param name="SavedAs">Where the found file is kept for analysis; null when there was none.</param>
internal sealed record TamperedFile(string Name, string Problem, string? SavedAs);

/// <summary>
/// One replica's program on disk. The replica runs from program/. monitor/ holds the manifest and a read-only copy,
/// from which the recovery monitor and the key holder run; it stands for the read-only memory of §4.2.
/// </summary>
/// <param name="entryFile">The file that is run; see <see cref="ProgramFile"/>.</param>
[SupportedOSPlatform("linux")]
internal sealed class InstalledProgram(ClusterDirectory directory, ReplicaId id, string entryFile)
{
    /// <summary>The program that bfs installs.</summary>
    public const string Name = "BfsReplica";

    private const string ManifestName = "manifest.sha256";
    private const UnixFileMode ReadOnly = UnixFileMode.UserRead | UnixFileMode.GroupRead | UnixFileMode.OtherRead;
    private const UnixFileMode Executable =
        ReadOnly | UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;

    /// <summary>The name of the program that this process runs.</summary>
    internal static string OwnName => Assembly.GetEntryAssembly()?.GetName().Name ?? Name;

    /// <summary>The file that this process runs.</summary>
    internal static string OwnEntryFile => ProgramFile.Find(AppContext.BaseDirectory, OwnName) ?? OwnName;

    public string MonitorDirectory { get; } = Path.Combine(directory.Replica(id), "monitor");

    public string ProgramDirectory { get; } = Path.Combine(directory.Replica(id), "program");

    public string ManifestFile => Path.Combine(MonitorDirectory, ManifestName);

    /// <summary>What the recovery monitor and the key holder run.</summary>
    public string MonitorEntry => Path.Combine(MonitorDirectory, entryFile);

    /// <summary>What the replica runs.</summary>
    public string ProgramEntry => Path.Combine(ProgramDirectory, entryFile);

    /// <summary>
    /// Installs a program unless it is installed. The replica and its recovery monitor must not be running.
    /// </summary>
    /// <param name="source">The directory with the program's files.</param>
    /// <param name="manifest">Of <paramref name="source"/>.</param>
    /// <exception cref="IOException">I/O failed, for example on a full disk; a retry starts over.</exception>
    public InstallResult Install(string source, ProgramManifest manifest)
    {
        ProgramManifest? present = ProgramManifest.TryRead(ManifestFile);
        bool same = present?.Digest == manifest.Digest;
        if (same && Differences(MonitorDirectory, manifest).Count == 0)
        {
            return InstallResult.Unchanged;
        }
        bool wasThere = Directory.Exists(MonitorDirectory);
        // The manifest is the commit record: it is removed first and written last.
        if (wasThere)
        {
            File.Delete(ManifestFile);
            DurableFile.SyncDirectory(MonitorDirectory);
        }
        Fill(MonitorDirectory, source, manifest);
        if (!same)
        {
            Fill(ProgramDirectory, source, manifest);
        }
        DurableFile.SyncDirectory(directory.Replica(id));
        DurableFile.Replace(ManifestFile, System.Text.Encoding.UTF8.GetBytes(manifest.ToText()));
        if (!wasThere)
        {
            return InstallResult.Installed;
        }
        return same ? InstallResult.Repaired : InstallResult.Renewed;
    }

    /// <summary>
    /// Compares the replica's program with the manifest, and restores what differs from the read-only copy.
    /// </summary>
    /// <param name="evidence">The directory for tampered files; created on demand.</param>
    /// <exception cref="IOException">A file cannot be restored: the copy is damaged too, or the disk is
    /// full.</exception>
    public IReadOnlyList<TamperedFile> VerifyAndRestore(ProgramManifest manifest, string evidence)
    {
        foreach ((string name, string problem) in Differences(MonitorDirectory, manifest))
        {
            RestoreCopy(manifest, name, problem);
        }
        var tampered = new List<TamperedFile>();
        Directory.CreateDirectory(ProgramDirectory);
        foreach ((string name, string problem) in Differences(ProgramDirectory, manifest))
        {
            string? kept = Keep(Path.Combine(ProgramDirectory, name), Path.Combine(evidence, "program", name));
            if (problem != "extra")
            {
                CopyVerified(MonitorDirectory, ProgramDirectory, name, manifest.Files[name]);
                Sync(ProgramDirectory, [name]);
            }
            tampered.Add(new TamperedFile(name, problem, kept));
        }
        return tampered;
    }

    /// <summary>The files of a directory that differ from the manifest, ignoring the manifest itself.</summary>
    private static List<(string Name, string Problem)> Differences(string directory, ProgramManifest manifest)
    {
        var differences = new List<(string, string)>();
        if (Directory.Exists(directory))
        {
            foreach (FileSystemInfo entry in new DirectoryInfo(directory)
                .EnumerateFileSystemInfos("*", SearchOption.AllDirectories))
            {
                string name = Path.GetRelativePath(directory, entry.FullName);
                bool isLink = entry.LinkTarget is not null;
                if ((isLink || entry is FileInfo) && name != ManifestName
                    && (isLink || !manifest.Files.ContainsKey(name)))
                {
                    differences.Add((name, manifest.Files.ContainsKey(name) ? "changed" : "extra"));
                }
            }
        }
        foreach ((string name, string digest) in manifest.Files)
        {
            var file = new FileInfo(Path.Combine(directory, name));
            if (file.LinkTarget is null && !HasDigest(file.FullName, digest))
            {
                differences.Add((name, file.Exists ? "changed" : "missing"));
            }
        }
        return differences;
    }

    /// <summary>False for a file that is missing or unreadable too.</summary>
    private static bool HasDigest(string path, string digest)
    {
        try
        {
            return File.Exists(path) && ProgramManifest.DigestOf(path) == digest;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Restores a damaged file of the read-only copy from the replica's own, if that is intact.</summary>
    private void RestoreCopy(ProgramManifest manifest, string name, string problem)
    {
        if (problem == "extra")
        {
            File.Delete(Path.Combine(MonitorDirectory, name));
            return;
        }
        string source = Path.Combine(ProgramDirectory, name);
        if (!HasDigest(source, manifest.Files[name]))
        {
            throw new IOException(
                $"{Path.Combine(MonitorDirectory, name)} is {problem}, and so is the replica's own copy: "
                + "stop the replica and start it again, which reinstalls the program");
        }
        CopyVerified(ProgramDirectory, MonitorDirectory, name, manifest.Files[name]);
        Sync(MonitorDirectory, [name]);
    }

    private void Fill(string target, string source, ProgramManifest manifest)
    {
        if (Directory.Exists(target))
        {
            Directory.Delete(target, recursive: true);
        }
        Directory.CreateDirectory(target);
        foreach ((string name, string digest) in manifest.Files)
        {
            CopyVerified(source, target, name, digest);
        }
        Sync(target, manifest.Files.Keys);
    }

    /// <summary>A copy that a power failure cut short would look like tampering.</summary>
    private static void Sync(string target, IEnumerable<string> names)
    {
        var directories = new SortedSet<string>(StringComparer.Ordinal) { target };
        foreach (string name in names)
        {
            string path = Path.Combine(target, name);
            using SafeFileHandle file = File.OpenHandle(path);
            DurableFile.FlushContent(file, path);
            for (string? up = Path.GetDirectoryName(name); up?.Length > 0; up = Path.GetDirectoryName(up))
            {
                directories.Add(Path.Combine(target, up));
            }
        }
        foreach (string path in directories)
        {
            DurableFile.SyncDirectory(path);
        }
    }

    private void CopyVerified(string source, string target, string name, string digest)
    {
        string path = Path.Combine(target, name);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        string temporary = path + ".new";
        File.Delete(temporary);
        File.Copy(Path.Combine(source, name), temporary);
        if (ProgramManifest.DigestOf(temporary) != digest)
        {
            File.Delete(temporary);
            throw new IOException($"{Path.Combine(source, name)} changed while it was copied, or is damaged");
        }
        File.SetUnixFileMode(temporary, name == entryFile && !ProgramFile.IsAssembly(name) ? Executable : ReadOnly);
        File.Move(temporary, path, overwrite: true);
    }

    /// <summary>Moves a file to the evidence directory, without following a link.</summary>
    private static string? Keep(string path, string evidence)
    {
        var file = new FileInfo(path);
        if (!file.Exists && file.LinkTarget is null)
        {
            return null;
        }
        Directory.CreateDirectory(Path.GetDirectoryName(evidence)!);
        File.Move(path, evidence, overwrite: true);
        DurableFile.SyncDirectory(Path.GetDirectoryName(evidence)!);
        DurableFile.SyncDirectory(Path.GetDirectoryName(path)!);
        return evidence;
    }
}
