using System.Diagnostics;
using System.Text;
using System.Text.Json;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Storage.Image;

namespace BfsTests;

/// <summary>What a command wrote and how it ended.</summary>
internal sealed record CommandResult(int ExitCode, string Output, string Error)
{
    /// <summary>Fails the test unless the command ended with 0.</summary>
    public CommandResult Succeeded()
    {
        Assert.True(ExitCode == 0, $"exit code {ExitCode}\n{Output}\n{Error}");
        return this;
    }
}

/// <summary>
/// A cluster of real processes in a directory of its own, through the commands that people use. What uses a drive runs
/// in child processes. Everything is gone after the test, however it went.
/// </summary>
internal sealed class ClusterFixture : IDisposable
{
    /// <summary>Only ends a test that hangs. Beside three other clusters, a soak can take five minutes.</summary>
    private const int CommandMillis = 900_000;

    private readonly string _root = Directory.CreateTempSubdirectory("bfs-cluster-").FullName;
    private readonly List<string> _mounts = [];
    private PortRange? _ports;

    /// <summary>The cluster's directory, as BFS_HOME says to the commands; it does not exist yet.</summary>
    public string Home => Path.Combine(_root, "home");

    /// <summary>Whether the replicas that "bfs cluster start" starts obey "bfs fault".</summary>
    public bool TakesFaults { get; init; }

    /// <summary>More for the environment of what is started.</summary>
    public Dictionary<string, string> Variables { get; } = [];

    public ClusterDirectory Files => new(Home);

    public ClusterConfig Config => ClusterFile.Read(Files.ClusterFile);

    /// <summary>The native bfs that test.sh names, or else the one that was built together with the tests.</summary>
    public static string Program { get; } =
        Environment.GetEnvironmentVariable("BFS_PROGRAM") ?? Repository.Built("BfsClient", "bfs");

    /// <summary>The name of the replica program's file that goes with it.</summary>
    public static string ReplicaFile { get; } = File.Exists(Program + ".dll") ? "BfsReplica.dll" : "BfsReplica";

    /// <summary>A path in the test's own directory.</summary>
    public string PathOf(string name) => Path.Combine(_root, name);

    /// <summary>
    /// Creates a cluster on ports that no other test takes, even while this cluster is stopped. It is the
    /// <see cref="TestedCluster"/> unless the options name a kind. Its replicas encrypt, as they do between machines.
    /// Its watchdogs are off: they go by the time of the day, and would start a replica that a test has killed.
    /// </summary>
    public void Init(params string[] options)
    {
        bool namesKind = options.Intersect(["--no-rep", "--bft-pk", "--tolerate"]).Any();
        Bfs(["cluster", "init", "--port", $"{Port}", .. options, .. namesKind ? [] : TestedCluster.Options])
            .Succeeded();
        Configure(config => config with
        {
            WatchdogSeconds = 0,
            Encryption = config.Mode == ClusterMode.NoRep ? Encryption.Auto : Encryption.Always,
        });
    }

    /// <summary>The first of this fixture's ports.</summary>
    public int Port => (_ports ??= new PortRange()).First;

    /// <summary>Makes and starts a cluster.</summary>
    public ClusterFixture Start(params string[] initOptions)
    {
        Init(initOptions);
        Bfs("cluster", "start").Succeeded();
        return this;
    }

    /// <summary>Changes cluster.json, for the next start.</summary>
    public void Configure(Func<ClusterConfig, ClusterConfig> change) =>
        ClusterFile.Write(Files.ClusterFile, change(Config));

    /// <summary>Mounts a drive on a new directory.</summary>
    public string Mount(string name = "drive", params string[] options)
    {
        string mountPoint = NewMountPoint(name);
        Bfs(["mount", mountPoint, .. options]).Succeeded();
        return mountPoint;
    }

    /// <summary>A directory that is unmounted at the end if it has to be.</summary>
    public string NewMountPoint(string name)
    {
        string mountPoint = PathOf(name);
        Directory.CreateDirectory(mountPoint);
        _mounts.Add(mountPoint);
        return mountPoint;
    }

