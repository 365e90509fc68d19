using System.CommandLine;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;
using BfsClient.Commands.Options;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Statistics;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using Spectre.Console;

namespace BfsClient.Commands.Activity;

internal static class TopCommand
{
    private const double MinSeconds = 0.1;
    private const double MaxSeconds = 3600;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(5);

    public static Command Create()
    {
        Argument<string> path = Cli.DriveArgument();
        Option<bool> json = new("--json") { Description = "A JSON object for each interval, one a line" };
        Option<int?> count = new("--count", "-n")
        {
            Description = "Exit after so many intervals (default: never at a terminal, else after one)",
            HelpName = "N",
        };
        Option<string> interval = new("--interval", "-d")
        {
            Description = $"From {MinSeconds} to {MaxSeconds} seconds, or with a unit, as in 500ms or 1m",
            HelpName = "TIME",
            DefaultValueFactory = _ => "1",
        };
        var command = new Command("top", "Show what a mount on this machine is doing: operations, bytes, latency, "
            + "cache hits, which calls wait for what, and the replicas' state transfers and scrubbing. Works while "
            + "the drive hangs. Ctrl-C ends it.")
        {
            path, Cli.ClusterOption(), json, count, interval,
        }.WithExamples($"""
            bfs top
            bfs top {(OperatingSystem.IsWindows() ? "B:" : "~/bfs")} --interval 0.5
            bfs top --json --count 60 | jq .total.p99Micros
            """);
        command.SetAction(parsed =>
        {
            TimeSpan period = ParseInterval(parsed.GetValue(interval)!);
            int samples = parsed.GetValue(count) ?? (Console.IsOutputRedirected ? 1 : int.MaxValue);
            if (samples < 1)
            {
                throw UsageError.Of($"--count {samples} must be at least 1");
            }
            RunningRelay relay = MountFinder.Find(parsed.GetValue(path), Cli.Directory(parsed));
            // A working directory on the drive would keep it busy.
            Directory.SetCurrentDirectory(Path.GetPathRoot(Environment.SystemDirectory) is [_, ..] root ? root : "/");
            using var stop = new CancellationTokenSource();
            using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, context =>
            {
                // The live display has to give the cursor back.
                context.Cancel = true;
                stop.Cancel();
            });
            Show(Samples(relay, period, stop.Token).Take(samples), parsed.GetValue(json));
        });
        return command;
    }

    internal static TimeSpan ParseInterval(string text)
    {
        string pointed = text.Trim().Replace(',', '.');
        double? seconds = double.TryParse(pointed.TrimEnd('s', 'S'), NumberStyles.Float, CultureInfo.InvariantCulture,
            out double number) ? number : (double?)Duration.SecondsIn(pointed);
        return seconds is >= MinSeconds and <= MaxSeconds ? TimeSpan.FromSeconds(seconds.Value)
            : throw UsageError.Of($"--interval '{text}' must be {MinSeconds} to {MaxSeconds} seconds");
    }

    private static void Show(IEnumerable<TopSample> samples, bool json)
    {
        if (!json && !Console.IsOutputRedirected && AnsiConsole.Profile.Capabilities.Ansi)
        {
            AnsiConsole.Live(new Text("measuring ...")).Overflow(VerticalOverflow.Crop)
                .Cropping(VerticalOverflowCropping.Bottom).Start(context =>
                {
                    context.Refresh();
                    foreach (TopSample sample in samples)
                    {
                        context.UpdateTarget(TopText.Of(sample));
                    }
                });
            return;
        }
        foreach (TopSample sample in samples)
        {
            if (json)
            {
                Console.Out.WriteLine(JsonSerializer.Serialize(sample, ActivityJson.Default.TopSample));
            }
            else
            {
                Output.Rich.Write(TopText.Of(sample));
            }
        }
    }

    /// <summary>Ends when the drive is unmounted.</summary>
    private static IEnumerable<TopSample> Samples(RunningRelay relay, TimeSpan period, CancellationToken stop)
    {
        RelaySnapshot last = Ask(relay) ?? throw new CommandException(
            $"the relay of {relay.MountPoint} (process {relay.Pid}) gives no statistics: unmount the drive, and mount "
            + "it again");
        var replicas = new ReplicaWork(ClusterFile.Read(relay.Directory.ClusterFile));
        while (!stop.WaitHandle.WaitOne(period))
        {
            if (Ask(relay) is not { } next || next.Pid != last.Pid)
            {
                throw new CommandException($"the relay of {relay.MountPoint} has ended");
            }
            yield return TopSample.Between(last, next, DateTimeOffset.Now) with { ReplicaWork = replicas.Latest() };
            last = next;
        }
    }

    private static RelaySnapshot? Ask(RunningRelay relay)
    {
        try
        {
            return RelayControl.AskForSnapshotAsync(relay.Endpoint, Timeout).GetAwaiter().GetResult();
        }
        catch (TimeoutException)
        {
            throw new CommandException($"the relay of {relay.MountPoint} (process {relay.Pid}) does not answer, so "
                + "calls on the drive hang too; is the process stopped?");
        }
        catch (UnauthorizedAccessException)
        {
            throw new CommandException($"another user mounted {relay.MountPoint}: run this as that user or as "
                + (OperatingSystem.IsWindows() ? "an administrator" : "root"));
        }
    }
}
