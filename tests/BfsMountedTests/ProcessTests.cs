using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using BfsCore;
using BfsCore.Platform;
using BfsCore.Supervisor;

namespace BfsTests.Mounted;

/// <summary>
/// The processes of a replica: its recovery monitor, its key holder and itself (§4.2); whichever of them dies.
/// </summary>
[Collection("Operating")]
public sealed class ProcessTests : ClusterTest
{
    private static readonly ReplicaId s_victim = new(2);

    private int? Monitor => ProcessLock.HolderOf(Cluster.Files.MonitorLock(s_victim));

    private int? Holder => ProcessLock.HolderOf(Cluster.Files.KeyHolderLock(s_victim));

    private int? Replica => Cluster.PidOf(s_victim.Value);

    private string Log => File.ReadAllText(Cluster.Files.LogFile(s_victim));

    private IReadOnlyList<RecoveryRecord> Records => RecoveryJournal.Read(Cluster.Files.Recoveries(s_victim), out _);

    private static int ParentOf(int pid) =>
        int.Parse(File.ReadAllText($"/proc/{pid}/stat").Split(") ")[1].Split(' ')[1], null);

    private static string ThreadName(string task)
    {
        try
        {
            return File.ReadAllText(task + "/comm");
        }
        catch (IOException)
        {
            return "ended";
        }
    }

    /// <summary>There its process has the identifier 0, which to kill(2) means the caller's process group.</summary>
    [RootFact]
    public void A_replica_is_stopped_from_another_PID_namespace_only_through_its_monitor()
    {
        Cluster.Start("--size", "64M", "--no-rep");
        var only = new ReplicaId(0);
        CommandResult Stop() => Cluster.Run("setsid", "--wait", "unshare", "--pid", "--fork", "--mount-proc",
            ClusterFixture.Program, "replica", "stop", "0");
        Stop().Succeeded();
        Assert.Null(Cluster.PidOf(0));

        Bfs("replica", "start", "0");
        ClusterFixture.Kill(ProcessLock.HolderOf(Cluster.Files.MonitorLock(only))!.Value);
        CommandResult refused = Stop();
        Assert.Equal(1, refused.ExitCode);
        Assert.Contains("runs in another PID namespace", refused.Error);
        Assert.NotNull(Cluster.PidOf(0));
    }

