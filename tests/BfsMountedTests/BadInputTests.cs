using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Platform;

namespace BfsTests.Mounted;

/// <summary>
/// Bad input is refused with a message that says what to do and the right exit code, and leaves nothing running.
/// </summary>
[Collection("Operating")]
public sealed class BadInputTests : ClusterTest
{
    [Theory]
    [InlineData("unknown option '--frob'", "--frob")]
    [InlineData("unknown option '--frob'", "mount", "--frob", "/tmp")]
    [InlineData("unknown command or argument 'frob'", "cluster", "frob")]
    [InlineData("'mount'", "mount")]
    [InlineData("--size '3Q' is no size", "cluster", "init", "--size", "3Q")]
    [InlineData("3f+1 replicas", "cluster", "init", "--replicas", "5")]
    [InlineData("3f+1 replicas", "cluster", "init", "--replicas", "-4")]
    [InlineData("3f+1 replicas", "cluster", "init", "--replicas", "100000")]
    [InlineData("name one host", "cluster", "init", "--host", ",")]
    [InlineData("give that with --port", "cluster", "init", "--host", "a:7000")]
    [InlineData("clients must be from 1", "cluster", "init", "--clients", "0")]
    [InlineData("from 1 MiB", "cluster", "init", "--size", "4K")]
    [InlineData("all ports from 1 to 65535", "cluster", "init", "--port", "65534")]
    [InlineData("mount option 'frob': unknown", "mount", "/tmp", "-o", "frob")]
    public void Wrong_usage_ends_with_2(string message, params string[] arguments)
    {
        CommandResult result = Cluster.Bfs(arguments);
        Assert.Equal(2, result.ExitCode);
        Refused(message, result);
        Assert.False(Directory.Exists(Cluster.Home));
    }

    [Fact]
    public void An_overlong_host_name_is_refused() =>
        Wrong_usage_ends_with_2("at most 253 characters", "cluster", "init", "--host", new string('a', 300));

    [Theory]
    [InlineData("no such cluster file; make a cluster with: bfs cluster init", "cluster", "start")]
    [InlineData("no such cluster file", "status")]
    [InlineData("no such cluster file", "mount", "/tmp")]
    [InlineData("nothing is mounted on /usr/share", "unmount", "/usr/share")]
    [InlineData("not a BFS drive", "unmount", "/proc")]
    public void An_impossible_command_ends_with_1(string message, params string[] arguments)
    {
        CommandResult result = Cluster.Bfs(arguments);
        Assert.Equal(1, result.ExitCode);
        Refused(message, result);
    }

    [Fact]
    public void A_damaged_cluster_file_starts_nothing()
    {
        Cluster.Init("--size", "64M");
        string text = File.ReadAllText(Cluster.Files.ClusterFile);
        File.WriteAllText(Cluster.Files.ClusterFile, text[..(text.Length / 2)]);
        foreach (string[] command in (string[][])[["cluster", "start"], ["status"], ["mount", "/tmp"],
            ["cluster", "stop"]])
        {
            CommandResult result = Cluster.Bfs(command);
            Assert.Equal(1, result.ExitCode);
            Refused("cluster.json", result);
        }
        NothingRuns();
    }

    [Fact]
    public void A_port_in_use_is_named_and_the_other_replicas_stopped()
    {
        Cluster.Init("--size", "64M");
        int port = Cluster.Config.Replicas[2].Port;
        using var other = new UdpClient(new IPEndPoint(IPAddress.Loopback, port));
        CommandResult result = Cluster.Bfs("cluster", "start");
        Assert.Equal(1, result.ExitCode);
        Refused($"UDP port {port} on 127.0.0.1 is in use", result);
        Assert.Contains("replica 2 did not start", result.Error);
        NothingRuns();
    }

    [Fact]
    public void A_mount_without_replicas_says_how_to_start_them()
    {
        Cluster.Init("--size", "64M");
        CommandResult result = Cluster.Bfs("mount", Cluster.NewMountPoint("drive"));
        Assert.Equal(1, result.ExitCode);
        Refused($"only 0 of {TestedCluster.N} replicas answer", result);
        Assert.Contains("bfs cluster start", result.Error);
    }

    [Fact]
    public void Mount_points_that_cannot_be_used_are_refused()
    {
        string drive = BorrowDrive(), file = Cluster.PathOf("file");
        File.WriteAllText(file, "");
        Refused("is not a directory", Failed("mount", file));
        Refused("does not exist", Failed("mount", Cluster.PathOf("missing")));
        Refused("is busy", Failed("mount", drive));
        Refused("is in use by process", Failed("mount", "--client", "1024", Cluster.NewMountPoint("second")));
        Refused("drives of this cluster are mounted here", Failed("cluster", "stop"));
        NoRelayBut(1024);
    }

    [Fact]
    [Trait("Category", "Long")]
    public void A_drive_with_fsname_is_unmounted_although_the_default_cluster_is_damaged()
    {
        string drive = Cluster.Start("--size", "64M").Mount("drive", "-o", "fsname=mine");
        byte[] whole = File.ReadAllBytes(Cluster.Files.ClusterFile);
        File.WriteAllText(Cluster.Files.ClusterFile, "{");
        CommandResult unmount = Cluster.Bfs("unmount", drive);
        File.WriteAllBytes(Cluster.Files.ClusterFile, whole);
        Assert.Contains("use: bfs unmount --cluster DIR", unmount.Succeeded().Error);
        Assert.DoesNotContain(drive, File.ReadAllText("/proc/self/mountinfo"));
    }

