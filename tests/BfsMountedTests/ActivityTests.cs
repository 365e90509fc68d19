using System.Diagnostics;
using System.Text.Json;
using BfsClient.Commands.Mounts;
using BfsClient.Commands.Relays;
using BfsClient.Mount.Statistics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Sessions;

namespace BfsTests.Mounted;

/// <summary>"bfs top", "bfs sessions" and the log of waiting calls, on real mounts.</summary>
[Trait("Category", "Mounted")]
[Collection("Mounted")]
public sealed class ActivityTests : IDisposable
{
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(20);

    private readonly ClusterFixture _cluster = new();
    private readonly List<Process> _programs = [];

    private ClusterConfig Config => ClusterFile.Read(_cluster.Files.ClusterFile);

    private string Log => File.ReadAllText(Path.Combine(_cluster.Files.Clients, MountCommand.LogName));

    public void Dispose()
    {
        foreach (Process program in _programs)
        {
            program.Kill(entireProcessTree: true);
            program.Dispose();
        }
        _cluster.Dispose();
    }

    /// <summary>One story, because a cluster and its mounts cost more than all of these checks.</summary>
    [Fact]
    public void An_operator_sees_the_work_who_holds_a_lock_and_why_calls_hang()
    {
        string first = _cluster.Start("--size", "64M").Mount("first");
        _cluster.Work(first, "mkdir d; head -c 300000 /dev/zero > d/f; for i in $(seq 60); do : > d/lock$i; done");
        Assert.Equal(300_000, Snapshot(first).BytesWritten);
        ClusterFixture.WaitFor(() =>
        {
            _cluster.Work(first, ": > again; rm again");
            return Sessions() is { Clients: [{ IsMounted: true, HasDelegation: true, Host: null }] };
        });
        Assert.True(Snapshot(first).HasDelegation);

        string second = _cluster.Mount("second");
        _cluster.Work(second, "cat d/f > /dev/null");
        Assert.True(Snapshot(second) is { BytesRead: 300_000, CacheMisses: > 0 });
        Process holder = SeeLocks(first, second);
        SeeOutage(second);

        holder.Kill();
        ClusterFixture.WaitFor(() => _programs.TrueForAll(program => program.HasExited));
        ClusterFixture.WaitFor(() => Log.Contains("the wait for a lock is over", StringComparison.Ordinal));
        _cluster.Bfs("unmount", second).Succeeded();
        ClusterFixture.WaitFor(() => Sessions() is { Clients.Count: 1 });
    }

    private Process SeeLocks(string first, string second)
    {
        // So many that a report has several chunks.
        Process holder = Launch($"cd {first}/d; for f in lock*; do exec {{fd}}< $f; flock $fd; done; exec sleep 600");
        ClusterFixture.WaitFor(() => Sessions()?.Clients.Sum(client => client.Locks) == 60);
        Launch($"exec flock {second}/d/lock7 true");
        ClusterFixture.WaitFor(() => Log.Contains(
            $"(client-1024 on {Environment.MachineName}) holds a lock on /d/lock7", StringComparison.Ordinal));
        Assert.Matches(@"second: lock of process \d+ has waited \d\d+ s: client 1024 ", Log);

        // A machine with nothing but a replica's key.
        var elsewhere = new ClusterDirectory(_cluster.PathOf("elsewhere"));
        Directory.CreateDirectory(elsewhere.Keys);
        File.Copy(_cluster.Files.ClusterFile, elsewhere.ClusterFile);
        File.Copy(_cluster.Files.ReplicaKey(new ReplicaId(2)), elsewhere.ReplicaKey(new ReplicaId(2)));
        JsonElement list = default;
        ClusterFixture.WaitFor(() =>
        {
            // On a busy machine replicas may answer too late.
            CommandResult result = _cluster.Bfs("sessions", "--json", "--cluster", elsewhere.Path);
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
        string replicas = _cluster.PidsOf(paused);
        _cluster.Work("/", $"kill -STOP {replicas}");
        try
        {
            Launch($"exec mkdir {drive}/new");
            ClusterFixture.WaitFor(() => Snapshot(drive).Waiting.Any(call =>
                call.Reason.EndsWith($"{paused[^2]} and {paused[^1]} do not answer", StringComparison.Ordinal)));
            string screen = _cluster.Bfs("top", drive + "/d/unknown", "--interval", "0.1").Succeeded().Output;
            Assert.Matches(@"of process \d+ has waited [\d.]+ s: no quorum", screen);
            Assert.Matches(@"\bread\b", screen);
            Assert.Contains($"process {_programs[1].Id} (flock)", MountPoints.UsersOf(drive));
        }
        finally
        {
            _cluster.Work("/", $"kill -CONT {replicas}");
        }
        ClusterFixture.WaitFor(() => Snapshot(drive).Waiting is [{ Cause: WaitCause.Lock }]);
    }

    private Process Launch(string script)
    {
        _programs.Add(_cluster.Launch("bash", "-c", script));
        return _programs[^1];
    }

    private RelaySnapshot Snapshot(string drive) => LocalRelays.SnapshotsAsync(_cluster.Files, Config, s_patience)
        .GetAwaiter().GetResult().Single(snapshot => snapshot.MountPoint == drive);

    private DriveSessions? Sessions() => SessionQuery.AskAsync(Config, s_patience).GetAwaiter().GetResult();
}
