using System.Text;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>Signed changes that the service executes, a size and a command, hold on every path to a state.</summary>
public sealed class ResizeTests : IDisposable
{
    private const long Founding = 1 << 20, SecondMicros = 1_000_000;

    /// <summary>The tree keeps its height; gains a level; gains three, two of them transparent.</summary>
    private const long Little = 2 << 20, Deeper = 32 << 20, Huge = 128L << 30;

    private readonly Recorder[] _services = new Recorder[4];
    private readonly AdministeredCluster _a;

    public ResizeTests() => _a = new(period: 8, service: i => _services[i] = new Recorder());

    public void Dispose() => _a.Dispose();

    [Theory]
    [InlineData("replay", Deeper)]
    [InlineData("replay without member files", Deeper)]
    [InlineData("image", Huge)]
    [InlineData("lagging", Little)]
    [InlineData("lagging", Huge)]
    [InlineData("lost disk", Deeper)]
    [InlineData("lost disk", Huge)]
    [InlineData("replaced", Huge)]
    [InlineData("recovery", Deeper)]
    public void Every_path_to_the_state_executes_a_size_and_a_command_once(string path, long size)
    {
        _a.Work(1);
        if (path == "lagging")
        {
            _a.Cluster.Ended.Add(3);
        }
        Make(ChangeOf.Size(size));
        MemberChange command = Make(ChangeOf.Command("delete"u8.ToArray()));
        _a.Send(command);
        _a.Work(path.StartsWith("replay", StringComparison.Ordinal) ? 1 : 30);
        Rejoin(path);
        ClusterCatchesUp();
        AssertAgreed(size, "+delete");
    }

    [Fact]
    public void A_tentative_resize_is_rolled_back()
    {
        ResizeAtReplica3Only();
        _a.Work(30);
        _a.Cluster.Filter = (_, _, _) => true;
        ClusterCatchesUp();
        Assert.Equal([Founding, Deeper, Founding], _services[3].Sizes);
        AssertAgreed(Founding, "");

        _a.SwitchVersion();
        Make(ChangeOf.Size(Little));
        _a.PassCheckpoint();
        AssertAgreed(Little, "+");
    }

    /// <summary>The replica opens the fetched state before it knows the other change.</summary>
    [Fact]
    public void A_tentative_resize_does_not_outlast_the_transfer_of_a_state_with_another_change()
    {
        ResizeAtReplica3Only();
        _a.Work(1);
        _a.Make(AdministeredCluster.Revocation(1));
        _a.Work(30);
        // Either message would undo the tentative batch before the transfer.
        _a.Cluster.Filter = (to, _, message) =>
            to != 3 || message.Tag() is not (MessageTag.NewView or MessageTag.Committed);
        _a.PassCheckpoint();
        _a.Pass(3 * SecondMicros);
        Assert.Equal((true, Founding), (_a.Replicas[3].Counters.PagesFetched > 0, _services[3].SizeBytes));
        _a.Cluster.Filter = (_, _, _) => true;
        ClusterCatchesUp();
        AssertAgreed(Founding, "");
        Assert.Single(_a.Replicas[3].MembersInForce.Changes);
    }

    /// <summary>The replica has content where the checkpoint's tree does not reach.</summary>
    [Fact]
    public void A_replica_whose_tree_is_higher_fetches_a_state_that_has_not_grown()
    {
        _a.LoseDisk(3);
        _a.Work(30);
        var pages = new PagedState(Replica.StateBytes(_a.Founding));
        pages.Reserve(Huge / PagedState.PageBytes);
        pages.Modify(Deeper, 1)[0] = 1;
        pages.Modify(Huge - 1, 1)[0] = 1;
        pages.AmendFirstCheckpoint();
        pages.DistrustAll();
        _a.Cluster.Restart(3, pages, silently: true);
        ClusterCatchesUp();
        AssertAgreed(Founding, "");
        Assert.Equal(2, _a.Replicas[3].Counters.PagesCleared);
    }

    /// <summary>Any digest is that of a transparent node above it.</summary>
    [Fact]
    public void A_liar_cannot_pass_a_root_off_as_its_own_child()
    {
        Make(ChangeOf.Size(Huge));
        _a.LoseDisk(3);
        _a.Work(30);
        int lies = 0;
        _a.Cluster.Filter = (to, _, message) =>
        {
            if (to == 3 && MetaData.TryParse(message, 4, out MetaData data) && data.Level == 0 && lies++ < 2)
            {
                Digest root = _a.Cluster.Pages[0].CheckpointDigest(data.Checkpoint);
                message.AsSpan(MetaData.HeaderBytes).Clear();
                root.Write(message.AsSpan(MetaData.HeaderBytes));
            }
            return true;
        };
        _a.Boot(3);
        _a.Pass(2 * SecondMicros);
        Assert.Equal((3, _a.Replicas[0].StableDigest), (lies, _a.Replicas[3].StableDigest));
    }

