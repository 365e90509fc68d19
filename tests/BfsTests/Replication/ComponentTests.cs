using BfsCore;
using BfsCore.Engine.Administration;
using BfsCore.Engine.Core;
using BfsCore.Engine.Requests;
using BfsCore.Engine.Syncing;
using BfsCore.Engine.Views;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsTests.Replication;

/// <summary>Components of the engine on their own: no cluster, and only what lies below them.</summary>
public sealed class ComponentTests : IDisposable
{
    private readonly LoneCore _lone = new(new ReplicaId(1));

    private ReplicaCore Core => _lone.Core;

    public void Dispose() => _lone.Dispose();

    [Theory]
    [InlineData(4)]
    [InlineData(Limits.MaxReplicas)]
    public void A_roll_call_is_complete_once_all_replicas_have_answered(int n)
    {
        RollCall call = new(new ReplicaId(0), n);
        for (int replica = 1; replica < n; replica++)
        {
            Assert.False(call.IsComplete);
            call.NoteStatus(new ReplicaId(replica));
        }
        Assert.True(call.IsComplete);
    }

    [Theory]
    [InlineData(1, 1, 3, 2)]
    [InlineData(2, 2, 5, 3)]
    [InlineData(1, 0, 2, 1)]
    [InlineData(2, 1, 4, 2)]
    public void Two_quorums_share_a_replica_that_does_not_lie(int missing, int lying, int quorum, int weak)
    {
        var quorums = new Quorums(missing, lying);
        int n = (2 * missing) + lying + 1;

        Assert.Equal((quorum, weak), (quorums.Quorum, quorums.Weak));
        Assert.Equal(n - missing, quorums.Quorum);
        Assert.True((2 * quorums.Quorum) - n > lying);
    }

    [Fact]
    public void A_vote_is_logged_before_it_is_sent_and_a_commit_travels_with_the_next()
    {
        LogEntry first = PrePrepared(1);
        Core.Voter.Cast(Ballot.Prepare, first);
        first.MarkPrepared();
        Core.Voter.Cast(Ballot.Commit, first);
        Assert.Equal(["log PrePrepared #1", "send Prepare", "log Prepared #1"], _lone.TakeEffects());

        Core.Voter.Cast(Ballot.Prepare, PrePrepared(2));

        Assert.Equal(["log PrePrepared #2", "send Commit", "send Prepare"], _lone.TakeEffects());
    }

    [Fact]
    public void A_vote_that_cannot_be_logged_is_not_sent()
    {
        _lone.DiskIsFull = true;

        Assert.Throws<IOException>(() => Core.Voter.Cast(Ballot.Prepare, PrePrepared(1)));
        Assert.Empty(_lone.TakeEffects());
    }

    [Fact]
    public void A_non_voting_replica_casts_no_vote()
    {
        Core.Mode.StopVoting();
        LogEntry entry = PrePrepared(1);
        entry.MarkPrepared();

        Array.ForEach(Enum.GetValues<Ballot>(), ballot => Core.Voter.Cast(ballot, entry, piggyback: false));

        Assert.Empty(_lone.TakeEffects());
        Assert.False(entry.Prepares.Any || entry.Commits.Any);
    }

    [Fact]
    public void A_blank_replica_stays_blank_until_it_votes()
    {
        Core.Mode.BecomeBlank();
        Core.Mode.StopVoting(new SeqNum(8));
        Assert.Equal(VotingMode.Blank, Core.Mode.Voting);

        Core.Mode.ResumeVoting();

        Assert.Equal(VotingMode.Voting, Core.Mode.Voting);
    }

    [Fact]
    public void A_recovery_bounds_the_high_water_mark_until_its_checkpoint_is_stable()
    {
        long size = Core.Config.LogSize;
        Core.Marks.Bound(new SeqNum(size));
        Core.Marks.MakeStable(new SeqNum(size / 2));
        Core.Marks.LiftBoundIfStable();
        Assert.Equal(size, Core.Marks.High.Value);

        Core.Marks.MakeStable(new SeqNum(size));
        Core.Marks.LiftBoundIfStable();

        Assert.Equal(2 * size, Core.Marks.High.Value);
    }

    [Fact]
    public void A_later_request_replaces_the_one_in_its_slot()
    {
        var pending = new PendingRequests(Core);
        pending.Add(_lone.Request(timestamp: 1), 0, proven: false);
        StoredRequest later = pending.Add(_lone.Request(timestamp: 2), 0, proven: false);
        Assert.Equal((later, 1), (pending.Queue.First, pending.Queue.Count));

        pending.Remove(later);

        Assert.Equal((false, 0), (pending.Any, Core.Pool.InUseBytes));
    }

