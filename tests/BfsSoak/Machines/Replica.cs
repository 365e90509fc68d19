using System.Text;
using BfsCore.Storage.Image;
using BfsSoak.Checking;

namespace BfsSoak.Machines;

/// <summary>A replica on its machine, and what an operator does with it.</summary>
internal sealed class Replica(Run run, int id, Machine machine)
{
    private readonly StringBuilder _log = new();
    private long _logRead;

    public int Id => id;

    public Machine Machine => machine;

    public string Directory => $"replica-{id}";

    public string Key => $"keys/replica-{id}.key";

    public ChunkFiles Chunks => new(machine.PathOf(Directory));

    /// <summary>A fault took it down. One that exits for another reason is left down, so that the run fails.</summary>
    public bool IsDown { get; set; }

    /// <summary>How many faults keep it from being started.</summary>
    public int Obstacles { get; set; }

    public int? Pid => machine.ProcessIn($"{Directory}/replica.pid");

    /// <summary>When its running or failed recovery began; null if there is none.</summary>
    public DateTime? UnfinishedRecoveryBegan =>
        new FileInfo(machine.PathOf($"{Directory}/recovery.pending")) is { Exists: true } mark
            ? mark.LastWriteTimeUtc : null;

    public ImageState Image => ReadMeta() switch
    {
        null => ImageState.Unknown,
        { IsPartial: true } => ImageState.Partial,
        _ => ImageState.Whole,
    };

    /// <summary>Its log as far as it was collected, including what its disk has lost since.</summary>
    public string Log => _log.ToString();

    public static string Names(Replica[] replicas) =>
        $"replica{(replicas.Length > 1 ? "s" : "")} {string.Join(", ", replicas.Select(r => r.Id))}";

    /// <summary>Their machines boot again, and the replicas stay down.</summary>
    public static void CutPower(Replica[] targets)
    {
        // Stopped first, so that no process sees its disk fail.
        int[] pids = [.. targets.SelectMany(r => r.Machine.Processes)];
        Array.ForEach(pids, pid => Posix.Signal(pid, Posix.Stop));
        Array.ForEach(targets, r => r.CollectLog());
        Array.ForEach(targets, r => r.Machine.Disk!.LosePower());
        Run.InParallel(targets, replica =>
        {
            replica.Crash();
            replica.Machine.Disk!.Restart();
            replica.Machine.NewBoot();
            replica.CollectLog();
        });
    }

    /// <summary>What the manual says for a machine behind NAT, before the first start.</summary>
    public void SetListenAddress()
    {
        if (machine.IsBehindNat)
        {
            machine.Insist("replica listen", $"{id}", id < 2 ? Network.PrivateAddress : "0.0.0.0");
        }
    }

    public void Start(params string[] options)
    {
        // Its monitor may have started it on schedule.
        run.Retry($"the start of replica {id}", () =>
            machine.Bfs("replica start", [$"{id}", .. options]) is { Failed: true } failed && Pid is null
                ? failed.Output : null);
        IsDown = false;
    }

    /// <summary>The command may fail, as it does if the replica is down or its disk is full.</summary>
    public void Stop()
    {
        IsDown = true;
        machine.Signal(Posix.Continue);
        // Earlier builds have no guard to overrule.
        if (machine.Bfs("replica stop", $"{id}", "--force").Output.Contains("unknown option", StringComparison.Ordinal))
        {
            machine.Bfs("replica stop", $"{id}");
        }
    }

    public void Crash()
    {
        IsDown = true;
        machine.Crash();
    }

    /// <summary>Leaves it with an empty disk.</summary>
    public void Wipe()
    {
        Crash();
        CollectLog();
        machine.Disk?.Remove();
        System.IO.Directory.Delete(machine.Home, recursive: true);
        System.IO.Directory.CreateDirectory(machine.Home);
        machine.Disk?.Create();
        CollectLog();
    }

    /// <summary>To be called before its log file loses lines, and again afterwards.</summary>
    public void CollectLog()
    {
        string path = machine.PathOf($"{Directory}/replica.log");
        if (!File.Exists(path))
        {
            _logRead = 0;
            return;
        }
        using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        file.Position = Math.Min(_logRead, file.Length);
        using var reader = new StreamReader(file);
        string added = reader.ReadToEnd().Replace("\0", "");
        _log.Append(added);
        _logRead = file.Position;
        // A repair is often over before "bfs status" sees it.
        if (added.Split('\n').FirstOrDefault(line => line.Contains("the state is repaired")) is { } repair)
        {
            run.History.Add("log", Step.Diverged, Directory, repair);
        }
    }

    /// <summary>Directories in which a recovery has put its state aside.</summary>
    public string[] StateSetAside() => machine.PathOf($"{Directory}/evidence") is var evidence
        && System.IO.Directory.Exists(evidence) ? System.IO.Directory.GetDirectories(evidence, "state-*") : [];

    private StateMeta? ReadMeta()
    {
        string path = machine.PathOf($"{Directory}/state.meta");
        return File.Exists(path) ? StateMeta.Decode(File.ReadAllBytes(path)) : null;
    }
}
