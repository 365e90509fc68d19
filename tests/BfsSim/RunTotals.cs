using System.Text.Json;
using Spectre.Console;

namespace BfsSim;

/// <summary>What many runs were like together. Used by several threads.</summary>
/// <param name="profileOf">Which profile a seed is run in; null for the common mix.</param>
internal sealed class RunTotals(Func<long, string?> profileOf)
{
    private static readonly JsonSerializerOptions s_indented = new() { WriteIndented = true };

    private readonly Lock _lock = new();
    private readonly Tally _times = new();
    private readonly Tally _runs = new();
    private readonly Combined.PairTable _pairs = new();
    private readonly SortedDictionary<long, string> _failures = [];
    private readonly DateTime _start = DateTime.UtcNow;
    private long _seeds;

    public long Seeds => Interlocked.Read(ref _seeds);

    /// <summary>Seeds that violated something, and what.</summary>
    public IReadOnlyDictionary<long, string> Failures => _failures;

    /// <summary>A seed failed, or enough combined seeds ran and a pair of features never occurred.</summary>
    public bool HasFailed => _failures.Count > 0 || _pairs.Fails;

    public long Operations
    {
        get
        {
            lock (_lock)
            {
                return _times[SimResult.OperationsName];
            }
        }
    }

    /// <summary>Runs a seed and adds what came of it.</summary>
    /// <returns>What it violated, or null.</returns>
    public string? Run(long seed)
    {
        (SimResult? result, string? failure) = Try(seed);
        lock (_lock)
        {
            Interlocked.Increment(ref _seeds);
            if (failure is not null)
            {
                _failures[seed] = failure;
            }
            if (result is Combined.CombinedResult { HasEveryFeature: true, Occurred: var occurred })
            {
                _pairs.Add(occurred);
            }
            if (result is not null)
            {
                _times.Add(result.Tally);
                foreach (string name in result.Tally.Counts.Keys)
                {
                    _runs.Add(name);
                }
            }
        }
        return failure;
    }

    /// <summary>The command that repeats a seed.</summary>
    public static string CommandFor(long seed, string? profile) =>
        $"dotnet run --project tests/BfsSim -c Release -- seed "
            + $"{seed}{(profile is null ? "" : $" --profile {profile}")}";

    public void WriteTable(TextWriter output)
    {
        lock (_lock)
        {
            var table = new Table().Border(TableBorder.Rounded).AddColumn("what");
            table.AddColumn(new TableColumn("in runs").RightAligned())
                .AddColumn(new TableColumn("times").RightAligned());
            foreach ((string name, long times) in _times.Counts)
            {
                table.AddRow(Markup.Escape(name), $"{_runs[name]:N0}", $"{times:N0}");
            }
            IAnsiConsole console = AnsiConsole.Create(new AnsiConsoleSettings { Out = new AnsiConsoleOutput(output) });
            console.Write(table);
            if (_pairs.Runs > 0)
            {
                _pairs.Write(output);
                output.WriteLine($"{_runs[Combined.Operator.NeededName]:N0} seeds needed an operator");
            }
            output.WriteLine($"{_seeds:N0} seeds in {(DateTime.UtcNow - _start).TotalSeconds:N0} s, "
                + $"{_times[SimResult.OperationsName]:N0} operations, {_failures.Count} failed");
            foreach ((long seed, string failure) in _failures)
            {
                output.WriteLine($"  {CommandFor(seed, profileOf(seed))}    {failure}");
            }
        }
    }

    /// <summary>
    /// The same as JSON: seeds, operations, failures, and of everything that happened in how many runs and how often.
    /// </summary>
    public void WriteJson(string path)
    {
        lock (_lock)
        {
            File.WriteAllText(path, JsonSerializer.Serialize(new
            {
                seeds = _seeds,
                operations = _times[SimResult.OperationsName],
                seconds = (long)(DateTime.UtcNow - _start).TotalSeconds,
                failures = _failures.ToDictionary(f => CommandFor(f.Key, profileOf(f.Key)), f => f.Value),
                counts = _times.Counts.ToDictionary(c => c.Key, c => new { runs = _runs[c.Key], times = c.Value }),
            }, s_indented));
        }
    }

    /// <summary>Runs a seed, and returns its result or its violation.</summary>
    private (SimResult? Result, string? Failure) Try(long seed)
    {
        try
        {
            string? profile = profileOf(seed);
            using ISimulation simulation = SimProfiles.Create(seed, profile);
            return (simulation.Run(), null);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return (null, e is SimulationException ? e.Message : $"{e.GetType().Name}: {e.Message}");
        }
    }
}
