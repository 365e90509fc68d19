using System.Diagnostics;
using System.Text.Json;
using BfsCore;
using BfsCore.Host;
using BfsCore.Platform.Logging;

namespace BfsTests.Mounted;

/// <summary>
/// An earlier release is upgraded by stopping all, installing and starting; <see cref="StoredClusterTests"/> has that
/// for every release. Builds of one generation upgrade one by one (docs/internals/membership.md, "Versions").
/// </summary>
[Collection("Restarting")]
public sealed class UpgradeTests : ClusterTest
{
    /// <summary>1.2.0, the last release of an earlier generation.</summary>
    private const string EarlierRelease = "1fe59353";

    /// <summary>A version that no build supports yet.</summary>
    private static readonly int Later = ProtocolVersion.Latest + 1;

    /// <summary>The operators forget the primary and a mount, which keep running the earlier release.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void An_earlier_replica_and_an_earlier_mount_are_refused_and_change_nothing()
    {
        string program = Release.ProgramOf(EarlierRelease), forgotten = Cluster.NewMountPoint("forgotten");
        CommandResult Earlier(params string[] arguments) => Cluster.Run("dotnet", [program, .. arguments]);
        Earlier("cluster", "init", "--size", "64M", "--port", $"{Cluster.Port}").Succeeded();
        Cluster.Configure(config => config with { WatchdogSeconds = 0 });
        Earlier("cluster", "start").Succeeded();
        Earlier("mount", forgotten, "-o", "strict").Succeeded();
        Cluster.Work(forgotten, "echo before > file; head -c 3M <(yes 2>/dev/null) > large; sync file large");
        Earlier("replica", "stop", "1", "--force").Succeeded();
        Earlier("replica", "stop", "2", "--force").Succeeded();
        Earlier("replica", "stop", "3", "--force").Succeeded();

        // At this level the log names every sender.
        Cluster.Variables[LogLevels.Variable] = "debug";
        Cluster.StartReplicas(1, 2, 3);
        Cluster.Variables.Clear();
        ClusterFixture.WaitFor(() => Version() == ProtocolVersion.Latest);
        using Process writer = Cluster.Launch("bash", "-c", $"echo late > '{forgotten}/file'");
        string drive = Cluster.Mount();
        Cluster.Work(drive, "echo new > new; sync new");
        ClusterFixture.WaitFor(() => HasRefused(new ReplicaId(0)) && HasRefused(new ClientId(Limits.FirstClientId)));

        Assert.False(writer.HasExited);
        ClusterFixture.Kill(Relay());
        writer.WaitForExit();
        Assert.Equal("before\n", Cluster.Work(drive, "cmp large <(head -c 3M <(yes 2>/dev/null)); cat file"));

        Earlier("replica", "stop", "0", "--force").Succeeded();
        Cluster.StartReplicas(0);
        Cluster.AwaitCaughtUp();

        // There is no way back, although the image may still be of the earlier version.
        Cluster.Stop(3);
        string Files() => Cluster.Work(Cluster.Files.Replica(new ReplicaId(3)), "cksum state.meta votes.?");
        string files = Files();
        Assert.Contains("BFS 1.3.0 or later", Earlier("replica", "start", "3").Error);
        Assert.Equal(files, Files());
        Assert.Equal("new\n", Cluster.Work(drive, "echo more > more; sync more; cat new"));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Builds_of_one_generation_are_replaced_one_after_the_other_while_a_program_writes()
    {
        string drive = Cluster.Start("--size", "64M", "--tolerate", "byzantine").Mount();
        using Process writer = Cluster.Launch("bash", "-c", Scripts.WriteUntilEnough(drive));
        Cluster.Variables[TestHooks.VersionVariable] = $"{Later}";
        for (int replica = 0; replica < 4; replica++)
        {
            Assert.NotEqual(Later, Version());
            Cluster.Stop(replica);
            Cluster.StartReplicas(replica);
            Cluster.AwaitCaughtUp();
        }
        ClusterFixture.WaitFor(() => Version() == Later);
        Cluster.Work(drive, "touch enough");
        writer.WaitForExit();
        Assert.Equal(0, writer.ExitCode);

        // A build that does not speak the version says so, and a later one goes on.
        Bfs("replica", "stop", "3");
        Cluster.Work(drive, "echo written > meanwhile");

        Cluster.Variables.Clear();
        CommandResult start = Cluster.Bfs("replica", "start", "3");
        Assert.Equal(1, start.ExitCode);
        Assert.Contains($"use version {Later} of the protocol", start.Error);
        JsonElement stopped = Cluster.Replicas()[3];
        Assert.Contains("install a later one", stopped.GetProperty("problem").GetString());

        Cluster.Bfs("replica", "stop", "3");
        Cluster.Variables[TestHooks.VersionVariable] = $"{Later}";
        Bfs("replica", "start", "3");
        Cluster.AwaitCaughtUp();
        // Now it is needed.
        Bfs("replica", "stop", "2");
        Assert.Equal("written\n", Cluster.Work(drive, "echo more > more; cat meanwhile"));
    }

    private bool HasRefused(object sender) => File.ReadAllText(Cluster.Files.LogFile(new ReplicaId(1)))
        .Contains($"in the name of {sender}: its release of BFS cannot work with this one", StringComparison.Ordinal);

    /// <summary>The version in force; null while too few replicas report it.</summary>
    private int? Version() =>
        Cluster.Status().GetProperty("version") is { ValueKind: JsonValueKind.Number } version
            ? version.GetInt32() : null;
}
