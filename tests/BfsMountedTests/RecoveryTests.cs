using System.Collections.Concurrent;
using System.Diagnostics;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Platform;
using BfsCore.Supervisor;

namespace BfsTests.Mounted;

/// <summary>
/// Proactive recovery (§4.3.2) as operators and the watchdog start it; programs on the drive notice nothing.
/// </summary>
[Collection("Recovering")]
public sealed class RecoveryTests() : ClusterTest(takesFaults: true)
{
    private static readonly string[] s_phases =
    [
        "save state", "verify program", "reboot", "restore state", "estimation", "request", "check and fetch",
        "check all pages",
    ];

    private Process? _work;

    private protected override void CleanUp()
    {
        if (_work is { HasExited: false })
        {
            _work.Kill(entireProcessTree: true);
        }
        _work?.Dispose();
    }

    private string End => Cluster.PathOf("end");

    private IReadOnlyList<RecoveryRecord> Records(int id) =>
        RecoveryJournal.Read(Cluster.Files.Recoveries(new ReplicaId(id)), out _);

    /// <summary>Writes files and reads them back until <see cref="EndWork"/>, with short pauses.</summary>
    private void StartWork(string drive) => _work = Cluster.Launch("bash", "-c", $$"""
        set -euo pipefail; cd '{{drive}}'; mkdir work
        i=0
        while [ ! -e '{{End}}' ]; do
          i=$((i + 1)); seq $i $((i + 3000)) > work/$((i % 50)); cmp work/$((i % 50)) <(seq $i $((i + 3000)))
          sleep 0.1
        done
        echo $i
        """);

    /// <returns>How many files were written.</returns>
    private int EndWork()
    {
        File.WriteAllText(End, "");
        string output = _work!.StandardOutput.ReadToEnd();
        _work.WaitForExit();
        Assert.True(_work.ExitCode == 0, _work.StandardError.ReadToEnd());
        return int.Parse(output, null);
    }

    private string Recover(int id) => Cluster.Recover(id).Succeeded().Output;

    private void Failed(int code, string message, params string[] arguments)
    {
        CommandResult result = Cluster.Bfs(arguments);
        Assert.Equal(code, result.ExitCode);
        Assert.Contains(message, result.Error);
    }

    [Fact]
    public void Each_replica_in_turn_recovers_under_load()
    {
        string drive = Cluster.Start("--size", "256M", "--data", "pages").Mount();
        // Pages have digests from the next checkpoint on.
        Cluster.Work(drive, "head -c 6000000 /dev/urandom > large; sync .");
        Cluster.PassCheckpoint(drive);
        StartWork(drive);
        for (int id = 0; id < TestedCluster.N; id++)
        {
            int pid = Cluster.PidOf(id)!.Value;
            CommandResult result = Cluster.Recover(id).Succeeded();
            Assert.NotEqual(pid, Cluster.PidOf(id));
            Assert.All(s_phases, phase => Assert.Contains(phase, result.Output, StringComparison.Ordinal));
            RecoveryRecord record = Assert.Single(Records(id));
            Assert.Equal(("operator", "recovered", null), (record.Cause, record.Outcome, record.Error));
            Assert.Equal(s_phases, record.Phases.Select(p => p.Name));
            Assert.True(record.StateSaved);
            Assert.InRange(record.PagesChecked, 1000, long.MaxValue);
            Assert.Equal(0, record.PagesCorrupt);
            Assert.InRange(record.RequestSeq, 1, record.Point);
            Assert.InRange(record.Bound, 1, record.Point);
            Assert.Contains("uid", record.Who);
            Assert.True(record.HandedOver == (record.ViewBefore % TestedCluster.N == id), $"{record}");
            Assert.True(record.ViewAfter >= record.ViewBefore, $"{record}");
        }
        Assert.InRange(EndWork(), 1, int.MaxValue);
        Bfs("status", "--wait", "60");
        Assert.Equal(TestedCluster.N,
            Bfs("recoveries", "--json").Split('\n', StringSplitOptions.RemoveEmptyEntries).Length);
    }

    private const string FillDirectory =
        "mkdir d; for i in $(seq 40); do head -c 100000 /dev/urandom > d/f$i; done; sync .; cat d/* | sha256sum";

