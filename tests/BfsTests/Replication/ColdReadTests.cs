using BfsCore;
using BfsCore.Engine.Clients;
using BfsCore.State;
using BfsTests.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>Requests meet pages that only the disks have.</summary>
public sealed class ColdReadTests : IDisposable
{
    private const int Families = 40, Period = 4, FamilyBytes = PagedState.Fanout * PagedState.PageBytes;
    private const byte Fill = 0, Add = 1, Copy = 2, Refer = 3;

    private readonly InMemoryCluster _cluster;
    private readonly List<SlowImage> _images = [];
    private bool _readsAreRepeatable = true;

    public ColdReadTests()
    {
        _cluster = new InMemoryCluster(c => c with
        {
            CheckpointPeriod = Period,
            LogSize = 2 * Period,
            ScrubPagesPerSecond = 0,
            SlotsPerClient = 32,
            PreferredQuorums = false,
            ServiceStateBytes = Families * FamilyBytes,
        }, service: _ => new FamilyService(this));
        _cluster.Replicas.ForEach(r => r.RestartLog());
        for (int i = 0; i < _cluster.Config.N; i++)
        {
            _images.Add(new SlowImage(_cluster.Pages[i].PageCount));
            _cluster.Restart(i, _images[i].State);
        }
        _cluster.Start();
        for (int i = 0; i < Period; i++)
        {
            Assert.NotNull(_cluster.Invoke([Fill, 0]));
        }
        foreach (SlowImage image in _images)
        {
            image.Save();
            image.EvictFrom(image.State.PageCount - ((Families - 1) * PagedState.Fanout));
        }
    }

    private int Completed => _cluster.Results[0].Completed.Count - Period;

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(Copy)]
    [InlineData(Refer)]
    public void A_cold_read_waits_aside_while_other_requests_are_served(byte read)
    {
        _cluster.Settle = false;
        long tag = _cluster.Results[0].NextTag;
        Assert.Null(_cluster.Invoke([read, 7], readOnly: true));
        // Only the replica that sends the result needs the content of a page that it refers to.
        Assert.Equal(read == Copy ? 4 : 1, _images.Sum(image => image.Queued.Count));

        _cluster.Settle = true;
        Assert.NotNull(_cluster.Invoke([read, 0], readOnly: true, client: 1));
        Assert.NotNull(_cluster.Invoke([Add, 0], client: 1));
        EndLoads();
        Assert.Equal(8, _cluster.Results[0].Completed[tag][0]);
        Assert.Equal((0, 0), (_images.Sum(image => image.PagesWaitedFor), _cluster.Clients[0].ReadOnlyRetries));
    }

    [Fact]
    public void A_client_with_many_cold_reads_leaves_room_for_another()
    {
        const int Reads = ColdReads.MaxLoadingPerClient + 8;
        _cluster.Settle = false;
        for (byte family = 1; family <= Reads; family++)
        {
            Assert.Null(_cluster.Invoke([Copy, family], readOnly: true));
        }
        Assert.Null(_cluster.Invoke([Copy, Families - 1], readOnly: true, client: 1));
        Assert.All(_images, image => Assert.Equal(ColdReads.MaxLoadingPerClient + 1, image.Queued.Count));

        EndLoads();
        Assert.Equal((ColdReads.MaxLoadingPerClient, 1), (Completed, _cluster.Results[1].Completed.Count));
        EndLoads();
        Assert.Equal((Reads, 0), (Completed, _images.Sum(image => image.PagesWaitedFor)));
    }

    [Fact]
    public void A_service_is_interrupted_only_if_it_allows_that()
    {
        _readsAreRepeatable = false;
        Assert.NotNull(_cluster.Invoke([Copy, 7], readOnly: true));
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.Counters.ReadsSetAside));
    }

    [Fact]
    public void An_ordered_request_is_preloaded_once_the_state_is_cold_and_never_waits_for_the_load()
    {
        Assert.Equal(8, _cluster.Invoke([Add, 7])![0]);
        Assert.All(_images, image => Assert.Empty(image.Queued));
        Assert.Equal(10, _cluster.Invoke([Add, 9])![0]);
        Assert.All(_images, image => Assert.Single(image.Queued));
        EndLoads();
        Assert.All(_images, image => Assert.False(image.State.IsDamaged));
    }

    private void EndLoads()
    {
        _images.ForEach(image => image.EndLoads());
        _cluster.Run();
    }

    /// <summary>An operation's second byte names a family, whose first page is the result.</summary>
    private sealed class FamilyService(ColdReadTests test) : IService
    {
        private StateRegion _state = null!;

        bool IService.ReadsAreRepeatable => test._readsAreRepeatable;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation[0] >= Copy;

        void IService.Preload(ReadOnlySpan<byte> operation, int version) => _state.Preload(operation[1] * FamilyBytes);

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            long offset = operation[1] * FamilyBytes;
            for (int family = 0; family < Families && operation[0] == Fill; family++)
            {
                _state.Modify<int>(family * FamilyBytes) = family + 1;
            }
            if (operation[0] == Add)
            {
                _state.Modify<int>(offset + sizeof(int))++;
            }
            if (operation[0] == Refer && context.ResultPages is { } pages)
            {
                pages.Place(0, offset);
            }
            else
            {
                _state.Read(offset, PagedState.PageBytes).CopyTo(result);
            }
            return PagedState.PageBytes;
        }
    }
}