    [Fact]
    public void The_space_that_replicas_report_may_exceed_the_founding_size()
    {
        Make(ChangeOf.Size(Huge));
        _a.Replicas.ForEach(replica => replica.TellSpace(Deeper));
        _a.Pass(SecondMicros);
        Assert.Equal(Deeper, _a.Replicas[0].SpaceLimit);
    }

    [Theory]
    [InlineData(Founding)]
    [InlineData(Founding / 2)]
    [InlineData(-4096)]
    [InlineData(Little + 1)]
    [InlineData(ClusterConfig.MaxServiceStateBytes + 4096)]
    public void Replicas_refuse_a_size_that_is_not_larger_or_not_possible(long size)
    {
        _a.Send(_a.SignNext(ChangeOf.Size(size)));
        _a.Work(1);
        Assert.All(_a.Replicas, replica => Assert.Empty(replica.MembersInForce.Changes));
    }

    [Fact]
    public void A_size_that_no_replica_can_hold_is_not_ordered_until_they_can()
    {
        int attempts = 0;
        _a.Cluster.Pages.ForEach(pages => pages.Grower = _ => throw new StateGrowthException($"{++attempts}"));
        MemberChange change = Make(ChangeOf.Size(Deeper));
        _a.Send(change);
        _a.Work(1);
        Assert.Equal((4, Founding), (attempts, _services[0].SizeBytes));

        _a.Cluster.Pages.ForEach(pages => pages.Grower = null);
        _a.Pass(5 * SecondMicros, 100_000);
        _a.Send(change);
        AssertAgreed(Deeper, "+");
    }

    [Theory]
    [InlineData(2, 3)]
    [InlineData(0, 1)]
    public void A_size_that_no_quorum_can_hold_changes_nothing_and_ends_no_view(int first, int second)
    {
        LimitGrowth(first, second);
        MemberChange change = Make(ChangeOf.Size(Deeper));
        Assert.Equal([true, true], [_a.Replicas[first].Health.CannotGrow, _a.Replicas[second].Health.CannotGrow]);
        _a.Pass(6 * SecondMicros, 100_000);
        _a.Work(1);
        Assert.All(_a.Replicas, replica => Assert.Equal(0, replica.View.Value));

        // The proposal has lapsed.
        _a.Cluster.Pages.ForEach(pages => pages.Grower = null);
        _a.Pass(6 * SecondMicros, 100_000);
        AssertAgreed(Founding, "");
        _a.Send(change);
        AssertAgreed(Deeper, "+");
    }

    [Fact]
    public void A_backup_without_room_does_not_vote_for_a_size()
    {
        LimitGrowth(3);
        int votes = 0;
        _a.Cluster.Filter = (to, from, message) =>
        {
            MessageTag tag = message.Tag();
            votes += from == 3 && tag == MessageTag.Prepare ? 1 : 0;
            // It would learn the batch, and exit.
            return to != 3 || tag != MessageTag.Committed;
        };
        Make(ChangeOf.Size(Deeper));

        Assert.Equal([Deeper, Deeper, Deeper, Founding], _services.Select(service => service.SizeBytes));
        Assert.Equal(0, votes);
    }

