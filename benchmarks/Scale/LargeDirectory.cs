using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// What a name costs in one directory of empty files. Each step has a new mount, so its caches are empty, and first
/// runs on a small directory, so that no compilation is timed.
/// </summary>
/// <param name="firstLookups">So many calls of stat are also timed by themselves.</param>
internal sealed class LargeDirectory(ScaleDrive drive, int firstLookups, ScaleColumn column)
{
    public const string Prefix = "names-";

    private const int MaxWarmUpNames = 2000;

    private readonly ProcessWatch _mount = new();
    private readonly string _name = Path.GetRandomFileName();
    private int[] _mountProcesses = [];
    private long _done;
    private double _firstLookupsSeconds;

    public void Run(int names)
    {
        Measure("create", names, Create);
        Measure("ls", names, List);
        Measure("stat", names, Stat);
        column.Add($"{Prefix}stat-first", "us", 1e6 * _firstLookupsSeconds / firstLookups);
        Measure("rm", names, Remove);
        column.Add($"{Prefix}mount-memory", "MB", _mount.PeakMegabytes);
    }

    /// <param name="step">Works on a directory with so many names, and returns the seconds for each.</param>
    private void Measure(string what, int names, Func<string, int, double> step)
    {
        drive.Unmount();
        string directory = Path.Combine(drive.Mount(), _name);
        _mountProcesses = [.. drive.Processes.Where(ProcessMeter.IsMount)];
        step(directory + "-warm-up", Math.Min(firstLookups, MaxWarmUpNames));
        column.Add(Prefix + what, "us", 1e6 * step(directory, names));
    }

    private double Create(string directory, int names) => Run("names created", () =>
    {
        DriveData.CreateFiles(directory, names, () => _done++);
        DriveData.Sync(directory);
    }) / names;

    private double List(string directory, int names)
    {
        // Sorting by bytes keeps the share of ls itself small. It prints nothing until it has all names.
        var start = new ProcessStartInfo("ls", ["-l", directory]) { Environment = { ["LC_ALL"] = "C" } };
        using var ls = new BackgroundProgram(start);
        var work = new ProcessWatch();
        double seconds = ls.Wait("ls, CPU milliseconds", () =>
        {
            work.Sample(ls.Id);
            return SampleMount(work.ProcessorMicros / 1000);
        });
        // The first line is the total.
        return ls.Lines == names + 1 ? seconds / names
            : throw new BenchException($"ls listed {ls.Lines - 1} of {names} names");
    }

    private double Stat(string directory, int names)
    {
        int[] order = [.. Enumerable.Range(0, names)];
        new Random(1).Shuffle(order);
        int first = Math.Min(names, firstLookups);
        _firstLookupsSeconds = StatEach(directory, order[..first]);
        return (_firstLookupsSeconds + StatEach(directory, order[first..])) / names;
    }

    private double StatEach(string directory, int[] numbers) => numbers.Length == 0 ? 0 : Run("names looked up", () =>
    {
        for (; _done < numbers.Length; _done++)
        {
            Posix.Stat(Path.Combine(directory, FileTree.NameOf(numbers[_done])));
        }
    });

    private double Remove(string directory, int names)
    {
        using var rm = new BackgroundProgram(new ProcessStartInfo("rm", ["-rv", directory]));
        double seconds = rm.Wait("names removed", () => SampleMount(rm.Lines));
        return (seconds + Run("the last removals", () => DriveData.Sync(Path.GetDirectoryName(directory)!))) / names;
    }

    private double Run(string what, Action work)
    {
        _done = 0;
        return Watchdog.Run(what, work, () => SampleMount(Volatile.Read(ref _done)));
    }

    private long SampleMount(long progress)
    {
        _mount.Sample(_mountProcesses);
        return progress;
    }
}
