namespace BfsBench;

/// <summary>
/// Writes one large file, reads it, also from cold servers, and overwrites it. The <see cref="WriteFloor"/> precedes
/// each of BFS's turns, over the same links. Processor time, written bytes and disk space are per byte of the file.
/// </summary>
/// <param name="name">Also the first word of its figures.</param>
/// <param name="once">Run once, and only on the main systems.</param>
internal sealed class SequentialFiles(string name, int megabytes, bool once) : IFileWorkload
{
    /// <summary>Also in quick runs: NO-REP would save most of a smaller file after the measurement.</summary>
    public const int UsualMegabytes = 1024;

    /// <summary>The fraction of the size that the warm-up writes and reads.</summary>
    private const int WarmUpPart = 4;

    /// <summary>What 1 Gbit/s carries over TCP with an MTU of 1500, in MB/s.</summary>
    private const double GigabitGoodput = 117.7;

    /// <summary>The backup that lies, and then stops.</summary>
    private const string Faulty = "3";

    public string Name => name;

    public string Description => $"{name}: one file of {megabytes} MiB, in calls of 1 "
        + $"MiB{(once ? $", once on {string.Join(", ", SystemNames.Compared)}" : "")}.";

    public string? WhyNot() => null;

    public int Rounds => 3;

    /// <summary>Leaves out the sealed floor and the overwrite.</summary>
    public bool IsBrief { get; init; }

    private double Bytes => (double)megabytes * (1 << 20);

    public bool TakesPart(string system, int run) => !once || (run == 0 && SystemNames.Compared.Contains(system));

    /// <summary>
    /// MB/s if the mount and each replica had a machine of their own, used one core of it, and had fast disks.
    /// </summary>
    /// <param name="busiestNanos">The most processor time that any of them takes for a byte.</param>
    /// <param name="copies">How often the mount sends each byte.</param>
    public static double Calculate(double gigabits, double busiestNanos, int copies) =>
        Math.Min(gigabits * GigabitGoodput / copies, 1000 / busiestNanos);

    /// <summary>The run warms up itself, and keeps that file: freed space would hide the space taken.</summary>
    public void WarmUp(string directory)
    {
    }

    public void Run(Place place, Results results) => Run([place], rounds: 1, results);

    public void Run(IReadOnlyList<Place> places, int rounds, Results results)
    {
        foreach (Place place in places)
        {
            var file = new LargeFile(Path.Combine(place.Directory, "before"), megabytes / WarmUpPart);
            file.Write();
            file.Read();
        }
        IFileWorkload.ByTurns(places, rounds, (place, round) => Turn(place, round == 0, round == rounds - 1, results));
    }

    private void Turn(Place place, bool isFirst, bool isLast, Results results)
    {
        if (place.System == SystemNames.Bfs)
        {
            MeasureFloors(place, results);
        }
        string path = Path.Combine(place.Directory, "file");
        var file = new LargeFile(path, megabytes);
        long? disk = isFirst ? place.Owner?.DiskBytes : null;
        Write("write", file, place, results);
        if (disk is { } before)
        {
            results.Add($"{name}-disk", place.System, "x", (place.Owner!.DiskBytes!.Value - before) / Bytes);
        }
        Read("read", file, place, results);
        if (!IsBrief)
        {
            Write("overwrite", file, place, results);
        }
        // Restarts and faults would disturb later rounds.
        if (place.Owner?.DropServerCaches is { } drop && (isLast || place.System != SystemNames.BfsPages))
        {
            drop();
            Read("cold-read", file, place, results);
        }
        if (isLast && place.Owner is BfsMount { HasChunks: true } drive)
        {
            ReadWithFaults(drive, file, place, results);
        }
        File.Delete(path);
    }

    private void MeasureFloors(Place place, Results results)
    {
        foreach (bool isSealed in IsBrief ? [false] : (bool[])[false, true])
        {
            (double seconds, IReadOnlyDictionary<string, Usage> usage) =
                WriteFloor.Run(megabytes, isSealed, place.Owner?.Network);
            Add("write", isSealed ? SystemNames.SealedFloor : SystemNames.Floor, seconds, usage, results);
            // The disk discards the freed blocks.
            Posix.SyncAll();
        }
    }

    /// <summary>Each rate includes the time that the mount takes to notice the fault.</summary>
    private void ReadWithFaults(BfsMount drive, LargeFile file, Place place, Results results)
    {
        drive.Bfs("fault", "lie", Faulty, "fragments");
        drive.DropServerCaches!();
        Read("cold-read-one-lying", file, place, results);
        drive.Bfs("fault", "heal", Faulty);
        // A new mount trusts that replica again. Its first read warms it up.
        drive.Remount();
        file.Read();
        drive.Bfs("replica", "stop", Faulty, "--force");
        drive.DropServerCaches!();
        Read("cold-read-one-down", file, place, results);
        drive.Bfs("replica", "start", Faulty);
    }

    private void Read(string what, LargeFile file, Place place, Results results) =>
        results.Add($"{name}-{what}", place.System, "MB/s", Bytes / 1e6 / file.Read());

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
            results.Add($"{figure}-written-all", system, "x", replicas.Sum(role => role.Value.WrittenBytes) / Bytes);
        }
        foreach ((string role, Usage used) in replicas)
        {
            results.Add($"{figure}-written-{role}", system, "x", used.WrittenBytes / Bytes);
        }
        bool isCalculated = what == "write" && SystemCatalog.Layouts.Any(layout => layout.Name == system);
        foreach (int gigabits in isCalculated ? [1, 10] : (int[])[])
        {
            results.Add($"{figure}-calculated-{gigabits}gbit", system, "MB/s", Calculate(gigabits,
                usage.Values.Max(u => u.ProcessorNanos) / Bytes, copies: system == SystemNames.BfsPages ? 4 : 1));
        }
    }
}
