using System.Diagnostics;

namespace BfsBench;

/// <summary>
/// PostMark on a drive without snapshots, and with one when the transactions begin and after each period. They are
/// requested through its mount, or from outside, so that the replicas recall its delegation as they do for a schedule.
/// </summary>
internal static class SnapshotPostMark
{
    private const string None = "none", Same = "same-mount", Outside = "outside";

    private static readonly string[] s_variants = [None, Same, Outside];

    public static int StepsOf(SnapshotSizes sizes) => 1 + (sizes.PostMarkRuns * s_variants.Length);

    public static void Run(SnapshotSizes sizes, Results results, Action<string> onDone)
    {
        var program = new PostMarkProgram(sizes.PostMark);
        if (program.WhyNot() is { } obstacle)
        {
            string note = $"PostMark was left out: {obstacle}";
            Output.Warn(note);
            results.Note(note);
            return;
        }
        using BfsMount drive = SnapshotBenchmark.NewDrive();
        string directory = Directory.CreateDirectory(Path.Combine(drive.Start(), "postmark")).FullName;
        using var outside = new DriveClient(drive.Home);
        // The warm-up has snapshots too, so that .NET has compiled their code.
        Measure(Same, sizes.PostMark.Fraction(0.3));
        onDone("warmed up");
        for (int run = 0; run < sizes.PostMarkRuns; run++)
        {
            Dictionary<string, double> rates = SnapshotBenchmark.ByTurns(run, s_variants, variant =>
            {
                double rate = Measure(variant, sizes.PostMark);
                onDone(variant);
                return rate;
            });
            Array.ForEach(s_variants, v => results.AddFigure($"postmark-{v}", "transactions/s", rates[v]));
            Array.ForEach([Same, Outside],
                v => results.AddFigure($"postmark-{v}-ratio", "times", rates[v] / rates[None]));
        }

        double Measure(string variant, PostMarkSize size)
        {
            (double seconds, string[] taken) = Time(directory, size, sizes.Period, variant switch
            {
                Same => name => drive.Bfs("snapshot", "create", name),
                Outside => outside.CreateSnapshot,
                _ => null,
            });
            if (taken.Length > 0)
            {
                drive.Bfs(["snapshot", "delete", .. taken]);
            }
            // One turn's write-back must not disturb the next.
            Posix.SyncAll();
            return size.Transactions / seconds;
        }
    }

    /// <returns>The time of the transactions, and the snapshots' names.</returns>
    private static (double Seconds, string[] Taken) Time(string directory, PostMarkSize size, TimeSpan period,
        Action<string>? take)
    {
        using var ended = new ManualResetEventSlim();
        List<string> taken = [];
        Task taking = Task.CompletedTask;
        double seconds;
        try
        {
            seconds = PostMarkProgram.Time(directory, size, onTransactions: () =>
            {
                if (take is not null)
                {
                    taking = Task.Factory.StartNew(Take, TaskCreationOptions.LongRunning);
                }
            }).Transactions;
        }
        finally
        {
            ended.Set();
            taking.GetAwaiter().GetResult();
        }
        return (seconds, [.. taken]);

        void Take()
        {
            var watch = Stopwatch.StartNew();
            do
            {
                taken.Add($"s{taken.Count}");
                take(taken[^1]);
            }
            while (!ended.Wait((int)Math.Max(0, ((period * taken.Count) - watch.Elapsed).TotalMilliseconds)));
        }
    }
}
