using System.Globalization;
using BfsSoak.Faults;
using BfsSoak.Machines;
using BfsSoak.Programs;

namespace BfsSoak;

/// <summary>The command line.</summary>
internal sealed record SoakOptions
{
    public const string Usage = """
        Usage: scripts/soak.sh [--minutes N | --episodes N | --kills N] [--seed N] [--faults LIST] [OPTIONS]
               scripts/soak.sh --concurrency [--minutes N | --episodes N] [--seed N] [--rounds LIST] [OPTIONS]

        Tests a drive with real processes. Writers, readers, random programs and real ones (tar, git,
        make, sqlite3, rsync) work on several mounts while a seeded nemesis combines faults and operators' mistakes.
        The history of all calls is checked against the manual. Everything is removed at the end. See docs/internals/soak.md.

          --minutes N     duration; default 5
          --episodes N    stop after this many episodes of faults instead
          --kills N       stop after this many kills of the primary instead; no other faults unless --faults names them
          --seed N        chooses the faults and their order; default: random
          --faults LIST   only these, as in kill,power; or all but these, as in no-clock,no-full:
                          primary kill stop pause cut power full relay recover watchdog
                          replace add revoke evict visit offline config names restore wipe fragment forge transfer clock
                          intruder lie slow mtu address tcp nat rotate set move invite join resize rekey
                          snapshot delete schedule revert fsck rescue
                          typo invalid second keys used mismatch timeout dry force
          --window N      with --faults watchdog alone: each replica recovers every N seconds; default 120
          --concurrency   no nemesis: only random programs that share files and locks, four on each of three mounts;
                          an episode is a round of theirs
          --rounds LIST   with it, only these kinds of round, or all but these (no-KIND):
                          busy handover solo idle quiet sleep outage homes kill
          --activities LIST
                          likewise: flock pages records fresh peek share append replace swap links remove home
          --signals LIST  likewise: none restart interrupt
          --tolerate crashes
                          crash-only replicas instead of four Byzantine ones; leaves out restore, intruder and lie
          --replicas N    with it: 3 (default) or 5
          --data LAYOUT   pages, copies or coded; default: by the seed, or with --bfs that build's own
          --encrypted     encrypt the whole drive
          --search        search the replicas' files, memory and traffic for plaintext, which only --encrypted hides
          --size SIZE     size of the drive at the start; default 1G, or 768M if it is resized
          --report FILE   also write the summary to this file
          --keep DIR      keep the history and the logs in this directory
          --bfs PATH      test another build: its bfs.dll or its bfs program
          --dry-run       print the first episodes of the seed (--episodes; default 20) and exit
          --help          this text

        Faults of the network and of disks need root.
        The exit code is 0 if nothing was found, 1 if something was, and 2 if the arguments are wrong.
        """;

    private const int UsualWindowSeconds = 120;

    /// <summary>How often each replica recovers on schedule, and how long a recovery may take.</summary>
    public int WindowSeconds { get; init; } = UsualWindowSeconds;

    public int Minutes { get; init; } = 5;

    public int? Episodes { get; init; }

    public int? Kills { get; init; }

    public int Seed { get; init; } = Random.Shared.Next(1_000_000);

    /// <summary>Null: the default.</summary>
    public Fault[]? ChosenFaults { get; init; }

    public bool IsCrashOnly { get; init; }

    /// <summary>Null: the default.</summary>
    public int? Replicas { get; init; }

    public ClusterShape Shape => IsCrashOnly ? new(Replicas ?? 3, IsCrashOnly: true) : ClusterShape.Usual;

    /// <summary>One seed in five. It takes no random number, and another build may not know the setting.</summary>
    public bool SyncVotes => Seed % 5 == 3 && OtherBuild is null;

    /// <summary>Null: the default.</summary>
    public string? ChosenData { get; init; }

    public bool IsEncrypted { get; init; }

    public bool Searches { get; init; }

