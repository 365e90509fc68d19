using System.Diagnostics;
using System.Text.Json;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Supervisor;

namespace BfsBench;

/// <summary>A drive on a new local cluster, created, mounted and stopped with the ordinary commands.</summary>
/// <param name="initOptions">Options of "bfs cluster init".</param>
/// <param name="change">Modifies the cluster file; null: only recoveries are switched off.</param>
/// <param name="mountOptions">Options of "bfs mount -o".</param>
/// <param name="program">The bfs command; null for this project's.</param>
internal sealed class BfsMount(string name, string[] initOptions, Func<ClusterConfig, ClusterConfig>? change,
    string mountOptions = "async", string? program = null) : IFileSystemUnderTest
{
    public const long UsualBytes = 8L << 30;

    private Scratch? _scratch;
    private ClusterConfig? _config;
    private bool _started;

    public string Name => name;

    public long SizeBytes { get; init; } = UsualBytes;

    /// <summary>What the drive has from the start; null for nothing.</summary>
    public Growth? Content { get; init; }

    /// <summary>Whether the replicas run with <see cref="SlowFlushes"/>.</summary>
    public bool HasSlowFlushes { get; init; }

    /// <summary>How it keeps large files; null for the program's default.</summary>
    public DataLayout? Data { get; init; }

    public bool HasChunks => Data is DataLayout.Copies or DataLayout.Coded;

    /// <summary>The cluster's directory.</summary>
    public string Home => _scratch!.In("home");

    public IEnumerable<int> Processes => _scratch!.Processes;

    public Action<string> Kill => Scratch.KillMount;

    public long? DiskBytes => DiskFiles.AllocatedBytes(Home);

    public Action? DropServerCaches => Data switch
    {
        null => null,
        DataLayout.Pages => RestartCold,
        _ => () => DiskFiles.DropFromCache(Home),
    };

    public string? WhyNot() => WhyNot(program ?? Project.BfsProgram);

    /// <summary>Why a bfs command cannot mount here; null if it can.</summary>
    public static string? WhyNot(string program) => Needs.Fuse()
        ?? Needs.That(File.Exists(program), $"{program} is not built; ./bfs in that project builds it");

    public string Start()
    {
        _scratch = new Scratch("drive");
        Bfs(["cluster", "init", "--size", $"{SizeBytes >> 20}M", .. initOptions]);
        _config = Configure(Home, change ?? (config => config with { WatchdogSeconds = 0 }));
        if (Data is { } data)
        {
            _config = Configure(Home, config => config with { Data = data });
        }
        if (Content is { } content)
        {
            GrownState.Make(new ClusterDirectory(Home), _config, content);
        }
        ProcessStartInfo start = Command("cluster", "start");
        if (HasSlowFlushes)
        {
            start.Environment["LD_PRELOAD"] = SlowFlushes.Build(_scratch);
        }
        if (HasChunks)
        {
            start.Environment[TestHooks.FaultsVariable] = "1";
        }
        ChildProgram.Run(start);
        _started = true;
        string mountPoint = _scratch.Make("drive");
        Mount();
        // Wait until scheduled recoveries have begun.
        Thread.Sleep(TimeSpan.FromSeconds(_config.Mode == ClusterMode.NoRep ? 0 : _config.WatchdogSeconds / 2));
        return mountPoint;
    }

    public static ClusterConfig Configure(string home, Func<ClusterConfig, ClusterConfig> change)
    {
        string file = new ClusterDirectory(home).ClusterFile;
        ClusterConfig config = change(ClusterFile.Read(file));
        ClusterFile.Write(file, config);
        return config;
    }

    public Action Remount => () => WhileUnmounted(() => { });

    public void WhileUnmounted(Action work)
    {
        Bfs("unmount", _scratch!.In("drive"));
        work();
        Mount();
    }

    /// <summary>The kernel keeps the pages that a process has mapped.</summary>
    private void RestartCold() => WhileUnmounted(() =>
    {
        Bfs("cluster", "stop");
        DiskFiles.DropFromCache(Home);
        Bfs("cluster", "start");
    });

    /// <summary>A new directory that is removed with the drive.</summary>
    public string MakeScratch(string directory) => _scratch!.Make(directory);

    public Func<int, string> AddMount => index =>
    {
        string mountPoint = _scratch!.Make($"drive{index}");
        Bfs("mount", "-o", mountOptions, "--client", $"{_config!.Clients[index].Id.Value}", mountPoint);
        return mountPoint;
    };

    private void Mount() => Bfs("mount", "-o", mountOptions, _scratch!.In("drive"));

    public void Report(Results results)
    {
        if (_config is { Mode: not ClusterMode.NoRep, WatchdogSeconds: > 0 })
        {
            int recovered = Bfs("recoveries", "--json").Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Count(line => JsonElement.Parse(line).GetProperty("outcome").GetString() == "recovered");
            results.Add("recoveries-in-a-turn", name, "recoveries", recovered);
        }
    }

    public void Dispose()
    {
        if (_scratch is null)
        {
            return;
        }
        try
        {
            // Do not mask an earlier failure with an error from unmounting.
            foreach (string mountPoint in Mounts.Below(_scratch.Path).ToArray())
            {
                Bfs("unmount", mountPoint);
            }
            if (_started)
            {
                _started = false;
                Bfs("cluster", "stop");
            }
        }
        finally
        {
            _scratch.Dispose();
        }
    }

    /// <summary>Runs a bfs command for this drive, and returns its output.</summary>
    public string Bfs(params string[] arguments) => ChildProgram.Run(Command(arguments));

    /// <summary>A bfs command for the cluster in a directory.</summary>
    public static ProcessStartInfo CommandFor(string home, string program, string[] arguments)
    {
        string[] command = [.. ProgramFile.Command(program), .. arguments];
        ProcessStartInfo start = ChildProgram.Detached(command[0], command[1..]);
        start.Environment["BFS_HOME"] = home;
        return start;
    }

    private ProcessStartInfo Command(params string[] arguments) =>
        CommandFor(Home, program ?? Project.BfsProgram, arguments);
}
