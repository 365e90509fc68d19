using System.CommandLine;
using System.Text.Json;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Options;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;
using Spectre.Console;

namespace BfsClient.Commands.Doctor;

/// <summary>bfs doctor: looks whether this machine has what BFS needs, and whether the drive works.</summary>
[SupportedOSPlatform("linux")]
internal static class DoctorCommand
{
    public static Command Create()
    {
        Option<bool> json = new("--json") { Description = "One JSON object, for programs" };
        var command = new Command("doctor", "Check this machine and the drive, and say what to do. The exit code is 0 "
            + "if all is well, 1 if something needs attention, 2 if something does not work.")
        {
            Cli.ClusterOption(), json,
        }.WithExamples("""
            bfs doctor
            bfs doctor --json | jq '.checks[] | select(.condition != "well")'
            """);
        command.SetAction(parsed =>
        {
            Report report = Busy.While("checking", () => Report.Of([.. Examine(Cli.Directory(parsed))]));
            if (parsed.GetValue(json))
            {
                Console.Out.WriteLine(JsonSerializer.Serialize(report, ReportJson.Default.Report));
            }
            else
            {
                Show(report);
            }
            return report.Health;
        });
        return command;
    }

    private static IEnumerable<Finding> Examine(ClusterDirectory directory)
    {
        yield return MachineChecks.Program();
        (ClusterConfig? config, Finding file) = Read(directory);
        yield return MachineChecks.Kernel(directory, config);
        yield return file;
        if (config is null || config.Clients.Any(client => File.Exists(directory.ClientKey(client.Id))))
        {
            yield return MachineChecks.FuseDevice();
            yield return MachineChecks.FuseHelper();
        }
        if (config is null)
        {
            yield break;
        }
        yield return DirectoryChecks.Rights(directory);
        if (UnusedClientKeys.Advice(directory, config) is { } advice)
        {
            yield return Finding.Attention("keys", "unused client keys may act as root", advice);
        }
        if (ClientKeyFiles.Revocation(directory, config) is { } revoked)
        {
            yield return Finding.Attention("client", revoked, "to mount the drive here, ask for a new invitation");
        }
        foreach (OperatorSeat seat in OperatorSeat.Stale(config))
        {
            yield return Finding.Attention("administrators", seat.Warning, seat.HandOver);
        }
        yield return DirectoryChecks.Disk(directory);
        if (DirectoryChecks.Reserve(directory, config, LibC.IsOnZfs) is { } reserve)
        {
            yield return reserve;
        }
        var network = new NetworkChecks(directory, config);
        yield return MachineChecks.Clock(network.Alone, config.MaxClockSkewMillis);
        yield return MachineChecks.SocketBuffers(network.Alone);
        Task<Finding[]> paths = Task.Run(() => network.All().ToArray());
        ClusterStatus status = StatusSample.Take(directory, config, null, TimeSpan.Zero);
        // The first findings are by replica.
        foreach ((int id, Finding finding) in paths.GetAwaiter().GetResult().Index())
        {
            yield return id < config.N && finding.Condition == Condition.Attention && status.IsRecoveringOnTime(id)
                ? Finding.Well(finding.Check, "is being recovered") : finding;
        }
        foreach (HealthCheck check in status.Checks.Where(check => !check.IsUnknown))
        {
            yield return new Finding(check.Name, (Condition)check.Level, check.Cause, check.Remedy);
        }
    }

    private static (ClusterConfig? Config, Finding Finding) Read(ClusterDirectory directory)
    {
        const string check = "cluster";
        try
        {
            ClusterConfig config = CurrentMembers.Read(directory);
            return (config, Finding.Well(check, $"{directory.ClusterFile}: {config.N} replicas"));
        }
        catch (ClusterFileException e)
        {
            return (null, File.Exists(directory.ClusterFile)
                ? Finding.Broken(check, e.Message, "correct the file, or copy it from another machine")
                : Finding.Attention(check, $"there is none in {directory.Path}",
                    "make one (bfs cluster init), join one (bfs join), or name it with --cluster"));
        }
    }

    private static void Show(Report report)
    {
        Table table = new Table().Border(TableBorder.Rounded).AddColumns("check", "found", "what to do");
        foreach (Finding finding in report.Checks)
        {
            string color = finding.Condition switch
            {
                Condition.Well => "green",
                Condition.Attention => "yellow",
                _ => "red",
            };
            table.AddRow($"[{color}]{UserText.Markup(finding.Check)}[/]", UserText.Markup(finding.Found),
                UserText.Markup(finding.ToDo ?? ""));
        }
        Output.Rich.Write(table);
        Output.Say(report.Health switch
        {
            (int)Condition.Well => "all is well",
            (int)Condition.Attention => "something needs attention",
            _ => "something does not work",
        });
    }
}
