using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Protocol;

namespace BfsBench;

/// <summary>
/// A local cluster that is stopped, started and mounted with the ordinary commands. Each step asks for the condition
/// that it needs, so it can follow one that failed.
/// </summary>
internal sealed class ScaleDrive : IDisposable
{
    public const int Replicas = 4;

    /// <summary>The replica that is recovered and rebuilt.</summary>
    public const int Subject = 3;

    /// <summary>A replica that always keeps its state.</summary>
    public const int Peer = 0;

    /// <summary>Twice the log, and some.</summary>
    private const int BatchesKept = 600;

    private static readonly TimeSpan s_answerTimeout = TimeSpan.FromMilliseconds(200);

    private readonly Scratch _scratch = new("scale");
    private bool _isStarted;

    public ScaleDrive(long sizeBytes, DataLayout data)
    {
        Cluster = new ClusterDirectory(_scratch.In("home"));
        try
        {
            Bfs("cluster", "init", "--size", $"{sizeBytes >> 20}M");
            Config = BfsMount.Configure(Cluster.Path, config => config with { WatchdogSeconds = 0, Data = data });
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public ClusterDirectory Cluster { get; }

    public ClusterConfig Config { get; }

    /// <summary>Those that name one of its files.</summary>
    public IEnumerable<int> Processes => _scratch.Processes;

    public string DirectoryOf(int replica) => Cluster.Replica(new ReplicaId(replica));

    /// <summary>What a replica's image takes on the disk.</summary>
    public long ImageBytes(int replica) => FilesIn(DirectoryOf(replica), "state.image*").Sum(Posix.AllocatedBytes);

    /// <summary>What a replica's chunk store takes on the disk.</summary>
    public long FragmentBytes(int replica) =>
        FilesIn(Path.Combine(DirectoryOf(replica), FragmentLayout.DirectoryName), "*").Sum(Posix.AllocatedBytes);

    public long StoredBytes(int replica) => ImageBytes(replica) + FragmentBytes(replica);

    public ProcessStartInfo Command(params string[] arguments)
    {
        ProcessStartInfo start = BfsMount.CommandFor(Cluster.Path, Project.BfsProgram, arguments);
        // Killed processes would leave the runtime's diagnostic pipes in the temporary directory.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        return start;
    }

    /// <summary>Runs a command that waits at most for the replicas to save or free data.</summary>
    public void Bfs(params string[] arguments)
    {
        long before = StoredBytes(Peer);
        using var command = new BackgroundProgram(Command(arguments));
        command.Wait($"bfs {arguments[0]}, MiB saved or freed",
            () => Math.Abs(StoredBytes(Peer) - before) >> 20);
    }

    /// <summary>A replica's status; null if it does not answer.</summary>
    public MonitorAnswer? Ask(int replica) =>
        MonitorClient.AskAsync(Config, Config.Replicas[replica], s_answerTimeout).GetAwaiter().GetResult();

    /// <summary>The fragments that a replica has rebuilt since its start; 0 if it does not answer.</summary>
    public long RepairedBytes(int replica)
    {
        ReplicaFigures? figures =
            Questions.Figures.AskAsync(Config, Config.Replicas[replica], s_answerTimeout).GetAwaiter().GetResult();
        return (FragmentReport.Of(figures)?.RepairedBytes ?? 0) / Math.Max(1, Config.DataFragments);
    }

    public void Start()
    {
        if (_isStarted)
        {
            return;
        }
        _isStarted = true;
        Bfs("cluster", "start");
        Watchdog.Until("start, MiB at the last replica", () => Enumerable.Range(0, Replicas).All(Votes),
            () => ImageBytes(Subject) >> 20);
    }

    public void Stop()
    {
        Unmount();
        if (_isStarted)
        {
            _isStarted = false;
            Bfs("cluster", "stop");
        }
    }

    /// <summary>Restarts without cached pages: the kernel keeps those that a process has mapped.</summary>
    public void StartCold()
    {
        Stop();
        DropImages();
        Start();
    }

    public void DropImages() => DiskFiles.DropFromCache(Cluster.Path);

    /// <returns>The mount point of a client.</returns>
    public string Mount(int client = 0)
    {
        Start();
        string mountPoint = _scratch.In($"drive{client}");
        if (!Mounts.Has(mountPoint))
        {
            Bfs("mount", "--client", $"{Config.Clients[client].Id.Value}", _scratch.Make($"drive{client}"));
        }
        return mountPoint;
    }

    public void Unmount()
    {
        foreach (string mountPoint in Mounts.Below(_scratch.Path).ToArray())
        {
            try
            {
                Bfs("unmount", mountPoint);
            }
            catch (BenchException)
            {
                Scratch.KillMount(mountPoint);
                throw;
            }
        }
    }

    /// <summary>Repeats a change by a client that has the drive to itself.</summary>
    public void Change(int count, Action<FileCaller, int> change)
    {
        Start();
        Unmount();
        int done = 0;
        Watchdog.Run("changes", () =>
        {
            using var client = new DriveClient(Cluster.Path);
            for (; done < count; done++)
            {
                change(client, done);
            }
        }, () => Volatile.Read(ref done));
    }

    /// <summary>Runs more batches than replicas retain, or a blank one could catch up from their logs.</summary>
    public void OutrunLogs() => Change(BatchesKept, (client, _) => client.Touch(FileHandle.Root));

    /// <summary>Stops the <see cref="Subject"/>, and empties its directory.</summary>
    public void LoseDisk()
    {
        Bfs("replica", "stop", $"{Subject}", "--force");
        Directory.Delete(DirectoryOf(Subject), recursive: true);
    }

    /// <summary>Kills its processes, and removes its files.</summary>
    public void Dispose() => _scratch.Dispose();

    private bool Votes(int replica) =>
        Ask(replica) is { Activity: ReplicaActivity.Active, IsBlank: false, ViewChanging: false };

    private static string[] FilesIn(string directory, string pattern) =>
        Directory.Exists(directory) ? Directory.GetFiles(directory, pattern) : [];
}
