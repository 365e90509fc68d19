using System.Diagnostics;
using System.Reflection;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Engine;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsReplica.FileService;

namespace BfsBench;

/// <summary>A temporary cluster of a simple service on loopback, with one process per server.</summary>
internal sealed class BenchCluster : IDisposable
{
    /// <summary>The size at which a server's log is rotated.</summary>
    private const long LogBytes = 16 << 20;

    private const string FileServiceName = "files";

    private readonly List<Process> _servers = [];
    private readonly Scratch _scratch = new("cluster");
    private readonly string _service;
    private readonly bool _probe;
    private readonly Attack? _attack;
    private readonly string? _preload;

    /// <param name="replicas">For NO-REP always 1.</param>
    /// <param name="stateBytes">Of the <see cref="PageService"/>; without it the <see cref="NullService"/>.</param>
    /// <param name="content">The file service instead, on state files with this.</param>
    /// <param name="probe">With a <see cref="ViewChangeProbe"/> around each replica.</param>
    /// <param name="echo">Servers that only answer (<see cref="EchoServer"/>).</param>
    /// <param name="hosted">Replicas as the library hosts them (<see cref="HostedServer"/>).</param>
    /// <param name="change">What is to be different in the cluster file.</param>
    /// <param name="attack">The <see cref="SharedService"/>, and perhaps a replica that lies when it is told
    /// to.</param>
    /// <param name="slowFlushes">Servers with <see cref="SlowFlushes"/>.</param>
    public BenchCluster(ClusterMode mode, int clients, int replicas = 4, long? stateBytes = null, bool probe = false,
        bool echo = false, bool hosted = false, Growth? content = null,
        Func<ClusterConfig, ClusterConfig>? change = null, Attack? attack = null,
        FaultModel tolerates = FaultModel.Byzantine, bool slowFlushes = false)
    {
        (_probe, _attack) = (probe, attack);
        _service = (echo, hosted, attack, content, stateBytes) switch
        {
            { echo: true } => EchoServer.Name,
            { hosted: true } => HostedServer.Name,
            { attack: not null } => SharedService.Name,
            { content: not null } => FileServiceName,
            { stateBytes: not null } => "pages",
            _ => "null",
        };
        Directory = new ClusterDirectory(_scratch.In("cluster"));
        try
        {
            _preload = slowFlushes ? SlowFlushes.Build(_scratch) : null;
            Config = Found(mode, tolerates, clients, mode == ClusterMode.NoRep ? 1 : replicas,
                stateBytes ?? content?.DriveBytes ?? 1 << 20, change);
            if (content is not null)
            {
                GrownState.Make(Directory, Config, content.Value);
            }
            for (int i = 0; i < Config.N; i++)
            {
                _servers.Add(Launch(i));
            }
            // Wait for all servers: a missing one would distort the measurement.
            _servers.ForEach(s => s.StandardOutput.ReadLine());
        }
        catch
        {
            // Free the disk space for the next benchmark.
            Dispose();
            throw;
        }
    }

    public ClusterDirectory Directory { get; }
    public ClusterConfig Config { get; }

    private ClusterConfig Found(ClusterMode mode, FaultModel tolerates, int clients, int replicas, long stateBytes,
        Func<ClusterConfig, ClusterConfig>? change)
    {
        ClusterConfig config = ClusterFounder.Create(Directory, new ClusterPlan
        {
            Mode = mode,
            Tolerates = tolerates,
            Replicas = replicas,
            BasePort = FreePorts.Find(replicas),
            Clients = clients,
            ServiceStateBytes = stateBytes,
        });
        if (change is not null)
        {
            config = change(config);
            ClusterFile.Write(Directory.ClusterFile, config);
        }
        return config;
    }

    /// <summary>Processor time that each server has used, microseconds.</summary>
    public double[] CpuMicros() => [.. _servers.Select(s => Posix.ProcessorMicros(s.Id))];

    private Process Launch(int id)
    {
        string[] lie = _attack?.Replica == id ? ["--lie", _attack.Name] : [];
        return Launch(typeof(BenchCluster).Assembly,
            ["serve", "--cluster", Directory.Path, "--id", $"{id}", "--service", _service, $"--probe={_probe}", .. lie],
            _preload);
    }

    /// <summary>Starts another instance of this program in the given role.</summary>
    public static Process Launch(params string[] arguments) => Launch(typeof(BenchCluster).Assembly, arguments);

