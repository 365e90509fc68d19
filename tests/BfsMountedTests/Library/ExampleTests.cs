using System.Diagnostics;
using System.IO.Compression;
using System.Text;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Storage.Image;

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

    private ClusterDirectory Cluster => new(Path.Combine(_directory, "cluster"));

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
    public async Task A_store_keeps_values_by_name_and_a_killed_rebuild_resumes()
    {
        (_directory, _program) = library.Build("KeyValueStore");
        // The limit leaves seconds in which to kill the replica.
        ClusterConfig config = LocalCluster.Ensure(Cluster.Path) with { TransferMegabytesPerSecond = 3 };
        ClusterFile.Write(Cluster.ClusterFile, config);
        StartAll();
        Assert.Equal("unknown", Run("get", "colour"));
        Assert.Equal("done", Run("set", "colour", "grün"));
        Assert.Equal("done", Run("set", "animal", "newt"));
        KillAllAndStart();
        Assert.Equal("grün", Run("get", "colour"));
        Assert.Equal("animal\ncolour", Run("list"));
        Assert.Equal("done", Run("remove", "animal"));
        Assert.Equal("colour", Run("list"));
        Assert.Equal("unknown command", Run("frob", "x"));
        await AssertRebuildResumes(new ReplicaId(3));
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
        Assert.Equal(["lib/net11.0/BfsTestKit.dll"],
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

    /// <summary>A replica of the store loses its disk, and is killed when it has fetched most of 30 MB.</summary>
    private async Task AssertRebuildResumes(ReplicaId victim)
    {
        const int Values = 512, ValueBytes = 60_000, Pages = Values * ValueBytes / 4096;
        const int PagesBeforeKill = 4500;
        Kill(victim.Value);
        Directory.Delete(Cluster.Replica(victim), recursive: true);
        await using (ServiceClient client = await ServiceClient.ConnectAsync(Cluster.Path))
        {
            string value = new('x', ValueBytes);
            for (int i = 0; i < Values; i++)
            {
                byte[] result = await client.InvokeAsync(Encoding.UTF8.GetBytes($"set\0{i}\0{value}"))
                    .WaitAsync(Timeout);
                Assert.Equal("done", Encoding.UTF8.GetString(result));
            }
        }
        Start(victim.Value);
        ClusterFixture.WaitFor(() => AskAll()[victim.Value] is { } answer
            && answer.PagesFetched + answer.TransferPages >= PagesBeforeKill);
        Kill(victim.Value);
        Assert.True(IsPartial());

        Start(victim.Value);
        AwaitPart(victim.Value);
        ClusterFixture.WaitFor(() => !IsPartial());
        MonitorAnswer? rebuilt = null;
        ClusterFixture.WaitFor(() => (rebuilt = AskAll()[victim.Value]) is not null);
        // The kill loses at most two steps of 1024 pages, and the store's own pages are fewer than a step.
        Assert.InRange(rebuilt!.Value.PagesFetched, 1, Pages - PagesBeforeKill + (3 * 1024));

        bool IsPartial() =>
            StateMeta.Decode(File.ReadAllBytes(Path.Combine(Cluster.Replica(victim), "state.meta")))!.Value.IsPartial;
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
        ClusterFixture.WaitFor(() =>
        {
            MonitorAnswer?[] answers = AskAll();
            return answers.All(answer => answer is { ViewChanging: false })
                && answers[replica]!.Value.LastExecuted == answers.Max(answer => answer!.Value.LastExecuted);
        });
    }

    private MonitorAnswer?[] AskAll() =>
        MonitorClient.AskAllAsync(ClusterFile.Read(Cluster.ClusterFile), TimeSpan.FromSeconds(1))
            .GetAwaiter().GetResult();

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
