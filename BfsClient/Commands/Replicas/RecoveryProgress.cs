using System.Diagnostics;
using System.Globalization;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Supervisor;
using Spectre.Console;

namespace BfsClient.Commands.Replicas;

/// <summary>Shows a recovery's phases as they begin: with a spinner at a terminal, otherwise as plain lines.</summary>
internal static class RecoveryProgress
{
    private static readonly TimeSpan PlainInterval = TimeSpan.FromSeconds(10);

    public static MonitorLine? Show(ReplicaId id, Func<Action<MonitorLine>, MonitorLine?> run)
    {
        var watch = Stopwatch.StartNew();
        if (Console.IsOutputRedirected)
        {
            return ShowPlain(watch, run);
        }
        return AnsiConsole.Status().Start($"recovering replica {id.Value} ...", context =>
        {
            string? phase = null;
            return run(line =>
            {
                if (line.Text is { } text)
                {
                    AnsiConsole.WriteLine(Line(watch, text));
                }
                if (line.Phase is { } next)
                {
                    if (phase is not null)
                    {
                        AnsiConsole.WriteLine(Line(watch, phase + ": done"));
                    }
                    phase = next;
                    context.Status($"recovering replica {id.Value}: {UserText.Markup(phase)} ...");
                }
                if (line.Progress is { } progress)
                {
                    context.Status($"recovering replica {id.Value}: {UserText.Markup($"{phase}, {progress}")} ...");
                }
            });
        });
    }

    private static MonitorLine? ShowPlain(Stopwatch watch, Func<Action<MonitorLine>, MonitorLine?> run)
    {
        TimeSpan said = default;
        return run(line =>
        {
            if (line.Progress is null || watch.Elapsed - said >= PlainInterval)
            {
                said = watch.Elapsed;
                Output.Say(Line(watch, line.Text ?? line.Phase ?? line.Progress ?? ""));
            }
        });
    }

    private static string Line(Stopwatch watch, string text) =>
        string.Create(CultureInfo.InvariantCulture, $"{watch.Elapsed.TotalSeconds,7:F2} s  {UserText.Of(text)}");
}
