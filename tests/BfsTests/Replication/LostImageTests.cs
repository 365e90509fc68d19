using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>Replicas have lost their images but not their logs, and an operator has them vote.</summary>
public sealed class LostImageTests
{
    private const long Second = 1_000_000;

    [Fact]
    public void A_crash_only_primary_keeps_what_only_its_log_has_though_its_transfer_ends_last()
    {
        using AdministeredCluster a = CrashOnly();
        SyncWithout(a, survivor: 1);
        a.Replicas[0].RestartLog();
        a.LoseDisk(2);
        a.Cluster.Stores[2] = new MemoryStore();
        a.Cluster.Observer.Forget();

        a.Cluster.Filter = (to, _, m) => to != 0 || !m.Is(MessageTag.Data);
        a.Restart(1, vote: true);
        a.Restart(0, vote: true);
        a.Restart(2, silently: true, vote: true);
        a.Pass(10 * Second);
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(70 * Second, stepMicros: Second / 10);

        Assert.Equal(22, a.Add(client: 1));
    }

    [Fact]
    public void A_crash_only_replica_tells_the_survivor_which_checkpoint_is_stable()
    {
        using AdministeredCluster a = CrashOnly();
        a.Cluster.Filter = (to, _, m) => to != 1 || !m.Is(MessageTag.Checkpoint);
        a.Work(20);
        a.Pass(Second);
        Assert.Equal((16, 0), (a.Replicas[0].StableCheckpoint.Value, a.Replicas[1].StableCheckpoint.Value));

        a.Cluster.Ended.Add(2);
        a.Replicas[0].RestartLog();
        a.Cluster.Restart(0, Images.Damaged(a.Cluster.Pages[0], bytes => bytes[^1]++), vote: true);
        a.Restart(1, vote: true);
        a.Cluster.Filter = (_, _, _) => true;

        Assert.Equal(21, a.Add(client: 1, timeoutMicros: 120 * Second));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Logs_keep_a_synced_operation_over_an_ordinary_start_in_between(bool powerFails)
    {
        using var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        SyncWithout(a, survivor: 3);
        int[] lost = [0, 1, 2];
        Array.ForEach(lost, i => a.Replicas[i].RestartLog());
        Array.ForEach(lost, i => a.Restart(i, vote: true));
        a.Pass(Second);
        if (powerFails)
        {
            a.FailPower(lost);
        }
        Array.ForEach(lost, i => a.Restart(i, silently: powerFails));
        a.Pass(20 * Second);
        Array.ForEach([3, 0, 1, 2], i => a.Restart(i, vote: true));
        a.Pass(70 * Second, stepMicros: Second / 10);

        Assert.Equal(22, a.Add(client: 1, timeoutMicros: 120 * Second));
    }

    /// <summary>Under --vote it waits for a pause of the drive.</summary>
    [Fact]
    public void An_ordinary_restart_has_a_latecomer_vote_beside_a_busy_client()
    {
        using var a = new AdministeredCluster(firstVersion: ProtocolVersion.Latest);
        a.Work(20);
        a.Pass(Second);
        a.Replicas[2].RestartLog();
        foreach (bool vote in (bool[])[true, false])
        {
            a.Restart(2, vote: vote);
            for (int i = 0; i < 120; i++)
            {
                a.Work(1);
                a.Pass(Second / 2);
            }
        }
        Assert.False(a.Replicas[2].IsSilent, a.ToString());
    }

    private static AdministeredCluster CrashOnly() => new(firstVersion: ProtocolVersion.Latest,
        adjust: config => config with { Tolerates = FaultModel.Crashes, Replicas = [.. config.Replicas.Take(3)] });

    /// <summary>All have checkpoint 16, and only the survivor saves an image. It misses operation 21.</summary>
    private static void SyncWithout(AdministeredCluster a, int survivor)
    {
        a.Work(20);
        a.Pass(Second);
        a.SaveImage(survivor);
        a.Cluster.Ended.Add(survivor);
        Assert.Equal(21, a.Add(kind: RequestKind.Durable));
        a.Pass(Second);
        Assert.Equal(16, a.Replicas[0].StableCheckpoint.Value);
    }
}
