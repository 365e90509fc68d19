namespace BfsBench;

/// <summary>
/// How long "bfs snapshot create" holds up a writer, on a drive with few files and on one with many. The command also
/// competes with the writer for processors; "bfs snapshot list" shows how much.
/// </summary>
internal static class SnapshotTaking
{
    /// <summary>The longest wait varies more than the other figures.</summary>
    private const int SamplesPerRun = 2;

    public static int StepsOf(SnapshotSizes sizes) => 2 + (SamplesPerRun * sizes.Runs);

    public static void Run(SnapshotSizes sizes, Results results, Action<string> onDone)
    {
        long bytes = FileTree.DriveBytes(sizes.ManyFiles);
        using BfsMount fewer = SnapshotBenchmark.NewDrive(new Growth(SnapshotSizes.FewFiles), bytes);
        using BfsMount more = SnapshotBenchmark.NewDrive(new Growth(sizes.ManyFiles), bytes);
        var few = new Subject("few", fewer);
        onDone("a drive with few files");
        var many = new Subject("many", more);
        onDone("a drive with many files");
        // The first snapshot also reserves space, and has .NET compile code.
        foreach (Subject subject in (Subject[])[few, many])
        {
            results.AddFigure($"hold-first-{subject.Name}", "ms", subject.Create(subject.Own));
        }
        for (int run = 0; run < SamplesPerRun * sizes.Runs; run++)
        {
            Compare("none", subject => subject.List());
            Compare("same-mount", subject => subject.Create(subject.Own));
            Compare("other-mount", subject => subject.Create(subject.Other));
            onDone("");

            void Compare(string how, Func<Subject, double> measure)
            {
                Dictionary<Subject, double> millis = SnapshotBenchmark.ByTurns(run, [few, many], measure);
                results.AddFigure($"hold-{how}-few", "ms", millis[few]);
                results.AddFigure($"hold-{how}-many", "ms", millis[many]);
                results.AddFigure($"hold-{how}-ratio", "times", millis[many] / millis[few]);
            }
        }
    }

    /// <summary>A drive with a writer on one of its two mounts.</summary>
    private sealed class Subject
    {
        private readonly BfsMount _drive;
        private readonly SteadyWriter _writer;
        private int _taken;

        public Subject(string name, BfsMount drive)
        {
            (Name, _drive, Own) = (name, drive, drive.Start());
            Other = drive.AddMount(1);
            _writer = new SteadyWriter(Own);
            List();
        }

        public string Name { get; }

        public string Own { get; }

        public string Other { get; }

        public double List() => _writer.LongestMillis(() => _drive.Bfs("snapshot", "list", "--mount", Other));

        public double Create(string through) =>
            _writer.LongestMillis(() => _drive.Bfs("snapshot", "create", $"s{++_taken}", "--mount", through));
    }
}