    /// <summary>
    /// §4.3.2: the state may be corrupt; reads stay right meanwhile, and the damage is named and repaired.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Damaged_memory_is_named_repaired_and_kept()
    {
        string drive = Cluster.Start("--size", "256M").Mount();
        string before = Cluster.Work(drive, FillDirectory);
        // Pages have digests, by which damage is known, from the next checkpoint on.
        Cluster.PassCheckpoint(drive);
        DamageMemory(Cluster.PidOf(2)!.Value, 2000);
        Assert.Equal(before, Cluster.Work(drive, "cat d/* | sha256sum"));
        string output = Recover(2);
        RecoveryRecord record = Records(2).Single(r => r.Cause == "operator");
        Assert.InRange(record.PagesCorrupt, 100, 2000);
        Assert.Equal(record.PagesCorrupt, record.CorruptPages.Count);
        Assert.Contains(record.CorruptPages, p => p.What?.Contains("of inode", StringComparison.Ordinal) == true
            && p.What.Contains("(/d/f", StringComparison.Ordinal));
        Assert.Contains("(/d/f", output);
        // The damaged bytes are there: for each page its number and 4096 bytes; twice, if scrubbing found it just
        // before.
        long saved = record.SavedPages.Sum(path => new FileInfo(path).Length);
        Assert.Equal(0, saved % (8 + 4096));
        Assert.InRange(saved / (8 + 4096), record.PagesCorrupt, 2 * record.PagesCorrupt);
        Assert.Equal(before, Cluster.Work(drive, "cat d/* | sha256sum"));
        Cluster.PassCheckpoint(drive);
    }

    /// <summary>Nobody reads the file, and scrubbing is turned off.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Damage_on_disk_is_named_and_repaired_while_the_replica_serves()
    {
        Cluster.Init("--size", "64M", "--data", "pages");
        Cluster.Configure(config => config with { ScrubPagesPerSecond = 0 });
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        Cluster.Work(drive, "head -c 2000000 <(yes needle) > file; sync .");
        Cluster.PassCheckpoint(drive);
        Bfs("replica", "stop", "2");
        Cluster.Work(Cluster.Files.Replica(new ReplicaId(2)), """
            at=$(grep -abo -m 100000 needle state.image | tail -1 | cut -d: -f1)
            printf N | dd of=state.image bs=1 seek=$at conv=notrunc status=none
            """);
        Bfs("replica", "start", "2");
        Assert.Contains("(/file)", Recover(2));
        Assert.Equal(1, Assert.Single(Records(2)).PagesCorrupt);
        Recover(2);
        Assert.Equal(0, Records(2)[1].PagesCorrupt);
    }

    /// <summary>
    /// Damage that no checkpoint knows of cannot be named; replaying the log repairs it all the same.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void Damaged_memory_above_the_last_checkpoint_is_repaired()
    {
        string drive = Cluster.Start("--size", "256M", "--data", "pages").Mount();
        string before;
        long checkpoint;
        do
        {
            checkpoint = Cluster.LastStableCheckpoint();
            before = Cluster.Work(drive, "head -c 4000000 /dev/urandom > f; sync .; sha256sum < f");
        }
        while (Cluster.LastStableCheckpoint() != checkpoint);
        DamageMemory(Cluster.PidOf(2)!.Value, 2000);
        Assert.Equal(before, Cluster.Work(drive, "sha256sum < f"));
        Recover(2);
        Assert.Equal(before, Cluster.Work(drive, "sha256sum < f"));
        Cluster.PassCheckpoint(drive);
    }

    /// <summary>Whatever is in its files, it comes back.</summary>
    [Fact]
    public void A_replica_that_cannot_start_with_its_state_gets_a_whole_one()
    {
        string drive = BorrowDrive();
        string before = Cluster.Work(drive, "head -c 3000000 /dev/urandom > file; sync .; sha256sum < file");
        string image = Path.Combine(Cluster.Files.Replica(new ReplicaId(2)), "state.image");
        Cluster.Work(drive, $"head -c 4096 /dev/urandom >> '{image}'");
        Assert.Contains("fetched again", Recover(2));
        Assert.Single(Directory.GetDirectories(Cluster.Files.Evidence(new ReplicaId(2)), "state-*"));
        Assert.Equal(before, Cluster.Work(drive, "sha256sum < file"));
        Cluster.PassCheckpoint(drive);
    }

