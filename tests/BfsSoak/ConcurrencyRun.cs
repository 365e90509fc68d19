using BfsSoak.Machines;
using BfsSoak.Programs;
using BfsSoak.Workload;

namespace BfsSoak;

/// <summary>
/// A run of the random programs alone. Nothing else uses the drive, so leases end and mounts get the delegation.
/// </summary>
internal static class ConcurrencyRun
{
    /// <returns>The exit code.</returns>
    public static int Execute(SoakOptions options)
    {
        using IDisposable signals = Sandbox.OnInterrupt(options.Scratch!);
        using var run = new Run(options);
        run.Say($"seed {options.Seed}; starting {options.Shape}, and 3 mounts with "
            + $"{RoundPlan.ProgramsPerMount} programs each");
        using var cluster = new Cluster(run, equipment: default);
        List<RoundKind> played = [];
        run.Guard(() =>
        {
            cluster.Start(scheduledRecoveries: false);
            var clients = new Clients(run, cluster);
            Mount[] mounts = clients.MountFounders("a", "b", "c");
            Array.ForEach(mounts, m => m.StartPrograms());
            RoundPlan plan = options.PlanRounds();
            var conductor = new Conductor(run, cluster);
            double end = run.History.Seconds + (options.Minutes * 60.0);
            while (options.Episodes is { } episodes ? played.Count < episodes : run.History.Seconds < end)
            {
                Round round = plan.Next();
                run.Say($"round {played.Count + 1}: {round}");
                conductor.Play(round, mounts);
                if (Array.FindIndex(mounts, m => m.IsDoomed) is >= 0 and var killed)
                {
                    (mounts[killed] = clients.MountAgain(mounts[killed])).StartPrograms();
                }
                cluster.Inspect();
                run.ThrowIfOver();
                played.Add(round.Kind);
            }
            Run.InParallel(mounts, m => m.Unmount());
            if (run.Holders.Problem is { } problem)
            {
                run.Fail(problem);
            }
        });
        string rounds = string.Join(", ", options.Rounds.Select(kind =>
            $"{played.Count(k => k == kind)} {kind.ToString().ToLowerInvariant()}"));
        return new Report(run, cluster).Write([$"rounds in {run.History.Seconds:F0} s: {rounds}"], [], played.Count);
    }
}
