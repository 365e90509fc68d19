using System.Diagnostics;
using System.Text.RegularExpressions;
using BfsSoak.Machines;

namespace BfsSoak.Faults;

/// <summary>
/// The checks of a run whose only fault is <see cref="Fault.Watchdog"/>: every recovery succeeds, and no status raises
/// an alarm, with a replica's monitor or without.
/// </summary>
internal sealed partial class UndisturbedRecoveries(Run run, Cluster cluster) : IDisposable
{
    private const int RecoveriesOfEach = 2;

    private readonly Process[] _watchers = [.. cluster.Replicas.Select(r => r.Machine).Append(cluster.Admin).Select(
        machine => Command.Start(machine.CommandLine("status", "--watch", "--json"), line =>
        {
            if (Alarm().Match(line) is { Success: true } alarm)
            {
                run.Fail($"a false alarm on machine {machine.Name}: {alarm.Value}");
            }
        }))];

    /// <summary>Waits until each replica has recovered on schedule, and then recovers one on command.</summary>
    public void Finish()
    {
        foreach (Replica replica in cluster.Replicas)
        {
            // A whole window may be longer than the run's timeout for one event.
            for (int i = 0; i <= RecoveriesOfEach && Recoveries(replica) < RecoveriesOfEach; i++)
            {
                run.Sleep(run.Options.WindowSeconds * 1000);
            }
        }
        cluster.Replicas[1].Machine.Insist("recover", "1");
        int[] counts = [.. cluster.Replicas.Select(Recoveries)];
        run.Say($"scheduled recoveries of each replica: {string.Join(", ", counts)}");
        if (counts.Min() < RecoveriesOfEach)
        {
            throw new SoakFailure($"a replica has recovered fewer than {RecoveriesOfEach} times on schedule");
        }
    }

    public void Dispose()
    {
        Array.ForEach(_watchers, watcher => watcher.Kill());
        Array.ForEach(_watchers, watcher => watcher.Dispose());
    }

    /// <summary>Counts a replica's scheduled recoveries, none of which may have failed.</summary>
    private static int Recoveries(Replica replica)
    {
        string[] records = [.. replica.Machine.Insist("recoveries", $"{replica.Id}", "--json").Split('\n')
            .Where(record => record.Contains("\"cause\":\"watchdog\""))];
        return records.FirstOrDefault(record => !record.Contains("\"outcome\":\"recovered\"")) is { } failed
            ? throw new SoakFailure($"a recovery of replica {replica.Id} has failed: {failed}") : records.Length;
    }

    [GeneratedRegex("\"level\":\"(warning|critical)\",\"cause\":\"[^\"]*\"")]
    private static partial Regex Alarm();
}