    [Fact]
    public void At_the_primary_a_request_takes_over_the_turn_of_the_one_that_it_replaces()
    {
        using var primary = new LoneCore(new ReplicaId(0));
        var pending = new PendingRequests(primary.Core);
        pending.Add(primary.Request(timestamp: 1), 0, proven: false);
        pending.Add(primary.Request(timestamp: 1, slot: 1), 0, proven: false);
        StoredRequest later = pending.Add(primary.Request(timestamp: 2), 0, proven: false);
        Assert.Same(later, pending.Queue.First);
    }

    [Fact]
    public void A_second_vote_of_a_replica_does_not_replace_its_first()
    {
        Digest first = ContentDigest.Of("first"u8), second = ContentDigest.Of("second"u8);
        var votes = new VoteSet(Core.N);
        Assert.True(votes.Add(new ReplicaId(2), first));
        Assert.False(votes.Add(new ReplicaId(2), second));
        Assert.Equal((1, 0), (votes.Count(first), votes.Count(second)));
    }

    [Fact]
    public void The_timeout_doubles_with_each_failed_view_until_a_batch_commits()
    {
        ViewTimeouts timeouts = Core.Timeouts;
        long first = timeouts.TimeoutMicros, now = 0;
        foreach (int factor in (int[])[1, 2, 4])
        {
            timeouts.Leave();
            timeouts.ExpectNewView(now);
            now += factor * first;
            Assert.Equal(ViewChangeReason.None, timeouts.Tick(default, now - 1));
            Assert.Equal(ViewChangeReason.BadNewView, timeouts.Tick(default, now));
        }
        timeouts.Committed();
        Assert.Equal(first, timeouts.TimeoutMicros);
    }

    [Fact]
    public void The_durability_mark_waits_once_for_the_last_disk_and_goes_down_with_its_batches()
    {
        var disk = new DiskProgress(Core.Id, Core.Config, Core.Ports.Log, Core.Mode);
        var mark = new DurabilityMark(Core.Quorums, Core.Clock, Core.View, Core.Wal, _lone.Machine, disk);
        var seq = new SeqNum(4);
        _lone.Machine.ContinueFrom(seq);
        disk.Begin(seq, default);
        disk.Claim(new ReplicaId(0), seq);
        disk.Claim(new ReplicaId(2), seq);

        mark.Advance(seq);
        Assert.Equal((default, DurabilityMark.LaggardMicros), (mark.Seq, mark.DeadlineMicros));
        Core.Clock.Advance(new Instant(DurabilityMark.LaggardMicros, 0));
        mark.Advance(seq);
        mark.LowerTo(new SeqNum(2));

        Assert.Equal(["log Durable #4", "log Durable #2"], _lone.TakeEffects());
        Assert.True(mark.HasLaggards);
    }

    [Fact]
    public void A_replica_joins_the_lowest_view_that_f_plus_one_others_have_left_for()
    {
        var store = new ViewChangeStore(Core, new ViewChangeProofs(Core.Format, Core.View, Core.Keys));
        Leave(store, replica: 1, view: 2);
        Leave(store, replica: 2, view: 5);
        Assert.Null(store.ViewToJoin());

        Leave(store, replica: 3, view: 3);

        Assert.Equal(new View(3), store.ViewToJoin());
    }

    [Fact]
    public void A_pause_of_this_replica_is_not_blamed_on_its_peers()
    {
        var events = new LostPeers();
        var monitor = new PeerMonitor(Core.Id, Core.N, events);
        monitor.Tick(1);
        monitor.Tick(10 * PeerMonitor.LostMicros);
        Assert.Empty(events.Lost);

        for (long now = 10 * PeerMonitor.LostMicros; now <= 12 * PeerMonitor.LostMicros; now += 100_000)
        {
            monitor.Heard(new ReplicaId(0), now);
            monitor.Heard(new ReplicaId(2), now);
            monitor.Tick(now);
        }

        Assert.Equal([new ReplicaId(3)], events.Lost);
    }

    private LogEntry PrePrepared(long seq)
    {
        LogEntry entry = Core.Log.GetOrAdd(new SeqNum(seq), Core.View.Current);
        entry.SetPrePrepare(0, default, 0);
        entry.MarkPrePrepared();
        return entry;
    }

    private void Leave(ViewChangeStore store, int replica, long view)
    {
        byte[] message = new byte[ViewChange.SizeFor(0, 0, 0, Core.Format)];
        ViewChange.Write(message, Core.Format, new View(view), default, new ReplicaId(replica), [], [], [], []);
        Assert.True(ViewChange.TryParse(message, Core.Config, out ViewChange parsed));
        store[replica].Set(parsed, message);
    }

    private sealed class LostPeers : IReplicaEvents
    {
        public List<ReplicaId> Lost { get; } = [];

        public void PeerLost(ReplicaId peer, long silentMicros) => Lost.Add(peer);
    }
}
