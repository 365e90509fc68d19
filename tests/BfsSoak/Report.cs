using BfsSoak.Checking;
using BfsSoak.Faults;
using BfsSoak.Machines;

namespace BfsSoak;

/// <summary>What a run prints and keeps at its end.</summary>
internal sealed class Report(Run run, Cluster cluster)
{
    private const int HistoryLines = 25;
    private const int LogLines = 12;
    private const int LineLength = 240;

    /// <param name="faults">Those that were possible.</param>
    /// <param name="episodes">How many were completed.</param>
    /// <returns>The exit code.</returns>
    public int Write(string[] figures, Fault[] faults, int episodes)
    {
        (string Name, string Text)[] logs = [.. Logs()];
        if (run.Failure is not null && !run.IsInterrupted)
        {
            ShowEvidence(logs);
        }
        string[] summary = [.. figures, .. Calls(), .. Verdict(faults, episodes)];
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
        return run switch { { IsInterrupted: true } => 130, { Failure: null } => 0, _ => 1 };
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
        foreach (Machine machine in cluster.Machines.Where(m => m.RelayLog.Length > 0))
        {
            yield return ($"relay-{machine.Name}.log", machine.RelayLog);
        }
    }

    private static string NameOfLog(Replica replica) => $"{replica.Directory}-{replica.Machine.Name}.log";

    private void ShowEvidence((string Name, string Text)[] logs)
    {
        IEnumerable<Entry> history = File.ReadLines(run.History.Path).Select(Entry.Parse);
        Show("the last events", history.Where(e => e.Step is Step.Note or Step.Error or Step.Failed)
            .Select(e => $"{e}"), HistoryLines);
        string[] retired = [.. cluster.EveryReplica.Except(cluster.Replicas).Select(NameOfLog)];
        foreach ((string name, string text) in logs.Where(log => log.Text.Length > 0 && !retired.Contains(log.Name)))
        {
            Show(name, text.Split('\n'), LogLines);
        }
        if (run.Observer.Violation is { Evidence: [.., Entry last] evidence })
        {
            Show($"the history of {last.Subject}", history.TakeWhile(e => e != last).Append(last)
                .Where(e => e.Subject == last.Subject).Select(e => $"{e}"), HistoryLines);
            Show("the offending operations", evidence.Select(e => $"{e}"), HistoryLines);
        }
    }

    private IEnumerable<string> Calls()
    {
        yield return $"random programs: {run.Observer.Tally}";
        yield return $"{run.Holders}";
        if (run.Observer.Errors is [_, ..] errors)
        {
            yield return $"failed calls: {string.Join(", ", errors)}";
        }
    }

    private string[] Verdict(Fault[] faults, int episodes) => run switch
    {
        { IsInterrupted: true } => [$"interrupted; seed {run.Options.Seed}"],
        { Failure: { } failure } => [$"FAILED with seed {run.Options.Seed}: {failure}",
            $"to repeat its episodes: {run.Options.Repeat(faults, episodes + 1)} --keep DIR"],
        _ => [$"passed: {episodes} episodes, seed {run.Options.Seed}"],
    };
}
