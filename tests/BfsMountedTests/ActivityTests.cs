using System.Diagnostics;
using System.Text.Json;
using BfsClient.Commands.Relays;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Sessions;

namespace BfsTests.Mounted;

/// <summary>"bfs top", "bfs sessions" and the log of waiting calls, on real mounts.</summary>
[Collection("Mounted")]
public sealed class ActivityTests : ClusterTest
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(20);

    private readonly List<Process> _programs = [];

    private protected override void CleanUp()
    {
        foreach (Process program in _programs)
        {
            program.Kill(entireProcessTree: true);
            program.Dispose();
        }
    }

    /// <summary>One story, because a cluster and its mounts cost more than all of these checks.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void An_operator_sees_the_work_the_holders_of_locks_and_the_causes_of_waits()
    {
        string first = Cluster.Start("--size", "64M").Mount("first");
        Cluster.Work(first, "mkdir d; head -c 300000 /dev/zero > d/f; for i in $(seq 60); do : > d/lock$i; done");
        Assert.Equal(300_000, Snapshot(first).BytesWritten);
        ClusterFixture.WaitFor(() =>
        {
            Cluster.Work(first, ": > again; rm again");
            return Sessions() is { Clients: [{ IsMounted: true, HasDelegation: true, Host: null }] };
        });
        Assert.True(Snapshot(first).HasDelegation);

        string second = Cluster.Mount("second");
        Cluster.Work(second, "cat d/f > /dev/null");
        Assert.True(Snapshot(second) is { BytesRead: 300_000, CacheMisses: > 0 });
        Process holder = SeeLocks(first, second);
        SeeOutage(second);

        holder.Kill();
        ClusterFixture.WaitFor(() => _programs.TrueForAll(program => program.HasExited));
        ClusterFixture.WaitFor(() => RelayLog.Contains("the wait for a lock is over", StringComparison.Ordinal));
        Bfs("unmount", second);
        ClusterFixture.WaitFor(() => Sessions() is { Clients.Count: 1 });
    }

    private Process SeeLocks(string first, string second)
    {
        // So many that a report has several chunks.
        Process holder = Launch($"cd {first}/d; for f in lock*; do exec {{fd}}< $f; flock $fd; done; exec sleep 600");
        ClusterFixture.WaitFor(() => Sessions()?.Clients.Sum(client => client.Locks) == 60);
        Launch($"exec flock {second}/d/lock7 true");
        ClusterFixture.WaitFor(() => RelayLog.Contains(
            $"(client-1024 on {Environment.MachineName}) holds a lock on /d/lock7", StringComparison.Ordinal));
        Assert.Matches(@"second: lock of process \d+ has waited \d\d+ s: client 1024 ", RelayLog);

        // A machine with nothing but a replica's key.
        var elsewhere = new ClusterDirectory(Cluster.PathOf("elsewhere"));
        Directory.CreateDirectory(elsewhere.Keys);
        File.Copy(Cluster.Files.ClusterFile, elsewhere.ClusterFile);
        File.Copy(Cluster.Files.ReplicaKey(new ReplicaId(2)), elsewhere.ReplicaKey(new ReplicaId(2)));
        JsonElement list = default;
        ClusterFixture.WaitFor(() =>
        {
            // On a busy machine replicas may answer too late.
            CommandResult result = Cluster.Bfs("sessions", "--json", "--cluster", elsewhere.Path);
            list = result.ExitCode == 0 ? JsonElement.Parse(result.Output) : default;
            return result.ExitCode == 0 && result.Error.Trim().Length == 0;
        });
        Assert.Equal([first, second],
            list.GetProperty("clients").EnumerateArray().Select(row => row.GetProperty("mountPoint").GetString()));
        Assert.Equal(60, list.GetProperty("locks").GetArrayLength());
        Assert.Equal("/d/lock1", list.GetProperty("locks")[0].GetProperty("path").GetString());
        return holder;
    }

    private void SeeOutage(string drive)
    {
        int[] paused = TestedCluster.TooMany;
        string replicas = Cluster.PidsOf(paused);
        Cluster.Work("/", $"kill -STOP {replicas}");
        try
        {
            Launch($"exec mkdir {drive}/new");
            ClusterFixture.WaitFor(() => Snapshot(drive).Waiting.Any(call =>
                call.Reason.EndsWith($"{paused[^2]} and {paused[^1]} do not answer", StringComparison.Ordinal)));
            string screen = Bfs("top", drive + "/d/unknown", "--interval", "0.1");
            Assert.Matches(@"of process \d+ has waited [\d.]+ s: no quorum", screen);
            Assert.Matches(@"\bread\b", screen);
            Assert.Contains($"process {_programs[1].Id} (flock)", MountPoints.UsersOf(drive));
        }
        finally
        {
            Cluster.Work("/", $"kill -CONT {replicas}");
        }
        ClusterFixture.WaitFor(() => Snapshot(drive).Waiting is [{ Cause: WaitCause.Lock }]);
    }

    private Process Launch(string script)
    {
        _programs.Add(Cluster.Launch("bash", "-c", script));
        return _programs[^1];
    }

    private RelaySnapshot Snapshot(string drive) => LocalRelays.SnapshotsAsync(Cluster.Files, Cluster.Config,
        s_patience).GetAwaiter().GetResult().Single(snapshot => snapshot.MountPoint == drive);

    private DriveSessions? Sessions() => SessionQuery.AskAsync(Cluster.Config, s_patience).GetAwaiter().GetResult();
}
