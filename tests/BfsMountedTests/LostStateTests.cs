using System.Text.Json;
using BfsCore;
using BfsCore.Hosting.Recovery;

namespace BfsTests.Mounted;

/// <summary>More than f replicas have lost their state, and an operator brings the files back.</summary>
[Trait("Category", "Mounted")]
[Collection("Operating")]
public sealed class LostStateTests : IDisposable
{
    private const string Check = "seq 1000 | cmp - numbers; echo more > more; sync more";

    private readonly ClusterFixture _cluster = new();
    private readonly string _drive;

    public LostStateTests() => _drive = _cluster.NewMountPoint("drive");

    public void Dispose() => _cluster.Dispose();

    public static TheoryData<int, bool, bool> Losses =>
        new() { { TestedCluster.N - 1, true, false }, { TestedCluster.F + 1, false, true } };

    /// <param name="wasRecovering">The survivor's recovery was interrupted, and cannot end without the others.</param>
    /// <param name="powerFailed">Then "bfs cluster start" has replicas vote by itself, unless one is blank.</param>
    [Theory]
    [MemberData(nameof(Losses))]
    public void Blank_replicas_wait_for_the_operator_and_then_fetch_the_survivors_files(int lost, bool wasRecovering,
        bool powerFailed)
    {
        WriteNumbers();
        if (powerFailed)
        {
            _cluster.Processes().ForEach(ClusterFixture.Kill);
            PowerFailureTests.ForgetBoot(_cluster, TestedCluster.All);
        }
        else
        {
            _cluster.Bfs("cluster", "stop").Succeeded();
        }
        for (int id = 0; id < lost; id++)
        {
            Directory.Delete(_cluster.Files.Replica(new ReplicaId(id)), recursive: true);
        }
        if (wasRecovering)
        {
            File.WriteAllText(_cluster.Files.RecoveryMark(new ReplicaId(TestedCluster.Last)), "");
        }
        string blank = $"replicas {string.Join(", ", Enumerable.Range(0, lost))} are blank";
        Assert.Contains(blank, _cluster.Bfs("cluster", "start").Succeeded().Error, StringComparison.Ordinal);
        CommandResult status = _cluster.Bfs("status", "--check");
        Assert.Equal(2, status.ExitCode);
        Assert.Contains(blank, status.Output, StringComparison.Ordinal);

        _cluster.Bfs("cluster", "stop").Succeeded();
        _cluster.Bfs("cluster", "start", "--vote").Succeeded();
        Assert.False(File.Exists(_cluster.Files.RecoveryMark(new ReplicaId(TestedCluster.Last))));
        _cluster.Bfs("mount", _drive).Succeeded();
        _cluster.Work(_drive, Check);
    }

    [Fact]
    public void A_replica_with_an_empty_directory_starts_only_by_its_own_command()
    {
        _cluster.Start("--size", "64M").Bfs("replica", "stop", "1").Succeeded();
        _cluster.Work(_cluster.Home, "find replica-1 -mindepth 1 -delete");

        Assert.Contains("is not mounted", _cluster.Bfs("cluster", "start").Error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(_cluster.Files.Replica(new ReplicaId(1))));
        Assert.Contains("starts blank", _cluster.Bfs("replica", "start", "1").Succeeded().Output,
            StringComparison.Ordinal);
    }

    /// <summary>As earlier releases leave them after a mistake in cluster.json.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void States_that_were_set_aside_are_restored()
    {
        WriteNumbers();
        Assert.Contains("no state was set aside", _cluster.Bfs("replica", "restore", "0").Error,
            StringComparison.Ordinal);
        _cluster.Bfs("cluster", "stop").Succeeded();
        const string name = "state-20260517-112233";
        _cluster.Work(_cluster.Home, $"""
            for r in replica-?; do
              mkdir -p $r/evidence/{name}; mv $r/state.* $r/votes.* $r/stable.store $r/evidence/{name}
              touch $r/recovery.pending
            done
            """);
        _cluster.Bfs("cluster", "start").Succeeded();
        Assert.Contains(name, _cluster.Bfs("replica", "restore", "0").Succeeded().Output, StringComparison.Ordinal);
        Assert.Contains("bfs replica stop 0", _cluster.Bfs("replica", "restore", "0", name).Error,
            StringComparison.Ordinal);
        _cluster.Bfs("cluster", "stop").Succeeded();
        for (int id = 0; id < TestedCluster.Last; id++)
        {
            _cluster.Bfs("replica", "restore", $"{id}", name).Succeeded();
        }
        new StateArchive(_cluster.Files, new ReplicaId(TestedCluster.Last)).SetAside();

        // Its log is an old one: it neither votes nor counts towards a restart.
        _cluster.Bfs("replica", "start", "0").Succeeded();
        JsonElement restored = _cluster.Status().GetProperty("replicas")[0];
        Assert.Equal("blank: does not vote yet", restored.GetProperty("is").GetString());
        _cluster.Bfs("cluster", "stop").Succeeded();

        _cluster.Bfs("cluster", "start", "--vote").Succeeded();
        _cluster.Bfs("mount", _drive).Succeeded();
        _cluster.Work(_drive, Check);
        ClusterFixture.WaitFor(() => !File.Exists(_cluster.Files.RestoredMark(new ReplicaId(0))));
        ClusterFixture.WaitFor(() => _cluster.Status().GetProperty("clocks").GetProperty("agreedAheadSeconds")
            .ValueKind == JsonValueKind.Number);
    }

    private void WriteNumbers()
    {
        _cluster.Start("--size", "64M").Bfs("mount", _drive).Succeeded();
        _cluster.Work(_drive, "seq 1000 > numbers; sync numbers");
        _cluster.Bfs("unmount", _drive).Succeeded();
    }
}