    [Fact]
    public void A_program_that_was_replaced_under_the_running_replica_is_restored()
    {
        Borrow();
        var program = new InstalledProgram(Cluster.Files, new ReplicaId(1), ClusterFixture.ReplicaFile);
        File.Delete(program.ProgramEntry);
        File.WriteAllText(program.ProgramEntry, "a Trojan horse");
        Assert.Contains(ClusterFixture.ReplicaFile, Recover(1));
        Assert.Equal("a Trojan horse",
            File.ReadAllText(Assert.Single(Assert.Single(Records(1)).ProgramFiles).SavedAs!));
    }

    [Fact]
    public void An_impossible_recovery_is_refused()
    {
        Borrow();
        string last = $"{TestedCluster.Last}";
        Failed(2, $"there is no replica 5; they are 0 to {last}", "recover", "5");
        Failed(2, "there is no replica x", "recover", "x");
        Failed(2, "", "recover");
        Bfs("replica", "stop", last);
        Failed(1, $"replica {last} does not run; start it", "recover", last);
        Failed(1, $"replica {last} cannot be reached", "recover", "1");
        Assert.Empty(Records(1));
        // The rest are a quorum: the operator may insist.
        Bfs("recover", "1", "--force");
        Bfs("replica", "start", last);
        Assert.Contains("no recoveries yet", Bfs("recoveries", last));
        KillReplica(2);
        Failed(1, "replica 2 does not run", "recover", "2");
    }

    /// <summary>A process that hangs is not asked for ever.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_replica_that_does_not_save_is_ended_by_force_and_recovers()
    {
        Borrow();
        Cluster.Work("/", $"kill -STOP {Cluster.PidOf(2)}");
        Recover(2);
        RecoveryRecord record = Assert.Single(Records(2));
        Assert.Equal(("recovered", false), (record.Outcome, record.StateSaved));
    }

    /// <summary>A monitor that dies in the midst of it: the next start goes on.</summary>
    [Fact]
    public void A_recovery_that_was_cut_short_is_taken_up()
    {
        Borrow();
        Cluster.Work("/", $"kill -STOP {Cluster.PidOf(2)}");
        using Process recover = Cluster.Launch(Path.Combine(Repository.Root, "bfs"), "recover", "2",
            "--force");
        ClusterFixture.WaitFor(() => File.Exists(Cluster.Files.RecoveryMark(new ReplicaId(2))));
        ClusterFixture.Kill(ProcessLock.HolderOf(Cluster.Files.MonitorLock(new ReplicaId(2)))!.Value);
        recover.WaitForExit();
        Assert.Equal(1, recover.ExitCode);
        Assert.Contains("has ended before the recovery did", recover.StandardError.ReadToEnd());
        KillReplica(2);
        Bfs("replica", "start", "2");
        ClusterFixture.WaitFor(() => Records(2).Count == 1);
        Assert.Equal(("unfinished", "recovered"), (Records(2)[0].Cause, Records(2)[0].Outcome));
        ClusterFixture.WaitFor(() => !File.Exists(Cluster.Files.RecoveryMark(new ReplicaId(2))));
    }

