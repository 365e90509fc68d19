using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Supervisor;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting.Recovery;

/// <summary>A replica that cannot start tells its monitor why, and blames its state only for what is in it.</summary>
public sealed class StartFailureTests : IDisposable, IControlChannel
{
    private static readonly ReplicaId s_id = new(0);

    private readonly TempDirectory _temp = new();
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _config;
    private ControlLine? _said;

    public StartFailureTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        _config = LocalCluster.Ensure(_temp.Path, new ClusterPlan { ServiceStateBytes = 2 << 20, Clients = 1 });
        Open(_ => new EchoService());
    }

    public void Dispose() => _temp.Dispose();

    void IControlChannel.Attach(EventLoop loop, Action<ControlLine> onLine) => Assert.Fail("it is never run");

    void IControlChannel.Send(ControlLine line) => _said = line;

    /// <summary>The command that starts a replica gives up after a minute without a line.</summary>
    [Fact]
    [Trait("Category", "Long")]
    public void A_long_start_says_that_it_is_still_reading()
    {
        using var file = new LongFile(_temp.File("slow"));
        file.Resize(1);
        Open(_ =>
        {
            for (int reads = 0; _said is null && reads < 1200; reads++)
            {
                file.Read(0, new byte[1]);
                Thread.Sleep(100);
            }
            return new EchoService();
        });
        Assert.Equal((ControlLine.Progress, "still reading its state and its log"), (_said?.Kind, _said?.Texts?[0]));
    }

    [Fact]
    public void A_failure_of_the_environment_is_not_blamed_on_the_state()
    {
        using (new UdpClient(new IPEndPoint(IPAddress.Loopback, _config.Replicas[0].Port)))
        {
            Assert.Null(CauseOfFailure());
        }
        using (File.Open(InReplica("state.image"), FileMode.Open, FileAccess.Read, FileShare.None))
        {
            Assert.Null(CauseOfFailure());
        }
        Assert.Null(CauseOfFailure(_ => throw new BfsAssertException("a bug of the service")));
        ClusterFile.Write(_directory.ClusterFile, _config with { ServiceStateBytes = 1 << 20 });
        Assert.Null(CauseOfFailure());
        ClusterFile.Write(_directory.ClusterFile, _config);
        File.Delete(_directory.ReplicaKey(s_id));
        Assert.Null(CauseOfFailure());
    }

    [Fact]
    public void Damaged_files_are_blamed_on_the_state()
    {
        File.WriteAllBytes(_directory.StableStore(s_id), new byte[8192]);
        Assert.Equal(ControlLine.DamagedState, CauseOfFailure());
        File.Delete(_directory.StableStore(s_id));
        File.AppendAllText(InReplica("state.image"), "too long");
        Assert.Equal(ControlLine.DamagedState, CauseOfFailure());
    }

    [Fact]
    public void A_new_cluster_does_not_overwrite_the_keys_of_one_that_has_lost_its_file()
    {
        string key = File.ReadAllText(_directory.ReplicaKey(s_id));
        File.Delete(_directory.ClusterFile);
        Assert.Throws<ClusterFileException>(() => LocalCluster.Ensure(_temp.Path));
        Assert.Equal(key, File.ReadAllText(_directory.ReplicaKey(s_id)));
        // A machine that only mounts the drive.
        Array.ForEach(Directory.GetDirectories(_temp.Path, "replica-*"), path => Directory.Delete(path, true));
        Array.ForEach(Directory.GetFiles(_directory.Keys, "replica-*"), File.Delete);
        Assert.Throws<ClusterFileException>(() => LocalCluster.Ensure(_temp.Path));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_replica_whose_disk_is_not_mounted_waits_for_a_command(bool isLink)
    {
        string path = _directory.Replica(s_id);
        Directory.Move(path, _temp.File("disk"));
        if (isLink)
        {
            Directory.CreateSymbolicLink(path, _temp.File("mount point"));
        }
        else
        {
            Directory.CreateDirectory(path);
        }

        Assert.Contains("bfs replica start 0",
            Assert.Throws<ReplicaStartException>(() => Open(_ => new EchoService())).Message, StringComparison.Ordinal);
        Directory.CreateDirectory(_temp.File("mount point"));
        Assert.Throws<ReplicaStartException>(() => Open(_ => new EchoService()));
        Assert.Empty(Directory.GetFileSystemEntries(path));

        Assert.True(ExpectedState.AcceptLoss(_directory, _config, s_id));
        Open(_ => new EchoService());
        Assert.True(File.Exists(_directory.StartedMark(s_id)));
    }

    [Fact]
    public void No_command_starts_a_replica_blank_below_the_mount_point_of_its_disk()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "only root mounts disks");
        string path = _directory.Replica(s_id), disk = _temp.File("disk");
        Directory.Move(path, disk);
        Directory.CreateDirectory(path);
        Run("mount", "--bind", disk, path);
        try
        {
            Open(_ => new EchoService());
        }
        finally
        {
            Run("umount", "--lazy", path);
        }
        Assert.False(ExpectedState.AcceptLoss(_directory, _config, s_id));
        Assert.Contains("is not mounted at",
            Assert.Throws<ReplicaStartException>(() => Open(_ => new EchoService())).Message, StringComparison.Ordinal);

        static void Run(string program, params string[] arguments)
        {
            using var process = System.Diagnostics.Process.Start(program, arguments);
            process.WaitForExit();
            Assert.Equal(0, process.ExitCode);
        }
    }

    [Fact]
    public void A_replica_whose_directory_was_moved_away_starts_blank()
    {
        Directory.Move(_directory.Replica(s_id), _temp.File("away"));
        Open(_ => new EchoService());
        Assert.True(File.Exists(InReplica("state.meta")));
    }

    /// <summary>Reading the start of a process's memory fails with EIO.</summary>
    [Fact]
    public void Unreadable_files_count_as_damaged()
    {
        const string Unreadable = "/proc/self/mem";
        Assert.Null(ProgramManifest.TryRead(Unreadable));
        Assert.Contains("damaged", Assert.Throws<ClusterFileException>(() => new FileCounter(Unreadable)).Message,
            StringComparison.Ordinal);
        File.Delete(InReplica("state.meta"));
        File.CreateSymbolicLink(InReplica("state.meta"), Unreadable);
        Assert.Null(new StateFiles(_directory.Replica(s_id)).FirstMismatch(_config));
    }

    [Fact]
    public void A_replica_with_a_damaged_counter_continues_above_its_earlier_values()
    {
        ulong aMinuteAgo = (ulong)DateTimeOffset.UtcNow.AddMinutes(-1).ToUnixTimeSeconds() << 16;
        File.WriteAllBytes(_directory.SignerCounter(s_id), new byte[16]);
        using var signer = FileSigner.ForReplica(_directory, _config, s_id);
        ulong next = signer.NextCounter();
        Assert.InRange(next, aMinuteAgo, new FileCounter(_directory.SignerCounter(s_id)).Next());
    }

    private string InReplica(string name) => Path.Combine(_directory.Replica(s_id), name);

    private void Open(Func<ClusterConfig, IService> create) =>
        new RunningReplica(_directory, s_id, new ServiceDefinition("test", create), NullLogger.Instance, this,
            new ReplicaStart { HoldsKey = true }).Dispose();

    private string? CauseOfFailure(Func<ClusterConfig, IService>? create = null)
    {
        Exception failure = Assert.ThrowsAny<Exception>(() => Open(create ?? (_ => new EchoService())));
        Assert.Equal((ControlLine.Failed, failure.Message), (_said?.Kind, _said?.Problem));
        return _said!.Cause;
    }
}
