using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Nodes;

namespace BfsTests.Replication.Liars;

/// <summary>
/// A replica's VIEW-CHANGE (§3.2.4) does not depend on earlier restarts or log rotations: a batch that prepared there
/// may have committed, and with one faulty replica it may be the only one to report that.
/// </summary>
public sealed class SaidAfterRestartTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(ClusterMode.Bft, 20)]
    [InlineData(ClusterMode.BftPk, 4)]
    public void A_view_change_names_the_same_prepared_batches_after_a_restart(ClusterMode mode, int seeds)
    {
        seeds *= TestSize.Of(1, longRun: 2);
        int said = 0;
        for (int seed = 0; seed < seeds; seed++)
        {
            said += Compare(mode, seed);
        }
        Assert.InRange(said, seeds / 2, int.MaxValue);
    }

    /// <summary>
    /// Views change and messages are lost; then a replica leaves its view twice, before and after a restart.
    /// </summary>
    /// <returns>How much had prepared there.</returns>
    private static int Compare(ClusterMode mode, int seed)
    {
        var random = new BfsSim.SimRandom((ulong)seed);
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            Mode = mode,
            CheckpointPeriod = 4,
            LogSize = 8,
            WindowSize = 4,
            KeyRefreshMillis = 0,
            WatchdogSeconds = 0,
            ViewRotationCheckpoints = 0,
        }).Start();
        int lossPerMille = random.Choose(50, 200, 400), one = random.Below(4);
        Func<int, int, byte[], bool> lossy = (to, from, _) => to > 3 || from > 3 || !random.PerMille(lossPerMille);
        cluster.Filter = lossy;
        var disk = new SimDisk();
        for (int step = 0; step < 40; step++)
        {
            if (cluster.Clients[0].FreeSlots > 0)
            {
                _ = cluster.Invoke(Add);
            }
            cluster.Pass(random.Choose(1_000, 30_000, 300_000), 10_000);
            if (random.PerMille(100))
            {
                cluster.Replicas[random.Below(4)].LeaveView();
            }
            if (cluster.Replicas[one].StableCheckpoint > disk.SavedCheckpoint && random.PerMille(500))
            {
                Save(cluster, one, disk);
            }
        }
        for (int i = 0; i < 200 && !cluster.Replicas[one].ViewActive; i++)
        {
            cluster.Pass(10_000);
        }
        if (!cluster.Replicas[one].ViewActive)
        {
            return 0;
        }
        if (cluster.Replicas[one].StableCheckpoint > disk.SavedCheckpoint)
        {
            Save(cluster, one, disk);
        }
        MemoryVoteLog log = cluster.Logs[one].Copy();
        View view = cluster.Replicas[one].View;
        string[] before = Leave(cluster, one);
        cluster.Logs[one] = log;
        cluster.Stores[one].SaveView(view);
        cluster.Restart(one, disk.Load(Replica.StateBytes(cluster.Config)));
        Replica next = cluster.Replicas[one];
        Assert.Equal((view, true, false), (next.View, next.ViewActive, next.IsSilent));
        Assert.Equal((seed, string.Join("; ", before)), (seed, string.Join("; ", Leave(cluster, one))));
        return before.Length;
    }

    /// <summary>Rotates the log, as its host does at a stable checkpoint.</summary>
    private static void Save(InMemoryCluster cluster, int replica, SimDisk disk)
    {
        disk.Save(cluster.Pages[replica], cluster.Replicas[replica].StableCheckpoint);
        cluster.Replicas[replica].RestartLog();
    }

    /// <summary>The P of its VIEW-CHANGE, which is not delivered.</summary>
    private static string[] Leave(InMemoryCluster cluster, int replica)
    {
        string[]? said = null;
        cluster.Filter = (_, from, message) =>
        {
            if (from == replica && said is null && ViewChange.TryParse(message, cluster.Config, out ViewChange left))
            {
                said = new string[left.PreparedCount];
                for (int i = 0; i < said.Length; i++)
                {
                    ViewChangeEntry p = left.Prepared(i);
                    said[i] = $"{p.Seq} {p.View} {p.Digest.ToString()[..8]}";
                }
            }
            return false;
        };
        cluster.Replicas[replica].LeaveView();
        cluster.Run();
        Assert.NotNull(said);
        return said;
    }
}