    /// <summary>The layout at the start. Null for another build, which may not know the option.</summary>
    public string? Data => ChosenData ?? (Seed % 4) switch
    {
        _ when OtherBuild is not null => null,
        0 => "pages",
        1 => "copies",
        _ => IsCrashOnly ? "copies" : "coded",
    };

    public bool HasChunks => Data is "copies" or "coded";

    public Fault[] Faults => Kills is null ? ChosenFaults ?? ToleratedFaults
        : [.. (ChosenFaults ?? []).Append(Fault.Primary).Distinct().Order()];

    /// <summary>Only the random programs run, without the nemesis.</summary>
    public bool Concurrency { get; init; }

    public RoundKind[] Rounds { get; init; } = Enum.GetValues<RoundKind>();

    public Activity[] Activities { get; init; } = ActivitySets.All.Members();

    public Signals[] Signals { get; init; } = Enum.GetValues<Signals>();

    /// <summary>Null: the default.</summary>
    public string? Size { get; init; }

    /// <summary>A drive that is resized starts below the size at which its digest tree gets deeper.</summary>
    public string FirstSize => Size ?? (!Concurrency && Faults.Contains(Fault.Resize) ? "768M" : "1G");

    public bool DryRun { get; init; }

    public string? Report { get; init; }

    public string? Keep { get; init; }

    public string? OtherBuild { get; init; }

    /// <summary>The project's directory, which the script passes.</summary>
    public string Project { get; init; } = ".";

    /// <summary>The run's directory, which <see cref="Sandbox"/> passes to the process inside.</summary>
    public string? Scratch { get; init; }

    /// <summary>Whether this process has namespaces of its own.</summary>
    public bool Isolated { get; init; }

    public string Scripts => Path.Combine(Project, "scripts");

    /// <summary>The words that start the bfs command.</summary>
    public string[] Bfs => (OtherBuild ?? Environment.GetEnvironmentVariable("BFS_PROGRAM")
            ?? Path.Combine(Project, "BfsClient/bin/Release/net11.0/bfs.dll")) is var path
        && path.EndsWith(".dll", StringComparison.Ordinal) ? ["dotnet", path] : [path];

    private Fault[] ToleratedFaults => [.. Enum.GetValues<Fault>().Where(f => !(IsCrashOnly && f.IsByzantine()))];

    private string ProgramSelection => Selection("--rounds", Enum.GetValues<RoundKind>(), Rounds)
        + Selection("--activities", ActivitySets.All.Members(), Activities)
        + Selection("--signals", Enum.GetValues<Signals>(), Signals);

    /// <exception cref="FormatException">An argument is wrong.</exception>
    public static SoakOptions Parse(string[] arguments)
    {
        var options = new SoakOptions();
        string? faults = null;
        for (int i = 0; i < arguments.Length; i++)
        {
            string name = arguments[i];
            string Value() =>
                ++i < arguments.Length ? arguments[i] : throw new FormatException($"{name} needs a value");
            int Number(int least) =>
                int.TryParse(Value(), CultureInfo.InvariantCulture, out int number) && number >= least
                    ? number : throw new FormatException($"{name} needs a number of at least {least}");
            if (name == "--faults")
            {
                // "All but these" depends on --tolerate, which may follow.
                faults = Value();
                continue;
            }
            options = name switch
            {
                "--minutes" => options with { Minutes = Number(1) },
                "--episodes" => options with { Episodes = Number(1) },
                "--kills" => options with { Kills = Number(1) },
                "--window" => options with { WindowSeconds = Number(1) },
                "--seed" => options with { Seed = Number(0) },
                "--tolerate" => Value() == "crashes" ? options with { IsCrashOnly = true }
                    : throw new FormatException("--tolerate takes only crashes"),
                "--replicas" => options with { Replicas = Number(1) },
                "--concurrency" => options with { Concurrency = true },
                "--rounds" => options with { Rounds = ParseList("kind of round", options.Rounds, Value()) },
                "--activities" => options with { Activities = ParseList("activity", options.Activities, Value()) },
                "--signals" => options with { Signals = ParseList("kind of signal", options.Signals, Value()) },
                "--data" => options with { ChosenData = Value() },
                "--encrypted" => options with { IsEncrypted = true },
                "--search" => options with { Searches = true },
                "--size" => options with { Size = Value() },
                "--report" => options with { Report = FullPath(name, Value()) },
                "--keep" => options with { Keep = FullPath(name, Value()) },
                "--bfs" => options with { OtherBuild = FullPath(name, Value()) },
                "--dry-run" => options with { DryRun = true },
                "--project" => options with { Project = Value() },
                "--scratch" => options with { Scratch = Value() },
                "--isolated" => options with { Isolated = true },
                _ => throw new FormatException($"unknown argument '{name}'"),
            };
        }
        if (faults is not null)
        {
            string what = options.IsCrashOnly ? "crash-only fault" : "fault";
            options = options with { ChosenFaults = ParseList(what, options.ToleratedFaults, faults) };
        }
        return options.Mistake() is { } mistake ? throw new FormatException(mistake) : options;
    }