    public static Process Launch(Assembly program, string[] arguments, string? preload = null)
    {
        // The current process may be the test host rather than the benchmark program.
        bool isHost = System.IO.Path.GetFileNameWithoutExtension(Environment.ProcessPath) == "dotnet";
        var start = new ProcessStartInfo(isHost ? Environment.ProcessPath! : "dotnet", [program.Location, .. arguments])
        {
            UseShellExecute = false,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        };
        // Killed servers would leave the runtime's diagnostic pipes in the temporary directory.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        if (preload is not null)
        {
            start.Environment["LD_PRELOAD"] = preload;
        }
        CleanUp.StayIfEnding();
        return Process.Start(start) ?? throw new InvalidOperationException("a server process could not be started");
    }

    /// <summary>Kills a server, and restarts it with an empty state.</summary>
    public Process Replace(int id)
    {
        Kill(id);
        return Start(id);
    }

    /// <summary>Kills a server.</summary>
    public void Kill(int id) => End(_servers[id]);

    /// <summary>
    /// Restarts a killed server with an empty state. Its first output line signals that it is running.
    /// </summary>
    public Process Start(int id)
    {
        // Keep the counters, which must never decrease (§4.2).
        Array.ForEach(System.IO.Directory.GetFiles(Directory.Replica(new ReplicaId(id)), "votes.*"), File.Delete);
        return _servers[id] = Launch(id);
    }

    /// <summary>The entry point of a server process.</summary>
    public static int Serve(string path, int id, string service, bool probe, string? lie)
    {
        if (service == HostedServer.Name)
        {
            return HostedServer.Run(path, id);
        }
        var directory = new ClusterDirectory(path);
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        var self = new ReplicaId(id);
        using var loop = new EventLoop();
        using UdpTransport transport = UdpTransport.ForReplica(config, self);
        System.IO.Directory.CreateDirectory(directory.Replica(self));
        using StateFile? file = service == FileServiceName ? GrownState.Open(directory, config, self) : null;
        using PagedState pages = file?.State ?? new PagedState(Replica.StateBytes(config));
        using VoteLogFile votes = VoteLogFile.Open(directory.Replica(self));
        votes.Durability = config.Durability;
        // Messages that wait for the disk would otherwise leave only at the next timer.
        votes.SyncEnded = () => loop.Post(() => { });
        using FileSigner signer = FileSigner.ForReplica(directory, config, self);
        var exchange = new KeyExchange(config, signer);
        using DeafReplicas? deaf = lie is null ? null : new DeafReplicas(config);
        using UdpTransport? inVain = deaf is null ? null : UdpTransport.ForClient(deaf.Config);
        LyingReplica? liar = inVain is null
            ? null : new LyingReplica(lie!, config, pages, transport, inVain, exchange);
        IServerEngine engine = (service, config.Mode) switch
        {
            (EchoServer.Name, _) => new EchoServer(config, transport),
            (_, ClusterMode.NoRep) =>
                new NoRepServer(config, pages, NewService(service, config), transport, new SystemEntropy()),
            _ => new Replica(self, config, pages, NewService(service, config), (INetwork?)liar ?? transport,
                new SystemEntropy(), exchange,
                new FileStableStore(directory.StableStore(self), config.N + config.Clients.Count), votes),
        };
        if (engine is Replica replica)
        {
            replica.StateTransferred = report => Console.WriteLine(
                $"transferred {report.Checkpoint.Value} {report.Fetched} {report.Micros}");
            // A real replica rotates its log when it saves an image. Nothing is saved here, so rotate it by size. The
            // log is short enough for the warm-up to allocate all its blocks, whose first write takes twice as long.
            // Also, a replica that fetched a state announces no checkpoint until that counts as saved.
            replica.CheckpointBecameStable = _ =>
            {
                if (votes.Bytes > LogBytes || replica.ImageNeeded)
                {
                    replica.RestartLog();
                }
            };
            engine = probe ? new ViewChangeProbe(replica, transport) : liar?.Around(replica) ?? engine;
        }
        _ = new ServerOnLoop(loop, transport, engine);
        // Exit if the benchmark is killed.
        int parent = Posix.ParentProcess();
        void StopIfAlone()
        {
            if (Posix.ParentProcess() != parent)
            {
                loop.Stop();
            }
            loop.AddTimer(TimeSpan.FromSeconds(1), StopIfAlone);
        }
        StopIfAlone();
        Console.WriteLine("begun");
        loop.Run();
        return 0;
    }

    private static IService NewService(string name, ClusterConfig config) => name switch
    {
        FileServiceName => new DriveService(config),
        "pages" => new PageService(),
        SharedService.Name => new SharedService(),
        _ => new NullService(),
    };

    private static void End(Process server)
    {
        if (!server.HasExited)
        {
            server.Kill();
            server.WaitForExit();
        }
        server.Dispose();
    }

    public void Dispose()
    {
        _servers.ForEach(End);
        _scratch.Dispose();
    }
}
