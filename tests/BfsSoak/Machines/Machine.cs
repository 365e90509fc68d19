using System.Globalization;
using System.Text.Json.Nodes;

namespace BfsSoak.Machines;

/// <summary>
/// What BFS sees as one machine: a cluster directory and a clock, and in the sandbox an address, a boot ID and a disk.
/// </summary>
internal sealed class Machine
{
    private const string LostDelegation = "lost its delegation";

    /// <summary>What a relay logs when other mounts have gone on without it.</summary>
    private static readonly string[] s_overtakings = [LostDelegation, "were lost to another machine", "conflict: "];

    private readonly Run _run;
    private readonly bool _isolated;
    private readonly string[] _variables;
    private readonly HashSet<string> _recorded = [];

    /// <param name="clockLibrary">Null: it has the true time.</param>
    public Machine(Run run, string name, Network? network, bool withDisk, bool behindNat, string? clockLibrary)
    {
        (_run, Name, _isolated, IsBehindNat) = (run, name, network is not null, behindNat);
        Directory = run.PathOf(Path.Combine("machines", name));
        System.IO.Directory.CreateDirectory(Home);
        _variables = clockLibrary is null ? [] : FakeClock.Variables(clockLibrary, ClockFile);
        SetClock(TimeSpan.Zero);
        NewBoot();
        network?.Connect(this);
        Disk = withDisk ? new Disk(run, Path.Combine(Directory, "disk.image"), Home) : null;
        Disk?.Create();
    }

    public string Name { get; }

    public string Directory { get; }

    /// <summary>Its cluster directory.</summary>
    public string Home => Path.Combine(Directory, "cluster");

    public Disk? Disk { get; }

    public bool IsBehindNat { get; }

    public int[] Processes => Command.ProcessesWith(Marker);

    /// <summary>What the relays of its mounts have logged.</summary>
    public string RelayLog => System.IO.Directory.Exists(PathOf("client"))
        ? string.Concat(System.IO.Directory.GetFiles(PathOf("client"), "*.log").Select(File.ReadAllText)) : "";

    public int LostDelegations => RelayLog.AsSpan().Count(LostDelegation);

    /// <summary>The words before a command that is to use its addresses.</summary>
    public string[] InNetwork => _isolated ? ["nsenter", $"--net={Network.NamespaceOf(this)}"] : [];

    private string Marker => $"BFS_SOAK_MACHINE={Directory}";

    private string ClockFile => Path.Combine(Directory, "clock");

    private string BootFile => Path.Combine(Directory, "boot_id");

    /// <summary>Adds the new lines of its relays' logs that the checker must judge to the history.</summary>
    public void RecordOvertakings()
    {
        lock (_recorded)
        {
            foreach (string line in RelayLog.Split('\n'))
            {
                if (s_overtakings.Any(text => line.Contains(text, StringComparison.Ordinal)) && _recorded.Add(line))
                {
                    _run.History.Add("log", Checking.Step.Overtaken, Name, line);
                }
            }
        }
    }

    public string PathOf(string name) => Path.Combine(Home, name);

    /// <summary>The command line of a bfs command on this machine.</summary>
    /// <param name="command">Its words, such as "replica start".</param>
    public string[] CommandLine(string command, params string[] arguments)
    {
        // Not for clients, whose mounts must be seen from outside.
        string[] boot = Disk is null ? [] : ["unshare", "--mount", "--propagation", "slave", "sh", "-ec",
            "mount --bind \"$0\" /proc/sys/kernel/random/boot_id; exec \"$@\"", BootFile];
        return [.. InNetwork, .. boot, "env", Marker, .. _variables, .. _run.Options.Bfs, .. command.Split(' '),
            .. arguments, "--cluster", Home];
    }

    public Outcome Bfs(string command, params string[] arguments) => Bfs([], command, arguments);

    /// <summary>Runs a command with --json.</summary>
    /// <returns>Its messages, and what it has printed, if anything.</returns>
    public (Outcome Outcome, JsonNode? Json) Json(string command, params string[] arguments)
    {
        string file = Path.Combine(Directory, $"{Guid.NewGuid()}.json");
        Outcome outcome = Bfs(["sh", "-c", "exec \"$@\" >\"$0\"", file], command, [.. arguments, "--json"]);
        string text = File.Exists(file) ? File.ReadAllText(file) : "";
        File.Delete(file);
        return (outcome, text.TrimEnd().EndsWith('}') ? JsonNode.Parse(text) : null);
    }

    /// <inheritdoc cref="Insist"/>
    public JsonNode InsistOnJson(string command, params string[] arguments)
    {
        JsonNode? json = null;
        _run.Retry($"bfs {command} on {Name}", () =>
        {
            (Outcome outcome, json) = Json(command, arguments);
            return outcome.Failed ? outcome.Output : null;
        });
        return json ?? throw new SoakFailure($"bfs {command} --json has printed no object");
    }

    /// <summary>Repeats a command until it succeeds, as an operator would whose command timed out.</summary>
    public string Insist(string command, params string[] arguments)
    {
        Outcome? outcome = null;
        _run.Retry($"bfs {command} on {Name}",
            () => (outcome = Bfs(command, arguments)).Failed ? outcome.Output : null);
        return outcome!.Output;
    }

    /// <summary>Copies those of these files and directories that exist to another machine, and onto its disk.</summary>
    public void Give(Machine other, params string[] names)
    {
        Command.Must(["env", "-C", Home, "cp", "-a", "--parents", .. names.Where(n => Path.Exists(PathOf(n))),
            other.Home]);
        other.Flush();
    }

    public void Flush()
    {
        if (Disk is not null)
        {
            Command.Must("sync", "-f", Home);
        }
    }

    /// <summary>The process that a file of its cluster directory names, if it runs.</summary>
    public int? ProcessIn(string pidFile) =>
        int.TryParse(Command.Run("cat", PathOf(pidFile)).Output, CultureInfo.InvariantCulture, out int pid)
            && Processes.Contains(pid) ? pid : null;

    public void Signal(int signal) => Array.ForEach(Processes, pid => Posix.Signal(pid, signal));

    /// <summary>Kills all its processes, and those that they start meanwhile.</summary>
    public void Crash()
    {
        while (Processes is [_, ..] running)
        {
            Array.ForEach(running, pid => Posix.Signal(pid, Posix.Kill));
            Thread.Sleep(20);
        }
    }

    public void NewBoot() => File.WriteAllText(BootFile, $"{Guid.NewGuid()}\n");

    public void SetClock(TimeSpan offset) => FakeClock.Set(ClockFile, offset);

    private Outcome Bfs(string[] wrapper, string command, string[] arguments)
    {
        Func<bool> deadline = Command.Deadline();
        Outcome outcome = Command.Run([.. wrapper, .. CommandLine(command, arguments)],
            () => deadline() || _run.IsOver);
        _run.History.Add(Name, Checking.Step.Note, "bfs",
            $"{command} {string.Join(' ', arguments)}{(outcome.Failed ? " failed" : "")}: {outcome.Output}");
        return outcome;
    }
}