    public CommandResult Bfs(params string[] arguments) => Run(Program, arguments);

    /// <summary>Runs "bfs recover" once it is admitted: on a busy machine another replica may be behind.</summary>
    public CommandResult Recover(int replica)
    {
        CommandResult? result = null;
        WaitFor(() =>
        {
            result = Bfs("recover", $"{replica}");
            return !result.Error.Contains("wait until it takes part", StringComparison.Ordinal);
        });
        return result!;
    }

    public CommandResult MountScript(params string[] arguments) => Script("mount.sh", arguments);

    /// <summary>Runs one of the project's scripts.</summary>
    public CommandResult Script(string path, params string[] arguments) =>
        Run(Path.Combine(Repository.Root, path), arguments);

    /// <summary>
    /// Runs a bash script in a directory; it stops at the first command that fails, and so does the test.
    /// </summary>
    public string Work(string directory, string script) =>
        Run("bash", ["-c", $"set -euo pipefail; exec 2>&1; cd '{directory}'\n{script}"]).Succeeded().Output;

    /// <summary>The answer of "bfs status --json", without rates or a probe: tests ask again and again.</summary>
    public JsonElement Status()
    {
        for (int attempt = 1; ; attempt++)
        {
            ClusterStatus status = StatusSample.TakeWithoutProbe(Files, Config, null, TimeSpan.Zero);
            // On a busy machine a replica that runs may answer too late.
            if (attempt == 5 || !status.Answers.Where((answer, id) => answer is null && PidOf(id) is not null).Any())
            {
                return JsonElement.Parse(StatusJson.Write(status));
            }
        }
    }

    public JsonElement[] Replicas() => [.. Status().GetProperty("replicas").EnumerateArray()];

    /// <summary>What a replica's chunk store takes of the disk.</summary>
    public long ChunkBytesOf(int replica) => new StateFiles(Files.Replica(new ReplicaId(replica))).ChunkBytes;

    public void AwaitCaughtUp() => Bfs("status", "--wait", "120").Succeeded();

    /// <summary>
    /// Works on a drive until a new checkpoint is stable at all replicas, with the same digest. Each sync waits, so
    /// that each is an operation of its own: changes that nobody waits for go many in one.
    /// </summary>
    public void PassCheckpoint(string drive)
    {
        long before = LastStableCheckpoint();
        WaitFor(() =>
        {
            Work(drive, "for i in $(seq 50); do echo $i > passed; sync passed; done");
            return StableCheckpoints() is var now && now.Min(c => c.Seq) > before && now.Distinct().Count() == 1;
        });
    }

    public long LastStableCheckpoint() => StableCheckpoints().Max(c => c.Seq);

    /// <returns>Of each replica; -1 for one that does not answer.</returns>
    private List<(long Seq, string? Digest)> StableCheckpoints() =>
        [.. Replicas().Select(r => r.GetProperty("reachable").GetBoolean()
            ? (r.GetProperty("stableCheckpoint").GetInt64(), r.GetProperty("stableDigest").GetString())
            : (-1, null))];

    /// <summary>Something that is sure to come; a bound only keeps a failing test from waiting for ever.</summary>
    public static void WaitFor(Func<bool> condition)
    {
        var watch = Stopwatch.StartNew();
        while (!condition())
        {
            Assert.True(watch.Elapsed < TimeSpan.FromMinutes(5), "the condition was never met");
            // Many conditions ask all replicas, which takes processor time from what is awaited.
            Thread.Sleep(Math.Clamp((int)watch.ElapsedMilliseconds / 4, 10, 250));
        }
    }

    /// <summary>The replicas' processes, from the locks they hold.</summary>
    public int? PidOf(int replica) => ProcessLock.HolderOf(Files.PidFile(new ReplicaId(replica)));

    /// <summary>The processes of these replicas, for a script.</summary>
    public string PidsOf(IEnumerable<int> replicas, string separator = " ") =>
        string.Join(separator, replicas.Select(PidOf));

    /// <summary>Stops replicas even if the drive needs them.</summary>
    public void Stop(params int[] replicas) =>
        Array.ForEach(replicas, id => Bfs("replica", "stop", $"{id}", "--force").Succeeded());