    /// <summary>
    /// The watchdog may go off between somebody's look at a replica that is down and their start of it.
    /// </summary>
    [Fact]
    public async Task Starting_a_replica_whose_recovery_has_begun_waits_for_it()
    {
        Borrow();
        KillReplica(2);
        // The rest are no quorum: the recovery lasts until the start has been answered with a first line.
        string others = Cluster.PidsOf(TestedCluster.All.Except([2]).TakeLast(TestedCluster.F + 1));
        Cluster.Work("/", $"kill -STOP {others}");
        string monitor = Cluster.Files.MonitorSocket(new ReplicaId(2));
        var said = new ConcurrentQueue<string?>();
        Task<MonitorLine?>? start = null;
        // The recovery has started once it reports its first phase.
        Task<MonitorLine?> recovery =
            MonitorConnection.SendAsync(monitor, new MonitorCommand { Command = MonitorCommand.Recover, Force = true },
            _ => start ??= MonitorConnection.SendAsync(monitor, new MonitorCommand { Command = MonitorCommand.Start },
                line => said.Enqueue(line.Text)));
        ClusterFixture.WaitFor(() => !said.IsEmpty);
        Cluster.Work("/", $"kill -CONT {others}");
        Assert.Null((await recovery)!.Error);
        MonitorLine? started = await start!;
        Assert.Equal((true, null, Cluster.PidOf(2)), (started!.Done, started.Error, started.Pid));
        Assert.Equal(["replica 2 is recovering, which starts it"], said);
        Assert.Equal("recovered", Assert.Single(Records(2)).Outcome);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void The_watchdog_recovers_one_replica_after_the_other()
    {
        Cluster.Init("--size", "64M");
        Cluster.Configure(config => config with { WatchdogSeconds = 16 });
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        StartWork(drive);
        ClusterFixture.WaitFor(() => TestedCluster.All
            .All(id => Records(id).Any(r => r is { Cause: "watchdog", Outcome: "recovered" })));
        Assert.InRange(EndWork(), 1, int.MaxValue);
        var all = TestedCluster.All.SelectMany(Records).OrderBy(r => r.Time).ToList();
        for (int i = 1; i < all.Count; i++)
        {
            Assert.True(all[i].Time >= all[i - 1].Time.AddMilliseconds(all[i - 1].TotalMillis - 1),
                "two recovered at the same time");
        }
    }

    /// <summary>Flips bits in the mapping of a replica's state; root may.</summary>
    private void DamageMemory(int pid, int bytes)
    {
        // Parts of it that are not saved yet may be mapped as plain memory: any other says where the whole begins.
        string line = File.ReadAllLines($"/proc/{pid}/maps")
            .First(l => l.EndsWith("/state.image", StringComparison.Ordinal));
        long start = Convert.ToInt64(line.Split('-')[0], 16) - Convert.ToInt64(line.Split(' ')[2], 16);
        // Where files are: behind the tables, which are mostly holes that damage would not be noticed in.
        const long Length = 4_000_000;
        long from = ReplyTable.SizeFor(Cluster.Config) + (4_143 * 4096);
        var random = new Random(4);
        using FileStream memory = new($"/proc/{pid}/mem", FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite, 1);
        for (int i = 0; i < bytes; i++)
        {
            memory.Position = start + from + random.NextInt64(Length);
            int value = memory.ReadByte();
            memory.Position--;
            memory.WriteByte((byte)(value ^ (1 << random.Next(8))));
        }
    }

    /// <summary>
    /// §4.3.3, pitfall 42: a fault blocks a recovery. An alarm is raised, and the recovery completes once it can.
    /// </summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_recovery_that_cannot_end_raises_an_alarm_is_given_up_and_ends_by_itself_later()
    {
        Cluster.Init("--size", "64M");
        Cluster.Configure(config => config with { RecoveryAlarmSeconds = 1 });
        Bfs("cluster", "start");
        string drive = Cluster.Mount();
        Cluster.Work(drive, "for i in $(seq 200); do echo $i > file; done");
        foreach (int other in TestedCluster.All.Except([2]))
        {
            Cluster.Bfs("fault", "cut", $"{other}", "2").Succeeded();
        }
        CommandResult recover = Cluster.Recover(2);
        Assert.Equal(1, recover.ExitCode);
        Assert.Contains("ALARM", recover.Output + recover.Error);
        Assert.Contains("goes on trying", recover.Output + recover.Error);
        Assert.Equal([2], Cluster.Status().GetProperty("alarms").EnumerateArray().Select(a => a.GetInt32()));
        Assert.Contains("ALARM", Cluster.Bfs("status").Output);
        Cluster.Work(drive, "echo works > file");
        RecoveryRecord record = Assert.Single(Records(2));
        Assert.Equal(("failed", true), (record.Outcome, record.Alarm));

        Cluster.Bfs("fault", "heal").Succeeded();
        // A checkpoint that becomes stable ends it.
        Cluster.PassCheckpoint(drive);
        Cluster.Bfs("status", "--wait", "60").Succeeded();
        ClusterFixture.WaitFor(() => Cluster.Status() is var status
            && status.GetProperty("alarms").GetArrayLength() == 0
            && status.GetProperty("replicas")[2].GetProperty("recovery").GetProperty("phase")
                .GetString() == "recovered");
        Cluster.AwaitCheck("recovery", HealthLevel.Ok, "");
    }
}