    public RoundPlan PlanRounds() => new(Seed, Rounds, Activities, Signals);

    /// <summary>The command that plays the same episodes.</summary>
    /// <param name="faults">Those that were possible.</param>
    public string Repeat(Fault[] faults, int episodes) => $"scripts/soak.sh --seed {Seed} --episodes {episodes}"
        + (Concurrency ? " --concurrency" + ProgramSelection : Selection("--faults", ToleratedFaults, faults))
        + string.Concat(Shape.Options.Select(word => $" {word}"))
        + (WindowSeconds == UsualWindowSeconds ? "" : $" --window {WindowSeconds}")
        + (ChosenData is null ? "" : $" --data {ChosenData}") + (IsEncrypted ? " --encrypted" : "")
        + (Searches ? " --search" : "")
        + (Size is null ? "" : $" --size {Size}") + (OtherBuild is null ? "" : $" --bfs {OtherBuild}");

    private static string NameOf<T>(T value) where T : struct, Enum => value.ToString().ToLowerInvariant();

    private static string Selection<T>(string option, T[] all, T[] chosen) where T : struct, Enum =>
        chosen.Length == all.Length ? "" : $" {option} {string.Join(',', chosen.Select(NameOf))}";

    private static string FullPath(string option, string path) =>
        path.Length > 0 ? Path.GetFullPath(path) : throw new FormatException($"{option} needs a path");

    private static T[] ParseList<T>(string what, T[] all, string list) where T : struct, Enum
    {
        const string Not = "no-";
        T Named(string name) => all.Where(value => NameOf(value) == name).ToArray() is [var named] ? named
            : throw new FormatException($"unknown {what} '{name}'");
        ILookup<bool, string> words = list.Split(',').ToLookup(w => w.StartsWith(Not, StringComparison.Ordinal));
        return [.. (words[false].Any() ? words[false].Select(Named) : all)
            .Except(words[true].Select(word => Named(word[Not.Length..]))).Order()];
    }

    private string? Mistake() => this switch
    {
        { OtherBuild: { } build } when !File.Exists(build) => $"--bfs: there is no file {build}",
        { IsCrashOnly: false, Replicas: not null } => "--replicas needs --tolerate crashes",
        { WindowSeconds: not UsualWindowSeconds, Faults: not [Fault.Watchdog] } => "--window needs --faults watchdog",
        { ChosenData: not (null or "pages" or "copies" or "coded") } => "--data takes pages, copies or coded",
        { ChosenData: "coded", IsCrashOnly: true } => "a crash-only cluster cannot code its data",
        { Replicas: not (null or 3 or 5) } => "--replicas must be 3 or 5",
        { Concurrency: true } and ({ ChosenFaults: not null } or { Kills: not null }) =>
            "--concurrency runs without the nemesis: leave out --faults and --kills",
        { Concurrency: false, ProgramSelection: not "" } => "--rounds, --activities and --signals need --concurrency",
        { Rounds: [] } or { Activities: [] } or { Signals: [] } => "a list leaves nothing to choose from",
        _ => null,
    };
}