    public void StartReplicas(params int[] replicas) =>
        Array.ForEach(replicas, id => Bfs("replica", "start", $"{id}").Succeeded());

    /// <summary>Ends a process of this cluster as a crash would, and waits until it is gone.</summary>
    public static void Kill(int pid) => Kill(pid, withChildren: false);

    private static void Kill(int pid, bool withChildren)
    {
        try
        {
            using var process = Process.GetProcessById(pid);
            process.Kill(withChildren);
        }
        catch (ArgumentException)
        {
            // It has ended already.
        }
        while (!LinuxProcess.HasEnded(pid))
        {
            Thread.Sleep(10);
        }
    }

    /// <summary>Starts a command without waiting for it.</summary>
    public Process Launch(string program, params string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = "/"
        };
        start.Environment["BFS_HOME"] = Home;
        foreach ((string name, string value) in Variables)
        {
            start.Environment[name] = value;
        }
        if (TakesFaults)
        {
            start.Environment["BFS_TEST_FAULTS"] = "1";
        }
        return Process.Start(start)!;
    }

    /// <summary>Whatever runs for the cluster, in the order in which it can be killed.</summary>
    public List<int> Processes() => Processes(Files);

    /// <summary>Ends all of them as a crash would.</summary>
    public void KillAll() => Processes().ForEach(Kill);

    public void UnmountAll()
    {
        foreach (string mountPoint in _mounts)
        {
            Bfs("unmount", "--lazy", mountPoint);
        }
        _mounts.Clear();
    }

    /// <summary>A lazy unmount returns while the relay still writes, and holds its client's place.</summary>
    public void UnmountAllAndWait()
    {
        UnmountAll();
        IReadOnlyList<ClientInfo> clients = Config.Clients;
        WaitFor(() => clients.All(client => ProcessLock.HolderOf(Files.ClientLock(client.Id)) is null));
    }

    /// <summary>Grants an encrypted directory, and trusts the fingerprint that the command shows at first.</summary>
    public void Grant(string directory, string client) => Work(directory, $$"""
        grant() { {{Program}} encryption grant . {{client}} "$@" < /dev/null; }
        said=$(grant 2>&1) || grant --fingerprint "$(grep -oE '([0-9a-f]{4}-){4}[0-9a-f]{4}' <<< "$said")"
        """);

    public void Dispose()
    {
        UnmountAll();
        foreach (string directory in Directory.GetDirectories(_root)
            .Where(d => File.Exists(Path.Combine(d, "cluster.json"))))
        {
            // A monitor may just have started a replica, which holds no lock yet.
            while (Processes(new ClusterDirectory(directory)) is { Count: > 0 } running)
            {
                running.ForEach(pid => Kill(pid, withChildren: true));
            }
        }
        _ports?.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    /// <summary>Whatever holds a lock in the cluster's directory is a process of this test.</summary>
    private static List<int> Processes(ClusterDirectory directory)
    {
        // The monitors first: they would start others again.
        string[] names = ["monitor.pid", "replica.pid", "keyholder.pid", "*.lock"];
        return [.. names.SelectMany(name => Directory.GetFiles(directory.Path, name, SearchOption.AllDirectories))
            .Select(ProcessLock.HolderOf).OfType<int>()];
    }

    public CommandResult Run(string program, params string[] arguments) => RunWithin(CommandMillis, program, arguments);

    public CommandResult RunWithin(int millis, string program, params string[] arguments)
    {
        using Process process = Launch(program, arguments);
        var error = new StringBuilder();
        process.ErrorDataReceived += (_, line) => error.AppendLine(line.Data);
        process.BeginErrorReadLine();
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        if (!process.WaitForExit(millis))
        {
            process.Kill(entireProcessTree: true);
            Assert.Fail($"{program} {string.Join(' ', arguments)} did not end\n{error}");
        }
        process.WaitForExit();
        return new CommandResult(process.ExitCode, output.GetAwaiter().GetResult(), error.ToString());
    }
}