    [Fact]
    public void A_drive_in_use_is_not_unmounted_and_its_user_is_named()
    {
        string drive = BorrowDrive();
        using var user = Cluster.Launch("bash", "-c", $"cd '{drive}' && exec sleep 300");
        try
        {
            while (new FileInfo($"/proc/{user.Id}/cwd").LinkTarget != drive)
            {
                Assert.False(user.HasExited);
                Thread.Sleep(10);
            }
            Refused($"is in use by process {user.Id}", Failed("unmount", drive));
            Assert.Equal("still here\n", Cluster.Work(drive, "echo still here > file; cat file"));
        }
        finally
        {
            user.Kill();
            user.WaitForExit();
        }
        // Called from within the drive, the command itself is no user.
        Cluster.Work(drive, $"exec '{ClusterFixture.Program}' unmount '{drive}'");
        NoRelayBut(0);
    }

    [Fact]
    public void A_state_of_another_size_is_refused()
    {
        Borrow();
        Cluster.Stop(2);
        ClusterConfig config = Cluster.Config;
        Cluster.Configure(_ => config with { ServiceStateBytes = 32 << 20 });
        Refused("the size of a state cannot change", Failed("cluster", "start"));
        Assert.Null(Cluster.PidOf(2));
        Cluster.Configure(_ => config);
    }

    [Fact]
    public void An_unreplicated_server_has_nobody_to_recover_with_or_to_repair_its_state()
    {
        Cluster.Start("--no-rep", "--size", "64M");
        Assert.Contains("no others to recover with", Failed("recover", "0").Error);
        Assert.NotNull(Cluster.PidOf(0));
        Bfs("cluster", "stop");
        string meta = Path.Combine(Cluster.Files.Replica(new ReplicaId(0)), "state.meta");
        byte[] bytes = File.ReadAllBytes(meta);
        bytes[20] ^= 1;
        File.WriteAllBytes(meta, bytes);
        Refused("there are no other replicas to repair it from", Failed("cluster", "start"));
        NothingRuns();
    }

    [Fact]
    public void A_replica_runs_once()
    {
        Borrow();
        int pid = Cluster.PidOf(2)!.Value;
        Refused($"replica 2 runs already (process {pid})", Failed("replica", "start", "2"));
        Assert.Equal(pid, Cluster.PidOf(2));
        Assert.Contains($"all {TestedCluster.N} replicas of this machine run already", Bfs("cluster", "start"));
        foreach (string unknown in (string[])[$"{TestedCluster.N}", "-1", "two", ""])
        {
            Assert.Equal(2, Cluster.Bfs("replica", "stop", unknown).ExitCode);
            Assert.Equal(2, Cluster.Bfs("replica", "start", unknown).ExitCode);
        }
        Bfs("replica", "stop", "2");
        Assert.Null(Cluster.PidOf(2));
        Refused("replica 2 does not run", Failed("replica", "stop", "2"));
        // One that was killed leaves its files as they were: it starts like any other.
        Bfs("replica", "start", "2");
        // While its output is open, its monitor does not notice its end, as on a busy machine.
        using (FileStream output = File.OpenWrite($"/proc/{Cluster.PidOf(2)}/fd/1"))
        {
            KillReplica(2);
            using var closing = new Timer(_ => output.Dispose(), null, dueTime: 1_000, period: Timeout.Infinite);
            Refused("replica 2 does not run", Failed("replica", "stop", "2"));
        }
        Bfs("replica", "start", "2");
    }

    [Fact]
    public void Status_ends_with_1_without_a_quorum()
    {
        Borrow();
        AwaitStatusText(0, "");
        Bfs("status", "--wait", "60");
        Assert.All(TestedCluster.Spare, id => Cluster.Bfs("replica", "stop", $"{id}").Succeeded());
        AwaitStatusText(0, "");
        Refused("not all replicas have caught up in 1 s", Failed("status", "--wait", "1"));
        Cluster.Stop(TestedCluster.TooMany[0]);
        AwaitStatusText(1, $"{TestedCluster.Quorum - 1} of {TestedCluster.N} replicas can be reached, but "
            + $"{TestedCluster.Quorum} are needed");
    }

    private CommandResult Failed(params string[] arguments)
    {
        CommandResult result = Cluster.Bfs(arguments);
        Assert.Equal(1, result.ExitCode);
        return result;
    }

    private static void Refused(string message, CommandResult result)
    {
        Assert.Contains(message, result.Error);
        // A slow start reports its progress first.
        Assert.Matches(@"\A(replica \d: still .*\n)*bfs: ", result.Error);
        Assert.DoesNotContain("   at ", result.Error);
        Assert.DoesNotContain("Exception", result.Error);
    }

    private void NothingRuns() => Assert.All(TestedCluster.All, i => Assert.Null(Cluster.PidOf(i)));

    private void NoRelayBut(int client) => Assert.All(Enumerable.Range(1024, 8), i =>
        Assert.Equal(i == client, ProcessLock.HolderOf(Cluster.Files.ClientLock(new ClientId(i))) is not null));
}