    [Fact]
    public void The_drive_continues_if_a_replica_fails_after_its_reservation()
    {
        LimitGrowth(3);
        _a.Cluster.Filter = (_, from, message) => from != 2 || message.Is(MessageTag.Request);
        Make(ChangeOf.Size(Deeper));
        _a.Cluster.Ended.Add(2);

        Assert.NotNull(_a.Add(timeoutMicros: 120 * SecondMicros));
        Assert.All(_services, service => Assert.Equal(Founding, service.SizeBytes));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void A_liar_cannot_stand_in_for_the_reservations_of_others(int copies)
    {
        MemberChange change = _a.SignNext(ChangeOf.Size(Deeper));
        byte[] statement = new byte[ReservationStatement.SizeBytes];
        ReservationStatement.Write(statement, Deeper, _a.Cluster.Now.WallNanos);
        byte[] request = SignedByReplica1(copies == 0 ? MemberRequest.Write(change.Bytes.Span)
            : ResizeRequest.Write([.. Enumerable.Range(0, copies).Select(_ => SignedByReplica1(statement))],
                change.Bytes.Span));
        SeqNum before = _a.Replicas[0].LastCommitted;
        _a.Cluster.Inject(0, 1, request);
        _a.Pass(SecondMicros);

        Assert.True(_a.Replicas[0].LastCommitted > before);
        AssertAgreed(Founding, "");
    }

    [Fact]
    public void Version_8_executes_a_size_without_reservations()
    {
        using var earlier = new AdministeredCluster(speaks: 8);
        earlier.Cluster.Filter = (_, from, message) =>
            from == 0 || !message.Is(MessageTag.Request);
        earlier.Send(earlier.SignNext(ChangeOf.Size(Little)));

        Assert.All(earlier.Replicas, replica => Assert.Equal(Little, replica.MembersInForce.SizeBytes));
    }

    [Fact]
    public void A_service_that_is_no_drive_keeps_its_size()
    {
        _a.Replicas.ForEach(replica => replica.ServiceGrows = false);
        Make(ChangeOf.Size(Deeper));
        _a.Work(1);
        AssertAgreed(Founding, "");
    }

    private MemberChange Make(MemberChange draft)
    {
        _a.Changes.Add(_a.SignNext(draft));
        _a.Send(_a.Changes[^1]);
        return _a.Changes[^1];
    }

    private void LimitGrowth(params int[] replicas) => Array.ForEach(replicas,
        replica => _a.Cluster.Pages[replica].Grower = _ => throw new StateGrowthException("the disk is full"));

    private byte[] SignedByReplica1(byte[] operation)
    {
        byte[] request = new byte[Request.SizeFor(operation.Length, _a.Founding.Format) + Request.SignatureBytes];
        int size = Request.Write(request, _a.Founding.Format, new ClientId(1), 0, readOnly: false, 0,
            _a.Replicas[1].Keys.NextCounter(), Request.AllReplicas, RequestFlags.None, operation);
        Request.MarkSigned(request, size);
        _a.Replicas[1].Keys.SignRequest(request);
        return request;
    }

    private void ResizeAtReplica3Only()
    {
        _a.Work(1);
        _a.Cluster.Filter = (to, _, message) => message.Tag() switch
        {
            MessageTag.Prepare => to == 3,
            MessageTag.ViewChange => false,
            _ => true,
        };
        _a.Send(_a.SignNext(ChangeOf.Size(Deeper)));
        Assert.Equal([Founding, Founding, Founding, Deeper], _services.Select(service => service.SizeBytes));

        // The others forget the change, and go on without the replica that has executed it.
        _a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        _a.FailPower(0, 1, 2);
        _a.Boot(0, 1, 2);
    }

    private void Rejoin(string path)
    {
        if (path is "replay without member files" or "lost disk")
        {
            _a.MemberFiles[3].Clear();
        }
        switch (path)
        {
            case "lagging":
                _a.Cluster.Ended.Remove(3);
                break;
            case "lost disk":
                _a.LoseDisk(3);
                _a.Boot(3);
                break;
            case "replaced":
                _a.Replace(3);
                break;
            case "image" or "recovery":
                _a.SaveImage(3);
                _a.Restart(3, recover: path == "recovery");
                break;
            default:
                _a.Restart(3);
                break;
        }
    }

    private void ClusterCatchesUp()
    {
        _a.Pass(3 * SecondMicros);
        _a.PassCheckpoint();
        _a.Pass(SecondMicros);
    }

    private void AssertAgreed(long size, string executed)
    {
        Assert.True(_a.Replicas.DistinctBy(replica => replica.StableDigest).Count() == 1, _a.ToString());
        Assert.All(_services, service => Assert.Equal((size, executed), (service.SizeBytes, service.Executed)));
    }

    /// <summary>Counts at both ends of its region, and lists the operations that no client has sent.</summary>
    private sealed class Recorder : IService
    {
        private const int ListAt = 16;

        private StateRegion _state = null!;

        public List<long> Sizes { get; } = [];

        public long SizeBytes => _state.SizeBytes;

        public string Executed => Encoding.ASCII.GetString(_state.Read(ListAt, _state.Get<int>(8)));

        public long? SpaceUsed => 0;

        public void Open(StateRegion state)
        {
            Assert.Equal(Founding, state.FoundingBytes);
            _state = state;
            Sizes.Add(state.SizeBytes);
        }

        public void StateReplaced() { }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (context.Client == default)
            {
                ReadOnlySpan<byte> text = operation.IsEmpty ? "+"u8 : operation;
                text.CopyTo(_state.Modify(ListAt + _state.Get<int>(8), text.Length));
                _state.Modify<int>(8) += text.Length;
            }
            _state.Modify<long>(SizeBytes - sizeof(long))++;
            BitConverter.TryWriteBytes(result, ++_state.Modify<long>(0));
            return sizeof(long);
        }
    }
}
