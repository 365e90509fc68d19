using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.Storage;
using BfsCore.Storage.Log;
using BfsSim;
using BfsSim.Nodes;
using BfsSim.Storage;
using BfsTests.Health;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;
using OpenMode = BfsCore.Storage.OpenMode;

namespace BfsTests.State;

/// <summary>What a replica's start makes of files that are missing or old.</summary>
public sealed class ReplicaStartTests : IDisposable
{
    private readonly Simulation _simulation = new(1, adjust: options => options with
    {
        Files = false,
        Replicas = 4,
        CheckpointPeriod = 4,
        LogSize = 8,
        WindowSize = 2,
        MaxBatchRequests = 1,
        Operations = 60,
        ReadsPerMille = 0,
        LossPerMille = 0,
        FaultyReplicas = 0,
        FaultyClients = 0,
        Outages = 0,
        Partitions = 0,
        OneWayCuts = 0,
        Restarts = 0,
        Recoveries = 0,
        Intrusions = 0,
        ViewRotationCheckpoints = 0,
        ViewChangeTimeoutMillis = 60_000,
        HealMicros = 60_000_000,
    });

    private ReplicaNode Node => _simulation.Replicas[1];

    private SimFileSystem Files => Node.Disk.Files;

    public void Dispose() => _simulation.Dispose();

    [Fact]
    public void A_power_failure_after_a_clean_stop_loses_nothing()
    {
        SeqNum committed = RunAndStop();
        Node.Disk.FailPower(PowerLoss.All);
        Assert.Equal(committed, Node.Disk.DurableThrough);
        Node.Restart();
        Assert.Equal((committed, false), (Node.Replica.LastCommitted, Node.Replica.IsSilent));
    }

    [Fact]
    public void The_start_of_a_recovery_computes_no_digests()
    {
        RunAndStop();
        using ReplicaStorage storage = Node.Disk.OpenStorage(Node.Disk.StartProcess(), recovers: true, _ => { });
        Assert.Equal((true, 0), (storage.Pages.LastCheckpoint.Value > 0, storage.Saver.PagesChecked));
    }

    [Fact]
    public void Scrubbing_continues_where_it_has_stopped()
    {
        RunAndStop();
        ScrubProgress before = Node.Scrubbing;
        Assert.True(before is { PagesChecked: > 0 } or { LastCompleted: not null });
        Node.Restart(recover: true);
        Assert.Equal(before with { PagesInPass = 0 }, Node.Scrubbing with { PagesInPass = 0 });
    }

    [Fact]
    public void A_full_check_ends_only_after_the_fragments()
    {
        using var played = new PlayedStores();
        played.Attach(0, 1, 2, 3);
        played.Pass(seconds: 2);
        played.Damage(replica: 1, slot: 1);
        _simulation.Run();
        Node.Scrubber.Fragments = played.Stores[1].Scrubber;
        Node.CheckEverything();
        _simulation.RunUntil(long.MaxValue, () => !Node.IsChecking);
        Assert.Equal(1, played.Stores[1].Health.Damaged);
    }

    [Fact]
    public void A_power_failure_between_the_stop_and_the_start_of_a_recovery_counts()
    {
        RunAndStop();
        Node.Disk.FailPower(PowerLoss.All);
        Node.Restart(recover: true);
        Assert.True(Node.Replica.IsSilent);
    }

    [Fact]
    public void A_replica_without_a_log_is_blank_and_one_that_lost_the_end_is_not()
    {
        RunAndStop();
        Node.Restart();
        for (int i = 0; i < 20; i++)
        {
            Node.Crash();
            Node.Disk.FailPower(PowerLoss.Some);
            Node.Restart();
            Assert.Equal((true, false), (Node.Replica.IsSilent, Node.Replica.IsBlank));
        }
        Node.Crash();
        Files.Remove(IsLog);
        for (int i = 0; i < 20; i++)
        {
            Node.Restart();
            Assert.Equal((true, true), (Node.Replica.IsSilent, Node.Replica.IsBlank));
            Node.Crash();
            Node.Disk.FailPower(PowerLoss.Some);
        }
    }

    [Fact]
    public void A_log_that_is_older_than_the_image_has_forgotten_votes()
    {
        SimFileSystem old = Backup();
        RunAndStop();
        // A later view in the stable store would tell too.
        Assert.Equal(0, Node.Replica.View.Value);
        Restore(old, "votes.0", "votes.1");
        Node.Restart();
        Assert.True(Node.Replica.IsSilent);
    }

    /// <summary>
    /// Image and log together may be the last copy, and an operator who moved the image may restore it.
    /// </summary>
    [Fact]
    public void Starts_without_the_image_keep_the_log_that_follows_it()
    {
        RunAndStop();
        SimFileSystem backup = Backup();
        Node.Restart();
        Node.Crash();
        ulong generation = Generation();
        Node.Disk.LoseImage();
        Node.Restart();
        Node.Stop();
        Assert.Equal(generation, Generation());
        Restore(backup, "state.image", "state.digests", "state.meta");
        Node.Restart();
        Assert.Equal(_simulation.Replicas[0].Replica.LastCommitted, Node.Replica.LastCommitted);
    }

