namespace BfsBench;

/// <summary>
/// The performance targets, in the order of the thesis's chapter 8. See docs/reference/performance.md, "Bottlenecks",
/// for what limits them.
/// </summary>
internal static class GoalCatalog
{
    /// <summary>The factor by which an operation may slow down as the state or the load grows.</summary>
    public const double MaxGrowth = 1.2;

    /// <summary>What a modified page may cost in a checkpoint, and what it cost in the thesis (§8.4.1).</summary>
    public const double MaxPageMicros = 8;
    public const double ThesisPageMicros = 101;

    // BFT-SMaRt 1.2 with MACs and four replicas, measured once on a machine like those that the goals are for.
    private const double SmartLatencyMicros = 1_240;
    private const double SmartThroughput20 = 2_421;
    private const double SmartThroughput50 = 2_674;
    private const double SmartThroughputArgument = 1_321;
    private const double SmartThroughputResult = 2_299;

    private const string Ordered = "model-echo-ordered";

    /// <summary>
    /// Sequential digests: of an 8 KB argument at the client, the primary and a backup; of an 8 KB result at a replica
    /// and the client.
    /// </summary>
    private const int ArgumentDigests = 3;
    private const int ResultDigests = 2;
    private const double LargeKilobytes = 8;

    public static IReadOnlyList<Goal> All { get; } =
    [
        AtMost("latency 0/0 read-write over NO-REP", "4.07", 3.0, r => r.OverNoRep("latency-0/0-rw"), r =>
            Latency(r, "latency-0/0-rw", Ordered, 0)),
        AtMost("latency 0/0 read-only over NO-REP", "1.93", 1.6, r => r.OverNoRep("latency-0/0-ro"), r =>
            Latency(r, "latency-0/0-ro", "model-echo", 0)),
        AtMost("latency 0/8 read-write over NO-REP", "1.47", 1.5, r => r.OverNoRep("latency-result-8192-rw"),
            r => Latency(r, "latency-result-8192-rw", Ordered, ResultDigests)),
        AtMost("latency 8/0 read-write over NO-REP", "1.52", 1.5, r => r.OverNoRep("latency-argument-8192-rw"),
            r => Latency(r, "latency-argument-8192-rw", Ordered, ArgumentDigests)),
        AtMost("CPU per operation 0/0, busiest replica over NO-REP, 50 clients", "2.1", 1.7, r =>
            r.OverNoRep("cpu-busiest-server-0/0-rw-50")),
        AtMost("CPU per operation 0/4, busiest replica over NO-REP, 50 clients", "0.45", 0.6, r =>
            r.OverNoRep("cpu-busiest-server-0/4-rw-50")),
        AtMost("latency 0/0 read-write, us (a tenth of BFT-SMaRt's)", "", SmartLatencyMicros / 10, r =>
            r.Value("latency-0/0-rw")),
        AtLeast("throughput 0/0, 20 clients, /s (5 times BFT-SMaRt's)", "", 5 * SmartThroughput20, r =>
            r.Value("throughput-0/0-rw-20")),
        AtLeast("throughput 0/0, 50 clients, /s (5 times BFT-SMaRt's)", "", 5 * SmartThroughput50, r =>
            r.Value("throughput-0/0-rw-50")),
        AtLeast("throughput 4/0, 20 clients, /s (5 times BFT-SMaRt's)", "", 5 * SmartThroughputArgument, r =>
            r.Value("throughput-4/0-rw-20")),
        AtLeast("throughput 0/4, 20 clients, /s (5 times BFT-SMaRt's)", "", 5 * SmartThroughputResult, r =>
            r.Value("throughput-0/4-rw-20")),
        AtMost("a modified page in a checkpoint, neighbours, us", $"{ThesisPageMicros}", MaxPageMicros, r =>
            r.Value("checkpoint-page-consecutive")),
        AtMost("a modified page in a checkpoint, at random, us", $"{ThesisPageMicros}", MaxPageMicros, r =>
            r.Value("checkpoint-page-random")),
        AtMost("growth of an operation by state", "", MaxGrowth, r => r.Value("growth-ratio-operation-state")),
        AtMost("growth of an operation by files", "", MaxGrowth, r => r.Value("growth-ratio-operation-files")),
        AtMost("growth at snfsd alone, by state", "", MaxGrowth, r => r.Value("growth-ratio-state")),
        AtMost("growth at snfsd alone, by names in a directory", "", MaxGrowth, r =>
            r.Value("growth-ratio-directory")),
        AtMost("growth at snfsd alone, by files", "", MaxGrowth, r => r.Value("growth-ratio-files")),
        .. Attack.All.Select(attack => AtLeast($"throughput beside {attack.What}, over that without", attack.Known,
            attack.Asked, r => r.Value(attack.Figure))),
        AtLeast($"throughput, {LibraryBenchmark.Callers} callers of InvokeAsync over as many clients", "", 0.8, r =>
            r.Value(LibraryBenchmark.OverClients)),
        AtLeast($"throughput, {LibraryBenchmark.Callers} callers of InvokeAsync over one client of the engine", "", 0.8,
            r => r.Value(LibraryBenchmark.OverOneClient)),
        AtMost("Andrew, total over NO-REP", "1.14-1.22", 1.05, r => r.OverNoRep("andrew-total")),
        AtMost("Andrew with 500 copies, total over NO-REP", "1.14-1.22", 1.05, r => r.OverNoRep("andrew500-total")),
        AtMost("Andrew, total over a pass-through", "", 1.5, r => r.Over(SystemNames.PassThrough, "andrew-total")),
        .. AndrewBenchmark.Phases.Select(phase =>
            AtLeast($"Andrew {phase}, times faster than GlusterFS", "", phase == "2-copy" ? 5 : 1,
            r => r.TimesFasterThan(SystemNames.GlusterFs, $"andrew-{phase}"))),
        AtLeast("PostMark, transactions over NO-REP", "0.53", 0.75, r => r.OverNoRep("postmark-transactions")),
        AtLeast("PostMark, transactions over GlusterFS", "", 5, r =>
            r.Over(SystemNames.GlusterFs, "postmark-transactions")),
        AtLeast("dbench, MB/s over GlusterFS", "", 5, r => r.Over(SystemNames.GlusterFs, "dbench")),
        .. TreeOfFiles.Work.Select(work => AtMost($"many small files, {work.Name}, over a pass-through", "", 1.3,
            r => r.Over(SystemNames.PassThrough, $"tree-{work.Name}"))),
        .. TreeOfFiles.Work.Select(work => AtMost(
            $"many small files, {work.Name} right after mounting, over a pass-through", "", 1.6,
            r => r.Over(SystemNames.PassThrough, $"tree-{work.Name}{TreeOfFiles.Cold}"))),
        AtLeast("many small files, copy, times faster than GlusterFS", "", 20, r =>
            r.TimesFasterThan(SystemNames.GlusterFs, "tree-copy")),
        AtLeast("many small files, copy, times faster than MooseFS", "", 10, r =>
            r.TimesFasterThan(SystemNames.MooseFs, "tree-copy")),
        AtMost("a new file of 4 KB with fsync, over the local disk", "", 3, r =>
            r.Over(SystemNames.Local, "synced-file")),
        AtMost("a new file of 4 KB with fsync, over NO-REP", "", 1.5, r => r.OverNoRep("synced-file")),
        AtLeast("such files by 20 programs at once, over one program", "", 8, r =>
            r.Value("synced-files-20") / r.Value("synced-files-1")),
        AtLeast("reading a large file over NO-REP", "", 0.6, r => r.OverNoRep("sequential-read")),
        AtLeast("writing a large file over NO-REP", "", 0.4, r => r.OverNoRep("sequential-write")),
        AtMost("written by a replica, over a new file's size", "", 1.15, r => r.Value("sequential-write-written")),
        AtMost("the same for an overwrite", "", 1.15, r => r.Value("sequential-overwrite-written")),
        AtLeast("writing a large file over the floor", "", 0.8, r => r.Over(SystemNames.Floor, "sequential-write")),
        AtMost("its CPU time over the floor's", "", 2.5, r => r.Over(SystemNames.Floor, "sequential-write-cpu")),
        AtLeast("writing between hosts over the sealed floor", "", 0.7, r =>
            r.Over(SystemNames.SealedFloor, "hosts-write")),
        AtMost("its CPU time over the sealed floor's", "", 3, r => r.Over(SystemNames.SealedFloor, "hosts-write-cpu")),
        AtLeast("reading between hosts over loopback", "", 0.5, r => r.Over(SystemNames.BfsLoopback, "hosts-read")),
        .. new[] { "write", "read", "copy" }.Select(what => AtLeast(
            $"1 % loss and 20 ms, {what}, times faster than the earlier build", "", 1,
            r => r.TimesFasterThan(SystemNames.BfsEarlier, $"lossy-{what}"))),
        AtLeast("random 4 KB writes with fdatasync over GlusterFS", "", 1, r =>
            r.Over(SystemNames.GlusterFs, "fio-random-synced")),
        AtMost("copying /usr/include over a pass-through", "", 1.3, r =>
            r.Over(SystemNames.PassThrough, "include-copy")),
        AtMost("longest small synced write beside a sustained one, ms", "", 500, r =>
            r.Value("sustained-longest-small-write")),
        AtMost("a snapshot holds up a writer on the same mount, many files, ms", "", 50, r =>
            r.Value("snapshots-hold-same-mount-many")),
        AtMost("a snapshot holds up a writer on another mount, many files, ms", "", 50, r =>
            r.Value("snapshots-hold-other-mount-many")),
        AtLeast("PostMark with snapshots through its mount, over without", "", 0.8, r =>
            r.Value("snapshots-postmark-same-mount-ratio")),
        AtLeast("PostMark with snapshots from outside, over without", "", 0.8, r =>
            r.Value("snapshots-postmark-outside-ratio")),
        AtMost("time to read small files, oldest snapshot over the live drive", "", 2, r =>
            r.Value("snapshots-read-small-oldest-ratio")),
        AtMost("time to read a large file, oldest snapshot over the live drive", "", 2, r =>
            r.Value("snapshots-read-large-oldest-ratio")),
        AtMost("longest wait of a writer while snapshots are deleted, ms", "", 100, r =>
            r.Value("snapshots-delete-wait")),
    ];

    private static Goal AtMost(string what, string thesis, double asked, Func<RunFigures, double?> measure,
        Func<RunFigures, double?>? datagramsAlone = null) =>
        new(what, thesis, asked, AtLeast: false, measure) { DatagramsAlone = datagramsAlone ?? (_ => null) };

    private static Goal AtLeast(string what, string thesis, double asked, Func<RunFigures, double?> measure) =>
        new(what, thesis, asked, AtLeast: true, measure);

    /// <summary>The latency relative to NO-REP if datagrams and digests were the only overhead.</summary>
    private static double? Latency(RunFigures run, string latency, string echo, int digests)
    {
        double? more = run.MoreDatagramsMicros(echo) + (digests == 0 ? 0 : digests * run.DigestMicros(LargeKilobytes));
        return 1 + (more / run.Value(latency, SystemNames.NoRep));
    }
}
