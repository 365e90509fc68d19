using System.Diagnostics;
using System.IO.Compression;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted.Library;

/// <summary>The examples, built from the packages: four replicas as processes on loopback, and clients.</summary>
[Collection("Building")]
[Trait("Category", "Slow")]
[Trait("Category", "Long")]
public sealed class ExampleTests(PackagedLibrary library) : IClassFixture<PackagedLibrary>, IDisposable
{
    private const int Replicas = 4;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private readonly Process?[] _replicas = new Process?[Replicas];
    private string _directory = "";
    private string _program = "";

    public void Dispose()
    {
        for (int i = 0; i < Replicas; i++)
        {
            Kill(i);
        }
    }

    [Fact]
    public void A_counter_keeps_its_value_though_each_replica_is_killed_and_then_all()
    {
        Start("Counter");
        Assert.True(File.ReadLines(Path.Combine(_directory, "Program.cs")).Count() <= 30);
        int count = 0;
        Increment();
        for (int i = 0; i < Replicas; i++)
        {
            Kill(i);
            Increment();
            Start(i);
            // The next is killed only when this one takes part again.
            Increment();
            AwaitPart(i);
        }
        KillAllAndStart();
        Increment();

        void Increment()
        {
            string printed = Run();
            count++;
            Assert.Equal($"{count}", printed);
        }
    }

    [Fact]
    public void A_store_keeps_values_by_name()
    {
        Start("KeyValueStore");
        Assert.Equal("unknown", Run("get", "colour"));
        Assert.Equal("done", Run("set", "colour", "grün"));
        Assert.Equal("done", Run("set", "animal", "newt"));
        KillAllAndStart();
        Assert.Equal("grün", Run("get", "colour"));
        Assert.Equal("animal\ncolour", Run("list"));
        Assert.Equal("done", Run("remove", "animal"));
        Assert.Equal("colour", Run("list"));
        Assert.Equal("unknown command", Run("frob", "x"));
    }

    [Fact]
    public void A_lock_lets_one_command_run_at_a_time()
    {
        Start("LockService");
        string log = Path.Combine(_directory, "log");
        string script = $"echo begin $TURN >>'{log}'; sleep 0.3; echo end $TURN >>'{log}'";
        Process[] commands = [.. Enumerable.Range(0, 3).Select(_ => Launch("door", "sh", "-c", script))];
        Assert.All(commands, command => Assert.Equal("", End(command)));
        Assert.Equal(Enumerable.Range(1, 3).SelectMany(turn => new[] { $"begin {turn}", $"end {turn}" }),
            File.ReadAllLines(log));
    }

    [Fact]
    public void The_test_kit_contains_only_its_own_assembly_and_needs_the_same_version_of_BfsCore()
    {
        using ZipArchive package = ZipFile.OpenRead(library.PackageFile("BfsTestKit"));
        Assert.Equal(["lib/net10.0/BfsTestKit.dll"],
            package.Entries.Select(e => e.FullName).Where(name => name.EndsWith(".dll", StringComparison.Ordinal)));
        using var manifest = new StreamReader(package.GetEntry("BfsTestKit.nuspec")!.Open());
        Assert.Matches("""<dependencies>\s*<group [^>]*>\s*<dependency id="BfsCore" version="\[[^>]*>\s*</group>""",
            manifest.ReadToEnd());
    }

    [Fact]
    public void The_test_kit_runs_from_its_package()
    {
        const string Call = "BfsTestKit.ServiceTest.Run(() => new Counter(), random => [(byte)random.Next(3)]);";
        (_directory, _program) = library.Build("Counter", text => text
            .Replace("\"BfsCore\"", "\"BfsTestKit\"", StringComparison.Ordinal)
            .Replace("LocalCluster.Ensure(\"cluster\");", $"{Call}\nreturn;", StringComparison.Ordinal));
        Assert.Equal("", Run());
    }

    private void Start(string example)
    {
        (_directory, _program) = library.Build(example);
        StartAll();
    }

    private void StartAll()
    {
        for (int i = 0; i < Replicas; i++)
        {
            Start(i);
        }
    }

    private void KillAllAndStart()
    {
        for (int i = 0; i < Replicas; i++)
        {
            Kill(i);
        }
        StartAll();
    }

    private void Start(int replica)
    {
        ProcessStartInfo start = StartInfo($"{replica}");
        start.RedirectStandardError = true;
        _replicas[replica] = Process.Start(start)!;
        _replicas[replica]!.ErrorDataReceived += (_, _) => { };
        _replicas[replica]!.BeginErrorReadLine();
    }

    private void Kill(int replica)
    {
        if (_replicas[replica] is { } process)
        {
            process.Kill();
            process.WaitForExit();
            process.Dispose();
            _replicas[replica] = null;
        }
    }

    /// <summary>Until a replica has executed what the others have.</summary>
    private void AwaitPart(int replica)
    {
        ClusterConfig config = ClusterFile.Read(Path.Combine(_directory, "cluster", "cluster.json"));
        ClusterFixture.WaitFor(() =>
        {
            MonitorAnswer?[] answers =
                MonitorClient.AskAllAsync(config, TimeSpan.FromSeconds(1)).GetAwaiter().GetResult();
            return answers.All(answer => answer is { ViewChanging: false })
                && answers[replica]!.Value.LastExecuted == answers.Max(answer => answer!.Value.LastExecuted);
        });
    }

    private string Run(params string[] arguments) => End(Launch(arguments));

    private Process Launch(params string[] arguments)
    {
        ProcessStartInfo start = StartInfo(arguments);
        start.RedirectStandardOutput = true;
        return Process.Start(start)!;
    }

    private ProcessStartInfo StartInfo(params string[] arguments)
    {
        ProcessStartInfo start = new("dotnet", [_program, .. arguments]) { WorkingDirectory = _directory };
        start.Environment.Remove(RuntimeSettings.CompileDelay);
        return start;
    }

    private static string End(Process process)
    {
        using (process)
        {
            Task<string> output = process.StandardOutput.ReadToEndAsync();
            bool hasEnded = process.WaitForExit(Timeout);
            process.Kill();
            Assert.True(hasEnded, "a client has no answer");
            Assert.Equal(0, process.ExitCode);
            return output.Result.TrimEnd('\n');
        }
    }
}
