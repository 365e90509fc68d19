using BfsSoak.Checking;
using BfsSoak.Faults;
using BfsSoak.Machines;

namespace BfsSoak;

/// <summary>What a run prints and keeps at its end.</summary>
internal sealed class Report(Run run, Cluster cluster, Nemesis nemesis, Fault[] faults)
{
    private const int HistoryLines = 25;
    private const int LogLines = 12;
    private const int LineLength = 240;

    public void Write(int rounds)
    {
        (string Name, string Text)[] logs = [.. Logs()];
        if (run.Failure is not null && !run.IsInterrupted)
        {
            ShowEvidence(logs);
        }
        string[] summary = [.. nemesis.Coverage.Table(faults), .. Figures(rounds), .. Verdict()];
        Console.WriteLine("\n" + string.Join('\n', summary));
        if (run.Options.Report is { } file)
        {
            File.WriteAllLines(file, summary);
        }
        if (run.Options.Keep is { } directory)
        {
            Directory.CreateDirectory(directory);
            File.Copy(run.History.Path, Path.Combine(directory, "history"), overwrite: true);
            Array.ForEach(logs, log => File.WriteAllText(Path.Combine(directory, log.Name), log.Text));
            Console.WriteLine($"the history and the logs are in {directory}");
        }
    }

    private static void Show(string title, IEnumerable<string> lines, int count)
    {
        Console.WriteLine($"\n--- {title}");
        foreach (string line in lines.Where(l => l.Length > 0).TakeLast(count))
        {
            Console.WriteLine(line.Length > LineLength ? line[..LineLength] + " ..." : line);
        }
    }

    private IEnumerable<(string, string)> Logs()
    {
        foreach (Replica replica in cluster.EveryReplica)
        {
            try
            {
                replica.CollectLog();
            }
            catch (IOException)
            {
                // Its disk has no power; what was collected before remains.
            }
            yield return (NameOfLog(replica), replica.Log);
        }
        foreach (Machine machine in cluster.Machines.Where(m => m.Disk is null && Directory.Exists(m.PathOf("client"))))
        {
            yield return ($"relay-{machine.Name}.log",
                string.Concat(Directory.GetFiles(machine.PathOf("client"), "*.log").Select(File.ReadAllText)));
        }
    }

    private static string NameOfLog(Replica replica) => $"{replica.Directory}-{replica.Machine.Name}.log";

    private void ShowEvidence((string Name, string Text)[] logs)
    {
        Entry[] history = [.. File.ReadLines(run.History.Path).Select(Entry.Parse)];
        Show("the last events", history.Where(e => e.Step is Step.Note or Step.Error).Select(e => $"{e}"),
            HistoryLines);
        if (run.Observer.Violation is (_, Entry violation))
        {
            Show($"the history of {violation.Subject}", history.TakeWhile(e => e != violation).Append(violation)
                .Where(e => e.Subject == violation.Subject).Select(e => $"{e}"), HistoryLines);
        }
        string[] retired = [.. cluster.EveryReplica.Except(cluster.Replicas).Select(NameOfLog)];
        foreach ((string name, string text) in logs.Where(log => log.Text.Length > 0 && !retired.Contains(log.Name)))
        {
            Show(name, text.Split('\n'), LogLines);
        }
    }

    private IEnumerable<string> Figures(int rounds)
    {
        (double End, int Millis)[] syncs = run.Observer.Syncs;
        yield return $"{nemesis.StallsMillis.Count} primaries killed in {run.History.Seconds:F0} s; {rounds} rounds of "
            + $"work; {syncs.Length} writes synced; {run.Observer.Reads} files read";
        if (run.Observer.Errors is [_, ..] errors)
        {
            yield return $"failed calls: {string.Join(", ", errors)}";
        }
        if (nemesis.StallsMillis.Order().ToArray() is [_, ..] stalls)
        {
            yield return $"longest write after a kill, ms: minimum {stalls[0]}, median {stalls[stalls.Length / 2]}, "
                + $"maximum {stalls[^1]}";
        }
        if (syncs.Select(s => s.Millis).Order().ToArray() is [_, ..] all)
        {
            yield return $"all writes, ms: median {all[all.Length / 2]}, 99th percentile {all[all.Length * 99 / 100]}";
            yield return "longest write while all replicas were up, ms: " + syncs.Where(s => !nemesis.Episodes.Any(e =>
                s.End >= e.From && s.End - (s.Millis / 1000.0) <= e.To)).Select(s => s.Millis).DefaultIfEmpty().Max();
        }
    }

    private string[] Verdict() => run.IsInterrupted ? [$"interrupted; seed {run.Options.Seed}"]
        : run.Failure is not { } failure ? [$"passed: {nemesis.Episodes.Count} episodes, seed {run.Options.Seed}"]
        : [$"FAILED with seed {run.Options.Seed}: {failure}",
            $"to repeat its faults: {run.Options.Repeat(faults, nemesis.Episodes.Count + 1)} --keep DIR"];
}
