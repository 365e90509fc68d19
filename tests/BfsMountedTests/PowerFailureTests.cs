using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;

namespace BfsTests.Mounted;

/// <summary>
/// The system rebooted after a replica last wrote its log, so the log's tail may be missing (pitfalls 33 and 34).
/// </summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class PowerFailureTests : IDisposable
{
    /// <summary>Where a vote log says in which life of the system it was written.</summary>
    private const int BootIdAt = 16;
    private const string DoesNotVote = "may have forgotten votes: does not vote yet";

    private readonly ClusterFixture _cluster = new();

    public void Dispose() => _cluster.Dispose();

    private void FailPower(params int[] replicas)
    {
        foreach (ReplicaId id in replicas.Select(i => new ReplicaId(i)))
        {
            foreach (string held in new[] { _cluster.Files.MonitorLock(id), _cluster.Files.PidFile(id) })
            {
                if (ProcessLock.HolderOf(held) is { } pid)
                {
                    ClusterFixture.Kill(pid);
                }
            }
        }
        ForgetBoot(_cluster, replicas);
    }

    /// <summary>The logs seem to be of another life of the system.</summary>
    internal static void ForgetBoot(ClusterFixture cluster, int[] replicas)
    {
        foreach (string log in replicas.SelectMany(i =>
            Directory.GetFiles(cluster.Files.Replica(new ReplicaId(i)), "votes.*")))
        {
            using FileStream file = File.Open(log, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            file.Position = BootIdAt;
            file.Write(Guid.NewGuid().ToByteArray());
        }
    }

    private string[] Activities() =>
        [.. _cluster.Status().GetProperty("replicas").EnumerateArray().Select(r => r.GetProperty("is").GetString()!)];

    [Fact]
    public void Replicas_of_one_machine_go_on_together_after_its_power_failed()
    {
        string drive = _cluster.Start("--size", "256M").Mount();
        _cluster.Work(drive, "seq 1000 > numbers; sync numbers");
        FailPower(TestedCluster.All);
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Work(drive, "seq 1000 | cmp - numbers; echo more > more; sync more");
        ClusterFixture.WaitFor(() => !Activities().Contains(DoesNotVote));
    }

    /// <summary>
    /// The system brings each replica's files to the disk when it likes: here as they were half a second apart, while a
    /// program worked.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void They_do_so_though_the_disk_had_each_log_at_another_moment()
    {
        string drive = _cluster.Start("--size", "256M").Mount();
        _cluster.Work(drive, "seq 1000 > numbers; sync numbers");
        using (Process work =
            _cluster.Launch("bash", "-c", $"cd '{drive}'; while echo $((i++)) > counter; do sync counter; done"))
        {
            for (int i = 0; i < TestedCluster.N; i++)
            {
                Thread.Sleep(500);
                _cluster.Work(_cluster.Home,
                    $"mkdir ../disk-{i}; cp replica-{i}/votes.* replica-{i}/state.* ../disk-{i}");
            }
            work.Kill(entireProcessTree: true);
        }
        _cluster.Bfs("unmount", "--lazy", drive);
        FailPower(TestedCluster.All);
        _cluster.Work(_cluster.Home,
            "for r in replica-?; do rm $r/votes.* $r/state.*; mv ../disk-${r#*-}/* $r; done");
        FailPower(TestedCluster.All);
        _cluster.Bfs("cluster", "start").Succeeded();
        _cluster.Bfs("mount", drive).Succeeded();
        _cluster.Work(drive, "seq 1000 | cmp - numbers; echo more > more; sync more");
        _cluster.PassCheckpoint(drive);
    }

    [Fact]
    public void The_drive_needs_no_operator_however_many_replicas_lost_their_power()
    {
        string drive = _cluster.Start("--size", "256M").Mount();
        for (int count = 1; count <= TestedCluster.N; count++)
        {
            _cluster.Work(drive, $"seq {count}000 > numbers; sync numbers");
            FailPower(TestedCluster.All[..count]);
            _cluster.Bfs("cluster", "start").Succeeded();
            _cluster.Bfs("status", "--wait", "120").Succeeded();
            _cluster.Work(drive, $"dd if=numbers iflag=direct status=none | cmp - <(seq {count}000)");
        }
    }

    [Fact]
    public void The_drive_continues_when_two_of_four_lost_their_power_and_one_returns()
    {
        string drive = _cluster.Start("--size", "256M", "--tolerate", "byzantine").Mount();
        _cluster.Work(drive, "seq 1000 > numbers; sync numbers");
        FailPower(2, 3);
        _cluster.Bfs("replica", "start", "2").Succeeded();
        _cluster.Work(drive, "seq 1000 | cmp - numbers; echo more > more; sync more");
        _cluster.Bfs("replica", "start", "3").Succeeded();
        ClusterFixture.WaitFor(() => !Activities().Contains(DoesNotVote));
    }
}
