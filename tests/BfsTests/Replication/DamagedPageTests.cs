using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>A replica starts from a good image with one damaged page, and meets that page at a bad moment.</summary>
public sealed class DamagedPageTests : IDisposable
{
    private const int Victim = 2, Period = 4, DamagedPage = 101;

    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-damaged-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    /// <summary>The batch changes a good page first.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_batch_that_meets_a_damaged_page_counts_as_not_executed(bool isLearned)
    {
        var services = new PageByPageService[4];
        using InMemoryCluster cluster = NewCluster(i => services[i] = new PageByPageService(readsOnOpen: false));
        cluster.Replicas[Victim].RestartLog();
        using StateFile image = SaveAndDamage(cluster);
        cluster.Restart(Victim, image.State);
        cluster.Run();
        Replica victim = cluster.Replicas[Victim];
        Assert.Equal(0, victim.Counters.PagesDamaged);

        bool mayFetch = false;
        cluster.Filter = (to, from, m) => m.Tag() switch
        {
            MessageTag.Commit or MessageTag.Prepare => to != Victim || !isLearned,
            MessageTag.Fetch => from != Victim || mayFetch,
            _ => true,
        };
        Assert.NotNull(cluster.Invoke([0, DamagedPage]));
        cluster.Pass(1_000_000);
        Assert.True(services[Victim].IsInOperation);
        Assert.Equal((1L, new SeqNum(Period)), (victim.Counters.PagesDamaged, victim.LastExecuted));

        mayFetch = true;
        cluster.Pass(3_000_000);
        StateCheckingTests.AssertWhole(cluster, Victim);
    }

    /// <summary>The log begins at zero, so it could rebuild an image that is unusable. This one is not.</summary>
    [Fact]
    public void A_replica_starts_whose_service_opens_on_a_damaged_page()
    {
        using InMemoryCluster cluster = NewCluster(_ => new PageByPageService(readsOnOpen: true));
        using StateFile image = SaveAndDamage(cluster);
        cluster.Restart(Victim, image.State);
        Assert.False(cluster.Replicas[Victim].StateIsWhole);
        cluster.Pass(3_000_000);
        Assert.Equal(1, cluster.Replicas[Victim].Counters.PagesFetched);
        StateCheckingTests.AssertWhole(cluster, Victim);
    }

    private static InMemoryCluster NewCluster(Func<int, IService> service)
    {
        var cluster = new InMemoryCluster(
            c => c with { CheckpointPeriod = Period, LogSize = 2 * Period, ScrubPagesPerSecond = 0 }, service: service);
        cluster.Replicas.ForEach(r => r.RestartLog());
        cluster.Start();
        for (int i = 0; i < Period; i++)
        {
            Assert.NotNull(cluster.Invoke([0, DamagedPage]));
        }
        return cluster;
    }

    /// <summary>The service's pages are compared with their digests only when they are used.</summary>
    private StateFile SaveAndDamage(InMemoryCluster cluster)
    {
        long size = cluster.Pages[Victim].SizeBytes, library = size - cluster.Config.ServiceStateBytes;
        using (StateFile file = StateFile.Open(_directory, size))
        {
            cluster.Pages[Victim].Read(0, (int)size).CopyTo(file.State.Modify(0, (int)size));
            file.State.TakeCheckpoint(new SeqNum(Period));
            file.Save(new SeqNum(Period));
        }
        using (FileStream image = File.OpenWrite(Path.Combine(_directory, "state.image")))
        {
            image.Position = library + (DamagedPage * PagedState.PageBytes) + 100;
            image.WriteByte(77);
        }
        return StateFile.Open(_directory, size, new StateFileOptions(ComparedBytes: library));
    }

    /// <summary>Each byte of an operation names a page, whose counter is incremented.</summary>
    private sealed class PageByPageService(bool readsOnOpen) : IService
    {
        private StateRegion _state = null!;

        /// <summary>The last operation was begun and not finished.</summary>
        public bool IsInOperation { get; private set; }

        public void Open(StateRegion state)
        {
            _state = state;
            if (readsOnOpen)
            {
                _ = state.Get<long>(DamagedPage * PagedState.PageBytes);
            }
        }

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            IsInOperation = true;
            foreach (byte page in operation)
            {
                _state.Modify<long>(page * PagedState.PageBytes)++;
            }
            IsInOperation = false;
            return 0;
        }
    }
}
