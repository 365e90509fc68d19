using System.CommandLine;
using System.CommandLine.Parsing;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;

namespace BfsBench;

/// <summary>The command line: ./bfs bench.</summary>
internal static class BenchProgram
{
    /// <summary>What people type; help would show the name of the assembly.</summary>
    private const string CommandName = "bfs bench";

    /// <param name="protocolParts">Those of the benchmark "protocols", which is a project of its own.</param>
    /// <param name="servers">The hidden commands that they start.</param>
    /// <returns>The exit code: 0, 1 for a failure, or 2 for wrong usage.</returns>
    public static int Run(string[] args, Action<BenchmarkSettings, Results>[] protocolParts, params Command[] servers)
    {
        var root = new RootCommand(
            "Benchmarks of BFS, after chapter 8 of the thesis: figures are medians, and ratios are within one run.");
        foreach (Benchmark benchmark in BenchmarkCatalog.All(protocolParts))
        {
            root.Subcommands.Add(BenchmarkCommand.Create(benchmark));
        }
        root.Subcommands.Add(ReportCommand.Create());
        root.Subcommands.Add(ServeCommand());
        root.Subcommands.Add(AttackCommand());
        root.Subcommands.Add(WriteFloor.NodeCommand());
        Array.ForEach(servers, root.Subcommands.Add);
        // A word that begins with @ is a name, not a file of arguments.
        ParseResult parsed = root.Parse(args, new ParserConfiguration { ResponseFileTokenReplacer = null });
        if (parsed.Errors.Count > 0)
        {
            Console.Error.WriteLine($"{CommandName}: {Mistake(parsed)}");
            string command = parsed.CommandResult.Command == root ? "" : " " + parsed.CommandResult.Command.Name;
            Console.Error.WriteLine($"Try '{CommandName}{command} --help'.");
            return 2;
        }
        using var output = new StringWriter();
        var how = new InvocationConfiguration
        {
            EnableDefaultExceptionHandler = false,
            ProcessTerminationTimeout = null,
            Output = output
        };
        try
        {
            // Servers have nothing to clean up, and exit immediately on a signal.
            return parsed.CommandResult.Command.Hidden ? parsed.Invoke(how) : CleanUp.Around(() => parsed.Invoke(how));
        }
        catch (BenchException e)
        {
            Console.Error.WriteLine($"{CommandName}: {e.Message}");
            return e.ExitCode;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidOperationException
            or ClusterFileException or TransportException)
        {
            Console.Error.WriteLine($"{CommandName}: {e.Message}");
            return 1;
        }
        finally
        {
            Console.Out.Write(output.ToString()
                .Replace(RootCommand.ExecutableName, CommandName, StringComparison.Ordinal));
        }
    }

    private static string Mistake(ParseResult parsed) => parsed.UnmatchedTokens switch
    {
        [['-', ..] option, ..] => $"unknown option '{option}'",
        [var word, ..] => $"unknown command or argument '{word}'",
        _ => parsed.Errors[0].Message,
    };

    private static Command ServeCommand()
    {
        Option<string> cluster = new("--cluster") { Required = true };
        Option<int> id = new("--id") { Required = true };
        Option<string> service = new("--service") { DefaultValueFactory = _ => "null" };
        Option<bool> probe = new("--probe");
        Option<string?> lie = new("--lie");
        var serve = new Command("serve", "One server process of a benchmark.") { cluster, id, service, probe, lie };
        serve.Hidden = true;
        serve.SetAction(parsed => BenchCluster.Serve(parsed.GetValue(cluster)!, parsed.GetValue(id),
            parsed.GetValue(service)!, parsed.GetValue(probe), parsed.GetValue(lie)));
        return serve;
    }

    private static Command AttackCommand()
    {
        Option<string> cluster = new("--cluster") { Required = true };
        Option<int> client = new("--client") { Required = true };
        Option<string> name = new("--name") { Required = true };
        var attack = new Command("attack", "A faulty client of a benchmark's cluster.") { cluster, client, name };
        attack.Hidden = true;
        attack.SetAction(parsed =>
            LyingClient.Run(parsed.GetValue(cluster)!, parsed.GetValue(client), parsed.GetValue(name)!));
        return attack;
    }
}