    [Fact]
    public void The_key_is_in_a_process_of_its_own_and_all_end_together()
    {
        Borrow();
        Assert.Equal((Monitor, Monitor), (ParentOf(Holder!.Value), ParentOf(Replica!.Value)));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite,
            File.GetUnixFileMode(Cluster.Files.KeyHolderSocket(s_victim))
            & File.GetUnixFileMode(Cluster.Files.MonitorSocket(s_victim)));
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute,
            File.GetUnixFileMode(Cluster.Files.Replica(s_victim)));
        // Nobody but the replica is let in, not even the same user.
        using (Socket socket = UnixSockets.TryConnect(Cluster.Files.KeyHolderSocket(s_victim))!)
        {
            Assert.Equal(0, socket.Receive(new byte[100]));
        }
        // Nor through the runtime's diagnostics socket and debugger pipes.
        Assert.All((int?[])[Monitor, Holder], pid => Assert.DoesNotContain(
            Directory.GetDirectories($"/proc/{pid}/task").Select(ThreadName),
            name => name.StartsWith(".NET EventPipe", StringComparison.Ordinal)
                || name.StartsWith(".NET Debug", StringComparison.Ordinal)));
        Bfs("replica", "stop", "2");
        Assert.Equal((null, null, null), (Monitor, Holder, Replica));
    }

    [Fact]
    public void A_replica_without_its_key_holder_is_started_again_with_a_new_one()
    {
        string drive = BorrowDrive();
        (int replica, int holder) = (Replica!.Value, Holder!.Value);
        ClusterFixture.Kill(holder);
        ClusterFixture.WaitFor(() => Replica is { } now && now != replica && Holder is { } other && other != holder);
        Assert.Contains("the key holder has gone", Log);
        Bfs("status", "--wait", "60");
        Assert.Equal("still\n", Cluster.Work(drive, "echo still > file; cat file"));
    }

    [Fact]
    public void A_killed_replica_is_started_although_its_monitor_has_not_seen_the_exit_yet()
    {
        Borrow();
        int killed = Replica!.Value;
        // The monitor sees the exit when the last writer has closed the replica's output.
        using var output = new FileStream($"/proc/{killed}/fd/1", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        ClusterFixture.Kill(killed);
        using Process start = Cluster.Launch(ClusterFixture.Program, "cluster", "start");
        start.WaitForExit(TimeSpan.FromSeconds(3));
        output.Close();
        string errors = start.StandardError.ReadToEnd();
        start.WaitForExit();
        Assert.True(start.ExitCode == 0, errors);
        Assert.NotNull(Replica);
    }

    [Fact]
    public void A_replica_whose_monitor_was_killed_goes_on_and_can_be_stopped()
    {
        Borrow();
        int replica = Replica!.Value;
        ClusterFixture.Kill(Monitor!.Value);
        Assert.Equal(replica, Replica);
        CommandResult recover = Cluster.Bfs("recover", "2");
        Assert.Equal(1, recover.ExitCode);
        Assert.Contains("runs without its recovery monitor", recover.Error);
        Assert.Contains("runs already", Cluster.Bfs("replica", "start", "2").Error);
        Bfs("replica", "stop", "2");
        Assert.Null(Replica);
        // The key holder goes with the replica that it served.
        ClusterFixture.WaitFor(() => Holder is null);
        Bfs("replica", "start", "2");
        Assert.NotNull(Monitor);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void Concurrent_starts_start_a_cluster_once()
    {
        Borrow();
        Bfs("cluster", "stop");
        Process[] starts = [.. Enumerable.Range(0, 2)
            .Select(_ => Cluster.Launch(Path.Combine(Repository.Root, "bfs"), "cluster", "start"))];
        foreach (Process start in starts)
        {
            string said = start.StandardOutput.ReadToEnd() + start.StandardError.ReadToEnd();
            start.WaitForExit();
            Assert.True(start.ExitCode == 0, said);
            start.Dispose();
        }
        Assert.All(TestedCluster.All, i => Assert.NotNull(Cluster.PidOf(i)));
    }

    [Fact]
    public void A_key_that_others_may_read_is_refused_with_what_to_do()
    {
        Cluster.Init("--size", "64M");
        File.SetUnixFileMode(Cluster.Files.ReplicaKey(s_victim), UnixFileMode.UserRead | UnixFileMode.OtherRead);
        CommandResult result = Cluster.Bfs("replica", "start", "2");
        Assert.Equal(1, result.ExitCode);
        Assert.Contains("chmod 600", result.Error);
        Assert.Equal((null, null, null), (Monitor, Holder, Replica));
    }

    /// <summary>§4.3.2: the copy of the code is compared with the digests in the read-only memory.</summary>
    [Fact]
    public void A_program_that_was_tampered_with_is_not_run()
    {
        Borrow();
        var program = new InstalledProgram(Cluster.Files, s_victim, ClusterFixture.ReplicaFile);
        ClusterFixture.Kill(Replica!.Value);
        File.Copy(program.ProgramEntry, Cluster.PathOf("right"));
        File.Delete(program.ProgramEntry);
        File.WriteAllText(program.ProgramEntry, "a Trojan horse");
        string output = Bfs("replica", "start", "2");
        string name = ClusterFixture.ReplicaFile;
        Assert.Contains($"program file {name} of replica 2 is not the installed one (changed): it was restored",
            output);
        Assert.Contains("is not the installed one", Log);
        Assert.Equal(File.ReadAllBytes(Cluster.PathOf("right")), File.ReadAllBytes(program.ProgramEntry));
        RecoveryRecord record = Assert.Single(Records);
        Assert.Equal(("start", "repaired"), (record.Cause, record.Outcome));
        TamperedFile file = Assert.Single(record.ProgramFiles);
        Assert.Equal((name, "changed", "a Trojan horse"),
            (file.Name, file.Problem, File.ReadAllText(file.SavedAs!)));
        Assert.Contains($"{name} changed", Bfs("recoveries"));
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_newer_program_is_installed_when_a_stopped_replica_is_started()
    {
        Borrow();
        var program = new InstalledProgram(Cluster.Files, s_victim, ClusterFixture.ReplicaFile);
        string newer = Cluster.PathOf("newer");
        Cluster.Work("/", $"cp -r '{program.MonitorDirectory}' '{newer}'; rm '{newer}/manifest.sha256'; chmod u+w "
            + $"'{newer}'/*; echo {{}} > '{newer}/settings.json'");
        Bfs("replica", "stop", "2");
        string output = Cluster.Work("/",
            $"BFS_HOME='{Cluster.Home}' BFS_REPLICA='{newer}' '{Repository.Root}/bfs' replica start 2");
        Assert.Contains("replica 2: a newer version of the program is installed", output);
        Assert.Equal(ProgramManifest.Of(newer, ClusterFixture.ReplicaFile).Digest,
            ProgramManifest.TryRead(program.ManifestFile)!.Digest);
        // It is no tampering.
        Assert.Empty(Records);
        Assert.Contains("manifest.sha256: OK", Cluster.Work(program.MonitorDirectory, "sha256sum --quiet -c "
            + "manifest.sha256 && echo manifest.sha256: OK"));
        // The next start installs the usual program again.
        Cluster.Stop(2);
    }

    [Fact]
    public void A_monitor_takes_any_bytes()
    {
        Borrow();
        foreach (byte[] bytes in (byte[][])[[0, 255, (byte)'\n'], [.. Encoding.UTF8.GetBytes("{}\n")],
            [.. Encoding.UTF8.GetBytes("null\n")],
            [.. Enumerable.Repeat((byte)'x', 5000)], [(byte)'{'],
                [.. Encoding.UTF8.GetBytes("{\"command\":\"frob\",\"force\":1}\n")]])
        {
            using Socket socket = UnixSockets.TryConnect(Cluster.Files.MonitorSocket(s_victim))!;
            socket.Send(bytes);
            socket.Shutdown(SocketShutdown.Send);
            byte[] answer = new byte[1000];
            int length = 0;
            try
            {
                length = socket.Receive(answer);
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionReset)
            {
                // Closed with bytes of ours unread.
            }
            string said = Encoding.UTF8.GetString(answer, 0, length);
            Assert.True(length == 0 || said.Contains("does not know that command", StringComparison.Ordinal), said);
        }
        Bfs("replica", "stop", "2");
    }
}
