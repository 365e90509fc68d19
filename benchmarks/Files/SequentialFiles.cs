namespace BfsBench;

/// <summary>
/// Writes one large file, overwrites it and reads it. The <see cref="WriteFloor"/> precedes each of BFS's turns, over
/// the same links. Processor time and written bytes are per byte of the file.
/// </summary>
/// <param name="name">Also the first word of its figures.</param>
/// <param name="once">Run once, and only on the main systems.</param>
internal sealed class SequentialFiles(string name, int megabytes, bool once) : IFileWorkload
{
    /// <summary>Also in quick runs: NO-REP would save most of a smaller file after the measurement.</summary>
    public const int UsualMegabytes = 1024;

    /// <summary>
    /// The fraction of the size that the warm-up writes and reads, so that the servers' files are already allocated.
    /// </summary>
    private const int WarmUpPart = 4;

    /// <summary>What 1 Gbit/s carries over TCP with an MTU of 1500, in MB/s. The mount sends four copies.</summary>
    private const double GigabitGoodput = 117.7, Copies = 4;

    public string Name => name;

    public string Description => $"{name}: one file of {megabytes} MiB, in calls of 1 "
        + $"MiB{(once ? $", once on {string.Join(", ", SystemNames.Compared)}" : "")}.";

    public string? WhyNot() => null;

    public int Rounds => 3;

    private double Bytes => (double)megabytes * (1 << 20);

    public bool TakesPart(string system, int run) => !once || (run == 0 && SystemNames.Compared.Contains(system));

    /// <summary>
    /// MB/s if the mount and each replica had a machine of their own, used one core of it, and had fast disks.
    /// </summary>
    /// <param name="busiestNanos">The most processor time that any of them takes for a byte.</param>
    public static double Calculate(double gigabits, double busiestNanos) =>
        Math.Min(gigabits * GigabitGoodput / Copies, 1000 / busiestNanos);

    public void WarmUp(string directory)
    {
        var file = new LargeFile(Path.Combine(directory, "before"), megabytes / WarmUpPart);
        file.Write();
        file.Read();
    }

    public void Run(Place place, Results results)
    {
        foreach (bool isSealed in place.System == SystemNames.Bfs ? [false, true] : (bool[])[])
        {
            (double seconds, IReadOnlyDictionary<string, Usage> usage) =
                WriteFloor.Run(megabytes, isSealed, place.Owner?.Network);
            Add("write", isSealed ? SystemNames.SealedFloor : SystemNames.Floor, seconds, usage, results);
            // The disk discards the freed blocks.
            Posix.SyncAll();
        }
        string path = Path.Combine(place.Directory, "file");
        var file = new LargeFile(path, megabytes);
        Write("write", file, place, results);
        results.Add($"{name}-read", place.System, "MB/s", Bytes / 1e6 / file.Read());
        Write("overwrite", file, place, results);
        File.Delete(path);
    }

    private void Write(string what, LargeFile file, Place place, Results results)
    {
        int[] processes = [.. place.Owner?.Processes ?? []];
        // What is left of earlier work does not count.
        new ProcessMeter(processes).ReadWhenSettled();
        var meter = new ProcessMeter(processes);
        double before = Posix.ThreadProcessorNanos();
        double seconds = file.Write();
        Usage program = new(Posix.ThreadProcessorNanos() - before, 0);
        Add(what, place.System, seconds, new Dictionary<string, Usage>(meter.ReadWhenSettled())
        {
            ["program"] = program,
        }, results);
    }

    private void Add(string what, string system, double seconds, IReadOnlyDictionary<string, Usage> usage,
        Results results)
    {
        string figure = $"{name}-{what}";
        results.Add(figure, system, "MB/s", Bytes / 1e6 / seconds);
        results.Add($"{figure}-cpu", system, "ns/B", usage.Values.Sum(u => u.ProcessorNanos) / Bytes);
        foreach ((string role, Usage used) in usage)
        {
            results.Add($"{figure}-cpu-{role}", system, "ns/B", used.ProcessorNanos / Bytes);
        }
        KeyValuePair<string, Usage>[] replicas = [.. usage.Where(role => ProcessMeter.IsReplica(role.Key))];
        if (replicas.Length > 0)
        {
            results.Add($"{figure}-written", system, "x", replicas.Max(role => role.Value.WrittenBytes) / Bytes);
        }
        foreach ((string role, Usage used) in replicas)
        {
            results.Add($"{figure}-written-{role}", system, "x", used.WrittenBytes / Bytes);
        }
        foreach (int gigabits in (system, what) is (SystemNames.Bfs, "write") ? [1, 10] : (int[])[])
        {
            results.Add($"{figure}-calculated-{gigabits}gbit", system, "MB/s",
                Calculate(gigabits, usage.Values.Max(u => u.ProcessorNanos) / Bytes));
        }
    }
}
