using System.Diagnostics;
using System.Text.Json;
using BfsBench;

namespace BfsTests.Benchmarks;

/// <summary>./bfs bench as people call it.</summary>
public sealed class CommandTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("bfs-benchtest-").FullName;

    public void Dispose() => Directory.Delete(_root, recursive: true);

    /// <summary>Without ./bfs, whose check for changed sources takes as long as the command.</summary>
    private static CommandResult Bench(params string[] arguments) =>
        Run("dotnet", [typeof(BenchProgram).Assembly.Location, .. arguments]);

    private static CommandResult Run(string program, params string[] arguments)
    {
        using Process process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        Task<string> error = process.StandardError.ReadToEndAsync();
        string output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        return new CommandResult(process.ExitCode, output, error.GetAwaiter().GetResult());
    }

    [Theory]
    [InlineData("Required command was not provided")]
    [InlineData("unknown command or argument 'frob'", "frob")]
    [InlineData("unknown option '--frob'", "micro", "--frob")]
    [InlineData("unknown option '--copies'", "micro", "--copies", "2")]
    [InlineData("--copies must be from 1", "andrew", "--copies", "0")]
    [InlineData("'many'", "andrew", "--copies", "many")]
    [InlineData("--quick and --thesis say different sizes", "andrew", "--quick", "--thesis")]
    [InlineData("unknown option '--thesis'", "micro", "--thesis")]
    [InlineData("--runs must be from 1", "files", "--runs", "-1")]
    [InlineData("--parts: there is no 'idel'; there are writer, listed", "shared", "--parts", "idel")]
    [InlineData("--megabytes must be from 1", "files", "--megabytes", "0")]
    [InlineData("choose smaller ones, or set TMPDIR", "scale", "--megabytes", "1048576")]
    [InlineData("--scale must be above 0", "postmark", "--scale", "0")]
    [InlineData("there is no 'NFS'; there are BFS, NO-REP", "andrew", "--systems", "local,NFS")]
    [InlineData("--json: cannot write /nowhere/x.json", "checkpoint", "--json", "/nowhere/x.json")]
    [InlineData("--report: cannot write /proc/x.html", "checkpoint", "--report", "/proc/x.html")]
    [InlineData("Required argument 'FILE' missing", "report")]
    [InlineData("cannot read /nowhere/x.json", "report", "/nowhere/x.json")]
    [InlineData("--clients takes numbers from 1 to 200", "micro", "--clients", "1,x")]
    [InlineData("has no figures: it must be what --json FILE wrote", "report", "/etc/passwd")]
    public void Wrong_usage_exits_with_code_2(string message, params string[] arguments)
    {
        CommandResult result = Bench(arguments);
        Assert.Equal(2, result.ExitCode);
        Assert.Contains(message, result.Error, StringComparison.Ordinal);
        Assert.DoesNotContain("   at ", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Help_names_the_command_as_one_types_it()
    {
        CommandResult result = Run(Path.Combine(Repository.Root, "bfs"), "bench", "--help").Succeeded();
        Assert.Contains("bfs bench [command]", result.Output, StringComparison.Ordinal);
        Assert.Contains("andrew", result.Output, StringComparison.Ordinal);
        Assert.Contains("protocols", result.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("serve", result.Output, StringComparison.Ordinal);
    }

    [Fact]
    public void Checkpoints_leave_json_and_a_report_beside_it()
    {
        string json = Path.Combine(_root, "c.json");
        Bench("checkpoint", "--quick", "--runs", "2", "--json", json).Succeeded();
        Assert.Contains(JsonElement.Parse(File.ReadAllText(json)).EnumerateArray(),
            f => f.GetProperty("benchmark").GetString() == "checkpoint-page-random"
            && f.GetProperty("value").GetDouble() > 0);
        Assert.Contains("image/svg+xml", File.ReadAllText(Path.Combine(_root, "c.html")), StringComparison.Ordinal);
    }

    [Fact]
    public void A_report_of_earlier_figures_has_a_table_plots_and_a_page()
    {
        string json = Path.Combine(_root, "c.json"), plots = Path.Combine(_root, "plots"),
            page = Path.Combine(_root, "p.html"), markdown = Path.Combine(_root, "t.md");
        File.WriteAllText(json, """
            [{"benchmark": "checkpoint-page-random", "system": "BFS", "value": 2.5, "unit": "us", "runs": 1, "min": 2.5, "max": 2.5, "overNoRep": null},
             {"benchmark": "transfer-idle", "system": "BFS", "value": 700, "unit": "MB/s", "runs": 1, "min": 700, "max": 700, "overNoRep": null}]
            """);
        CommandResult result = Bench("report", json, "--plots", plots, "--report", page, "--markdown", markdown)
            .Succeeded();
        Assert.Contains(" 2.50 ", result.Output, StringComparison.Ordinal);
        Assert.Contains("| checkpoint-page-random | us | 2.50 |", File.ReadAllText(markdown), StringComparison.Ordinal);
        Assert.Equal(["state-transfer.svg"], Directory.GetFiles(plots).Select(Path.GetFileName));
        Assert.Contains("state transfer", File.ReadAllText(page), StringComparison.OrdinalIgnoreCase);
        Assert.Equal(2, Bench("report", json, "--markdown", "/proc/x.md").ExitCode);
    }

    /// <summary>
    /// Everything that a drive's run makes is gone afterwards, also when it is told to stop in the middle.
    /// </summary>
    [Theory]
    [Trait("Category", "Mounted")]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Category", "Long")]
    public async Task Andrew_on_a_drive_leaves_figures_and_nothing_else(bool interrupted)
    {
        string json = Path.Combine(_root, "a.json");
        // Each system compiles the tree twice.
        string[] systems = TestSize.IsLong ? ["NO-REP", "local"] : ["NO-REP"];
        var start = new ProcessStartInfo("dotnet", [typeof(BenchProgram).Assembly.Location,
            "andrew", "--copies", "1", "--runs", "1", "--systems", string.Join(',', systems), "--json", json])
        { RedirectStandardOutput = true, RedirectStandardError = true };
        // What it makes is made here, so that it can be found.
        start.Environment["TMPDIR"] = _root;
        using Process process = Process.Start(start)!;
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        Task<string> error = process.StandardError.ReadToEndAsync();
        if (interrupted)
        {
            ClusterFixture.WaitFor(() => File.ReadAllText("/proc/self/mounts")
                .Contains(_root, StringComparison.Ordinal));
            // Not SIGINT: what a shell starts in the background ignores that, and so does what it starts.
            using Process kill = Process.Start("kill", ["-TERM", $"{process.Id}"]);
            await kill.WaitForExitAsync();
        }
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == (interrupted ? 143 : 0), $"{process.ExitCode} {await output} {await error}");
        Assert.Empty(Directory.GetDirectories(_root));
        Assert.DoesNotContain(_root, File.ReadAllText("/proc/self/mounts"), StringComparison.Ordinal);
        Assert.Empty(Directory.GetDirectories("/dev/shm", $"bfs-bench-*-{process.Id}-*"));
        Assert.DoesNotContain(Directory.GetDirectories("/proc").Where(d => int.TryParse(Path.GetFileName(d), out _)),
            d => CommandLine(d).Contains(_root, StringComparison.Ordinal));
        if (!interrupted)
        {
            JsonElement[] figures = [.. JsonElement.Parse(File.ReadAllText(json)).EnumerateArray()];
            Assert.Equal(6 * systems.Length, figures.Length);
            double total = figures.Single(f => f.GetProperty("benchmark").GetString() == "andrew-total"
                && f.GetProperty("system").GetString() == systems[^1]).GetProperty("value").GetDouble();
            double phases = AndrewBenchmark.Phases.Sum(p =>
                figures.Single(f => f.GetProperty("benchmark").GetString() == $"andrew-{p}"
                && f.GetProperty("system").GetString() == systems[^1]).GetProperty("value").GetDouble());
            Assert.Equal(total, phases, 6);
        }
    }

    /// <summary>The sparse drive is checked, recovered and rebuilt as the others are, and needs no filling.</summary>
    [Fact]
    [Trait("Category", "Mounted")]
    [Trait("Category", "Long")]
    public void Scale_rebuilds_a_replica_and_reports_what_it_fetched()
    {
        string json = Path.Combine(_root, "s.json");
        string[] parts = TestSize.IsLong ? ["--megabytes", "100", "--names", "1000"] : ["--parts", "sparse"];
        Bench(["scale", "--quick", "--sparse-gigabytes", "1", "--json", json, .. parts]).Succeeded();
        Assert.Contains(Results.Read(json), figure =>
            figure is { Benchmark: "scale-rebuild-fetched-over-data", System: "sparse 1 GB", Value: > 0.5 });
    }

    private static string CommandLine(string process)
    {
        try
        {
            return File.ReadAllText(process + "/cmdline");
        }
        catch (IOException)
        {
            return "";
        }
    }
}
