using BfsCore;
using BfsCore.Platform;

namespace BfsTests.Mounted;

/// <summary>
/// A test on real processes. It starts a cluster of its own, or borrows its collection's, which saves several seconds
/// of processor time.
/// </summary>
[Trait("Category", "Mounted")]
public abstract class ClusterTest : IDisposable
{
    /// <summary>Where a vote log's header has the boot id of the system that wrote it.</summary>
    private const int BootIdAt = 16;

    private readonly bool _takesFaults;
    private ClusterFixture? _own;
    private ClusterFixture? _borrowed;
    private SharedCluster? _lender;

    private protected ClusterTest(bool takesFaults = false) => _takesFaults = takesFaults;

    private protected ClusterFixture Cluster =>
        _borrowed ?? (_own ??= new ClusterFixture { TakesFaults = _takesFaults });

    private protected string RelayLog => File.ReadAllText(Path.Combine(Cluster.Files.Clients, "relay.log"));

    public void Dispose()
    {
        try
        {
            CleanUp();
        }
        finally
        {
            _own?.Dispose();
        }
        if (TestContext.Current.TestState?.Result != TestResult.Failed)
        {
            _lender?.TakeBack();
        }
        GC.SuppressFinalize(this);
    }

    /// <summary>Runs after each test, while the cluster is still there.</summary>
    private protected virtual void CleanUp()
    {
    }

    /// <summary>Makes <see cref="Cluster"/> the <see cref="SharedCluster"/>.</summary>
    /// <param name="mountOptions">Those of each mount that the test needs.</param>
    /// <returns>The mount points.</returns>
    private protected string[] Borrow(params string[] mountOptions)
    {
        _lender = TestContext.Current.GetFixture<SharedCluster>().AsTask().Result!;
        (_borrowed, string[] drives) = _lender.Lend(mountOptions);
        return drives;
    }

    private protected string BorrowDrive(string options = "rw") => Borrow(options)[0];

    private protected (string First, string Second) BorrowTwoDrives(string options = "rw")
    {
        string[] drives = Borrow(options, options);
        return (drives[0], drives[1]);
    }

    /// <summary>The output of a command that must succeed.</summary>
    private protected string Bfs(params string[] arguments) => Cluster.Bfs(arguments).Succeeded().Output;

    /// <summary>The output of "bfs status" once it says so: on a busy machine replicas may answer too late.</summary>
    private protected string AwaitStatusText(int exitCode, string text, params string[] options)
    {
        CommandResult? status = null;
        ClusterFixture.WaitFor(() =>
        {
            status = Cluster.Bfs(["status", .. options]);
            return status.ExitCode == exitCode
                && string.Join(' ', status.Output.Split()).Contains(text, StringComparison.Ordinal);
        });
        return status!.Output;
    }

    /// <summary>The process that serves the first mount, or a later one.</summary>
    private protected int Relay(int mount = 0) =>
        ProcessLock.HolderOf(Cluster.Files.ClientLock(new ClientId(Limits.FirstClientId + mount)))!.Value;

    private protected void KillReplica(int id) => ClusterFixture.Kill(Cluster.PidOf(id)!.Value);

    /// <summary>Unmounts, stops all replicas, starts them and mounts again.</summary>
    private protected void RestartEverything(string drive, params string[] mountOptions)
    {
        Bfs("unmount", drive);
        Bfs("cluster", "stop");
        Assert.All(Cluster.Config.Replicas, replica => Assert.Null(Cluster.PidOf(replica.Id.Value)));
        Bfs("cluster", "start");
        Bfs(["mount", drive, .. mountOptions]);
    }

    /// <summary>Makes the logs of these replicas look as if the machine had booted since they were written.</summary>
    private protected void ForgetBoot(int[] replicas) => SetBoot(replicas, Guid.NewGuid());

    private protected void SetBoot(int[] replicas, Guid boot)
    {
        foreach (string log in replicas.SelectMany(id => Directory.GetFiles(Cluster.Files.Replica(new(id)), "votes.*")))
        {
            using FileStream file = File.Open(log, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            file.Position = BootIdAt;
            file.Write(boot.ToByteArray());
        }
    }

    private protected static void SkipUnlessRoot(string because) =>
        Assert.SkipUnless(Environment.IsPrivilegedProcess, $"only root {because}");
}