    /// <summary>With durability in memory a long generation is rotated before it is synced.</summary>
    [Fact]
    public void A_log_that_lost_both_generations_with_the_power_is_not_blank()
    {
        ClusterConfig config = _simulation.Config with { Durability = Durability.Memory };
        var machine = new SimulatedMachine(1);
        using (ReplicaStorage storage = Open())
        {
            VoteLogPowerTests.Append(storage.Votes, "first");
            VoteLogPowerTests.Rotate(storage.Votes, "second");
            machine.Files.SyncAll();
            VoteLogPowerTests.Rotate(storage.Votes, new string('x', 17 << 20));
            storage.Votes.Begin();
        }
        machine.Files.Find("votes.0")!.LoseChanges(sector => sector == 0 ? long.MaxValue : 0);
        machine.FailPower(PowerLoss.None);
        using ReplicaStorage again = Open();
        Assert.True(again.MayHaveLostVotes);
        Assert.NotEmpty(VoteLogPowerTests.Read(again.Votes));

        ReplicaStorage Open() => ReplicaStorage.Open(
            new StorageHost(machine.Start(), SimulatedMachine.Directory, () => 1L << 40), config, recovers: false,
            NullLogger.Instance, _ => { });
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_replica_starts_on_a_full_disk(bool stoppedCleanly)
    {
        SeqNum committed = RunAndStop();
        if (!stoppedCleanly)
        {
            Node.Restart();
            Node.Crash();
        }
        Files.FreeBytes = 0;
        Node.Restart();
        Assert.Equal((false, committed, false), (Node.Crashed, Node.Replica.LastCommitted, Node.Replica.IsSilent));
    }

    [Theory]
    [InlineData("state.journal", 0)]
    [InlineData("state.meta", 0)]
    [InlineData("state.digests", 0)]
    [InlineData("stable.store", 0)]
    [InlineData("stable.store", 1)]
    public void A_replica_starts_with_an_unreadable_file(string name, int page)
    {
        RunAndStop();
        Node.Restart();
        Files.Find("state.journal")!.Reserve(1 << 20);
        for (int start = 0; start < 2; start++)
        {
            Node.Crash();
            Node.Disk.MakeUnreadable(name, page);
            Node.Restart();
            Assert.Equal((false, name != "state.meta"), (Node.Crashed, Node.Replica.StateIsWhole));
        }
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(2, 1)]
    public void A_log_continues_before_an_unreadable_page(int page, int intactRecords)
    {
        var machine = new SimulatedMachine(1);
        using (VoteLogFile log = OpenLog())
        {
            VoteLogPowerTests.Append(log, "first");
            VoteLogPowerTests.Append(log, new string('x', 2 * SimFile.PageBytes));
        }
        machine.Files.Find("votes.0")!.MakeUnreadable(page);

        using VoteLogFile again = OpenLog();
        VoteLogPowerTests.Append(again, "next");
        Assert.True(again.HasLostRecords);
        Assert.Equal(intactRecords + 1, VoteLogPowerTests.Read(again).Count);

        VoteLogFile OpenLog() => VoteLogFile.Open(machine.Start(), SimulatedMachine.Directory);
    }

    /// <summary>A Byzantine cluster counts such a replica among the f; a crash-only one would believe it.</summary>
    [Theory]
    [InlineData(FaultModel.Byzantine, 4, false)]
    [InlineData(FaultModel.Crashes, 3, true)]
    public void A_replica_whose_log_is_damaged_is_blank_in_a_crash_only_cluster(FaultModel model, int n, bool isBlank)
    {
        using var cluster =
            new InMemoryCluster(config => config with { Tolerates = model }, n, speaks: ProtocolVersion.Latest);
        var machine = new SimulatedMachine(1);
        using (ReplicaStorage first = Open())
        {
            new VoteWriter(first.Votes).Mark(VoteRecordKind.Voting, default, default, default);
            VoteLogPowerTests.Append(first.Votes, new string('x', 2 * SimFile.PageBytes));
        }
        machine.Files.Find("votes.0")!.MakeUnreadable(2);

        using ReplicaStorage storage = Open();
        var replica = new Replica(new ReplicaId(1), cluster.Config, storage.Pages, new EchoService(), new NoNetwork(),
            new TestEntropy(1), cluster.KeysOf(1), new MemoryStore(), storage.Votes);
        Assert.Null(storage.ReplayLog(replica));
        Assert.Equal((true, isBlank), (replica.IsSilent, replica.IsBlank));

        ReplicaStorage Open() => ReplicaStorage.Open(
            new StorageHost(machine.Start(), SimulatedMachine.Directory, () => 1L << 40), cluster.Config,
            recovers: false, NullLogger.Instance, _ => { });
    }

    private static bool IsLog(string name) => name.StartsWith("votes.", StringComparison.Ordinal);

    private SeqNum RunAndStop()
    {
        _simulation.Run();
        Node.Stop();
        Assert.True(Node.Disk.SavedCheckpoint.Value > 0);
        return Node.Replica.LastCommitted;
    }

    private ulong Generation()
    {
        SimProcess process = Node.Disk.StartProcess();
        return Enumerable.Range(0, 2).Max(part =>
        {
            using IStorageFile file = process.Open($"votes.{part}", OpenMode.Read);
            return VoteLogHeader.Read(file).Generation;
        });
    }

    private SimFileSystem Backup()
    {
        var backup = new SimFileSystem(new SimRandom(1));
        backup.CopyFrom(Files);
        return backup;
    }

    private void Restore(SimFileSystem backup, params string[] names)
    {
        foreach (string name in names)
        {
            Files.Link(name, backup.Find(name)!.CopyTo(Files));
        }
        Files.SyncAll();
    }
}
