using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Host;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.State;
using BfsSim;
using BfsSim.Checkers;
using BfsSim.Nodes;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Misbehavior;

/// <summary>What replicas and clients count against a replica, and what they must not.</summary>
public sealed class EvidenceTests : IDisposable
{
    private const long Second = 1_000_000;
    private const int Client = Limits.FirstClientId;

    private static readonly byte[] s_add = [(byte)'a', 0, 0], s_read = [(byte)'r', 0, 0];

    private InMemoryCluster _cluster = NewCluster(FaultModel.Byzantine);

    public void Dispose() => _cluster.Dispose();

    /// <summary>The primary replies first, and replica 3 after the quorum.</summary>
    [Theory]
    [InlineData(0, false)]
    [InlineData(3, false)]
    [InlineData(0, true)]
    [InlineData(3, true)]
    public void Wrong_replies_count_before_and_after_the_quorum(int liar, bool readOnly)
    {
        MakeLie(liar, Lies.Replies);
        Invoke(5, readOnly);

        Assert.Equal([$"replica {liar} gave 5 wrong answers: confirmed"], Charges(trustsMount: true));
    }

    [Fact]
    public void A_mount_on_another_machine_reports_a_claim_that_reaches_restarted_replicas()
    {
        MakeLie(2, Lies.Replies);
        Invoke(14);
        _cluster.Pass(Second);
        Assert.Equal(["replica 2 gave 14 wrong answers: claimed"], Charges());

        _cluster.Filter = (_, _, _) => true;
        Enumerable.Range(0, 4).ToList().ForEach(i => _cluster.Restart(i));
        _cluster.Pass(_cluster.Config.KeyRefreshMillis * 1000L, Second / 4);
        Assert.Empty(Charges());
        Invoke(1);
        _cluster.Pass(2 * Second);
        Assert.Equal(["replica 2 gave 14 wrong answers: claimed"], Charges());
    }

    [Fact]
    public void A_report_counts_only_unaltered_and_once()
    {
        byte[] report = [];
        MakeLie(2, Lies.Replies);
        Func<int, int, byte[], bool> lie = _cluster.Filter;
        _cluster.Filter = (to, from, m) =>
        {
            if (to == 1 && m.Is(MessageTag.Report))
            {
                report = m;
            }
            return !m.Is(MessageTag.Report) && lie(to, from, m);
        };
        Invoke(1);
        for (int i = 0; i < report.Length; i++)
        {
            byte[] altered = [.. report];
            altered[i] ^= 1;
            _cluster.Replicas[1].Step(altered, default);
            _cluster.Replicas[1].Step(report.AsSpan(0, i), default);
        }
        Assert.Empty(Testimony(1).Claims);

        _cluster.Replicas[1].Step(report, default);
        Claim claim = Assert.Single(Testimony(1).Claims);
        _cluster.Pass(Second);
        _cluster.Replicas[1].Step(report, default);
        Assert.Equal([claim], Testimony(1).Claims);
    }

    /// <summary>The MAC does not cover the result, so the network may have damaged it.</summary>
    [Fact]
    public void A_wrong_result_behind_the_right_digest_is_only_a_claim()
    {
        MakeLie(0, Lies.Results);
        Invoke(3, readOnly: true);

        Assert.Equal(["replica 0 sent 3 corrupt results: claimed"], Charges(trustsMount: true));
    }

    [Theory]
    [InlineData(8, false)] // another view
    [InlineData(8, true)]
    [InlineData(80, true)] // another state
    public void Another_result_of_another_execution_is_no_evidence(int offset, bool readOnly)
    {
        AlterReplies(3, reply => reply[offset]++);
        Invoke(3, readOnly);

        Assert.Empty(Charges(trustsMount: true));
    }

    /// <summary>A replica of an earlier release may still hold batches that the new view has dropped.</summary>
    [Fact]
    public void A_committed_reply_counts_only_once_the_view_is_known_to_have_begun()
    {
        _cluster.Replicas.ForEach(r => r.LeaveView());
        _cluster.Pass(Second);
        AlterReplies(3, _ => { });
        Invoke(2, readOnly: true);
        Assert.Empty(Charges(trustsMount: true));

        Invoke(1);
        _cluster.Pass(Second);
        Invoke(2, readOnly: true);
        Assert.Equal(["replica 3 gave 3 wrong answers: confirmed"], Charges(trustsMount: true));
    }

    [Theory]
    [InlineData(FaultModel.Byzantine, false)]
    [InlineData(FaultModel.Byzantine, true)]
    [InlineData(FaultModel.Crashes, false)]
    [InlineData(FaultModel.Crashes, true)]
    public void A_liar_that_never_replies_tentatively_is_named_after_a_view_change(FaultModel faults, bool readOnly)
    {
        ChangeViewIn(faults);
        Invoke(1, readOnly: true);
        _cluster.Pass(Second);
        AlterReplies(2, reply => reply[2] &= unchecked((byte)~(byte)ReplyFlags.Tentative));
        Invoke(3, readOnly);

        Assert.Equal(["replica 2 gave 3 wrong answers: confirmed"], Charges(trustsMount: true));
    }

    /// <summary>The next view may begin without batches that its state has.</summary>
    [Fact]
    public void A_replica_replies_in_the_name_of_no_view_that_it_has_not_entered()
    {
        _cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.NewView);
        _cluster.Replicas.ForEach(r => r.LeaveView());
        _cluster.Pass(10_000);
        var views = new SortedDictionary<int, long>();
        _cluster.Filter = (to, from, m) =>
        {
            if (Reply.TryParse(m, _cluster.Config.Format, out Reply reply))
            {
                views[from] = reply.View.Value;
            }
            return to != 3 || !m.Is(MessageTag.NewView);
        };
        Invoke(1, readOnly: true);

        Assert.Equal(1, _cluster.Replicas[3].View.Value);
        Assert.Equal([1, 1, 1, 0], views.Values);
    }

    [Theory]
    [InlineData(nameof(Lies.Votes), @"cast \d+ conflicting votes")]
    [InlineData(nameof(Lies.Checkpoints), @"announced \d+ wrong checkpoints?")]
    public void A_crash_only_cluster_names_wrong_votes_and_checkpoints_after_a_view_change(string lie, string charge)
    {
        ChangeViewIn(FaultModel.Crashes);
        MakeLie(2, Enum.Parse<Lies>(lie));
        Func<int, int, byte[], bool> falsify = _cluster.Filter;
        // Its notices of stable checkpoints would be believed.
        _cluster.Filter = (to, from, m) =>
            !(from == 2 && Checkpoint.TryParseNotice(m, _cluster.Config.Format, out _)) && falsify(to, from, m);
        Invoke(28);

        Assert.Matches($"^replica 2 {charge}: confirmed$", Assert.Single(Charges()));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Commits_for_another_batch_are_confirmed_by_the_replicas(int liar)
    {
        MakeLie(liar, Lies.Votes);
        Invoke(3);

        Assert.Equal([$"replica {liar} cast 3 conflicting votes: confirmed"], Charges());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void Wrong_checkpoints_are_confirmed_by_the_replicas(int liar)
    {
        MakeLie(liar, Lies.Checkpoints);
        Invoke(8);

        Assert.Equal([$"replica {liar} announced 2 wrong checkpoints: confirmed"], Charges());
    }

    [Fact]
    public void Checkpoints_that_a_cold_restart_may_have_changed_are_no_evidence()
    {
        _cluster.Replicas.ForEach(r => r.LeaveView());
        _cluster.Pass(Second);
        MakeLie(3, Lies.Checkpoints);
        Invoke(16);
        Assert.Empty(Charges());

        Invoke(4);
        Assert.Equal(["replica 3 announced 1 wrong checkpoint: confirmed"], Charges());
    }

    [Fact]
    public void Bad_pages_are_counted_against_the_replica_that_was_asked()
    {
        _cluster.Ended.Add(3);
        Invoke(20);
        MakeLie(0, Lies.Pages);
        _cluster.Restart(3);
        _cluster.Pass(3 * Second);

        Assert.Equal(_cluster.Replicas[1].LastCommitted, _cluster.Replicas[3].LastCommitted);
        Assert.Matches(@"^replica 0 sent \d+ bad pages?: claimed$", Assert.Single(Charges()));
    }

    [Fact]
    public void Forgeries_are_counted_by_all_and_confirm_nothing()
    {
        Invoke(1);
        _cluster.Pass(ForgeryFilter.GraceMicros + Second);
        MakeLie(2, Lies.Forgeries);
        Invoke(2);
        _cluster.Filter = (to, from, m) =>
        {
            m[^1] ^= (byte)(to == Client && from == 0 ? 1 : 0);
            return true;
        };
        Invoke(1, readOnly: true);

        Assert.Equal(3, Judge().Charges[^1].Witnesses.Count);
        Assert.Collection(Charges(trustsMount: true),
            text => Assert.Equal("somebody forged 1 message in the name of replica 0: claimed", text),
            text => Assert.Matches(@"^somebody forged \d+ messages in the name of replica 2: claimed$", text));
    }

    [Fact]
    public void Key_changes_restarts_and_lost_logs_accuse_nobody()
    {
        var late = new List<(int To, int From, byte[] Message)>();
        _cluster.Filter = (to, from, m) =>
        {
            late.Add((to, from, m));
            return true;
        };
        Invoke(3);
        _cluster.Filter = (_, _, _) => true;
        _cluster.Restart(1);
        _cluster.Pass(Second);
        late.ForEach(m => _cluster.Inject(m.To, m.From, m.Message));
        _cluster.Pass(ForgeryFilter.GraceMicros + Second);
        _cluster.LoseLogAndRecover(2);
        _cluster.Restart(0, recover: true);
        _cluster.Pass(Second);
        Invoke(10);

        Assert.True(_cluster.Replicas[1].Counters.Dropped(DropReason.BadMac) > 0);
        Assert.Empty(Charges(trustsMount: true));
    }

    /// <summary>The primary has lost its first proposal with its whole log, as may happen in a new cluster.</summary>
    [Fact]
    public void A_proposal_in_the_first_view_is_not_compared_with_one_from_before_a_restart()
    {
        byte[] proposal = [];
        _cluster.Filter = (to, _, m) =>
        {
            if (m.Is(MessageTag.PrePrepare))
            {
                proposal = [.. m];
            }
            return !m.Is(MessageTag.PrePrepare) || to == 1;
        };
        _cluster.Invoke(s_add);
        Assert.True(PrePrepare.TryParse(proposal, _cluster.Config.Format, out PrePrepare first));
        byte[] second = new byte[PrePrepare.SizeFor(0, _cluster.Config.Format)];
        PrePrepare.WriteHeader(second, _cluster.Config.Format, first.View, first.Seq, first.TimeNanos, default, 0,
            first.Primary, 0, PrePrepareFlags.None);

        Assert.Equal(["replica 0 cast 1 conflicting vote: claimed"], AfterSecondProposal());
        _cluster.Restart(1);
        _cluster.Run();
        Assert.Empty(AfterSecondProposal());
        Assert.Equal(1, _cluster.Replicas[1].Counters.Dropped(DropReason.Conflicting));

        string[] AfterSecondProposal()
        {
            _cluster.Replicas[0].Keys.Authenticate(second.AsSpan(0, PrePrepare.HeaderBytes),
                second.AsSpan(^_cluster.Config.Format.AuthenticatorBytes));
            _cluster.Replicas[1].Step(second, default);
            return Charges();
        }
    }

    /// <summary>The new cluster has lost its logs, and executes the request again in view 0, at another time.</summary>
    [Fact]
    public void A_reply_in_the_first_view_is_not_compared_with_those_after_a_power_failure()
    {
        long tag = _cluster.Results[0].NextTag;
        _cluster.Filter = (_, from, m) => from == 3 || !m.Is(MessageTag.Reply);
        Assert.Null(_cluster.Invoke(s_add));
        _cluster.Ended.UnionWith([0, 1, 2, 3]);
        _cluster.Pass(3 * Second, Second / 4);
        _cluster.Filter = (_, from, m) => from != 3 || !m.Is(MessageTag.Reply);
        for (int i = 0; i < 4; i++)
        {
            // A replica that remembered the client's key would make it change keys, and forget the reply.
            (_cluster.Logs[i], _cluster.Stores[i]) = (new MemoryVoteLog(), new MemoryStore());
            _cluster.Restart(i);
        }
        _cluster.Observer.Forget();
        _cluster.Pass(5 * Second, Second / 10);

        Assert.Contains(tag, _cluster.Results[0].Completed);
        Assert.Equal(0, _cluster.Replicas[0].View.Value);
        Assert.Empty(Charges(trustsMount: true));
    }

    [Fact]
    public void A_recovery_ends_the_charge()
    {
        MakeLie(2, Lies.Votes);
        Invoke(2);
        _cluster.Filter = (_, _, _) => true;
        _cluster.Restart(2);
        _cluster.Pass(Verdict.MinProbationNanos / 1000, Second / 4);
        Assert.Equal([2], Judge().Faulty);

        _cluster.Restart(2, recover: true);
        _cluster.Pass(Second);
        Assert.Equal(ChargeState.Ended, Assert.Single(Judge().Charges).State);
    }

    /// <summary>One mistaken witness is enough, because f faulty replicas would join it.</summary>
    [Fact]
    public void The_simulators_checker_objects_to_evidence_against_a_replica_that_it_takes_for_correct()
    {
        MakeLie(2, Lies.Votes);
        Func<int, int, byte[], bool> lie = _cluster.Filter;
        _cluster.Filter = (to, from, m) => to != 1 || lie(to, from, m);
        Invoke(1);
        Assert.Equal(["replica 2 cast 1 conflicting vote: claimed"], Charges());

        var checker = new AccusationChecker(new Tally());
        Assert.Throws<SimulationException>(() => checker.Check(_cluster.Config, _cluster.Replicas, _cluster.Clients));
    }

    [Fact]
    public void The_lying_network_forwards_every_call()
    {
        Assert.All(typeof(LyingNetwork).GetInterfaceMap(typeof(INetwork)).TargetMethods,
            method => Assert.Equal(typeof(LyingNetwork), method.DeclaringType));
    }

    private static InMemoryCluster NewCluster(FaultModel faults) => new InMemoryCluster(
        c => c with { Tolerates = faults, CheckpointPeriod = 4, LogSize = 8, WindowSize = 1, PreferredQuorums = false },
        faults.MinReplicas(), speaks: faults == FaultModel.Crashes ? ProtocolVersion.Latest : 1).Start();

    private void ChangeViewIn(FaultModel faults)
    {
        _cluster.Dispose();
        _cluster = NewCluster(faults);
        _cluster.Replicas.ForEach(r => r.LeaveView());
        _cluster.Pass(Second);
        Assert.All(_cluster.Replicas, r => Assert.Equal((1, true), (r.View.Value, r.ViewActive)));
    }

    private void Invoke(int times, bool readOnly = false)
    {
        for (int i = 0; i < times; i++)
        {
            long tag = _cluster.Results[0].NextTag;
            _cluster.Invoke(readOnly ? s_read : s_add, readOnly);
            for (int step = 0; !_cluster.Results[0].Completed.ContainsKey(tag); step++)
            {
                Assert.True(step < 1000, "the operation did not complete");
                _cluster.Pass(10_000);
            }
        }
    }

    private ReplicaTestimony Testimony(int replica) =>
        _cluster.Replicas[replica].Testifier.Testify(_cluster.Now.WallNanos);

    private Verdict Judge(bool trustsMount = false)
    {
        MountTestimony[] mounts = trustsMount ? [new(new ClientId(Client), "/", _cluster.Clients[0].Accusations)] : [];
        return new(_cluster.Config, [.. Enumerable.Range(0, _cluster.Config.N).Select(Testimony)], mounts,
            _cluster.Now.WallNanos);
    }

    private string[] Charges(bool trustsMount = false) => [.. Judge(trustsMount).Charges.Select(charge =>
        $"{charge.Offense.Describe(charge.Accused, charge.Count)}: {(charge.IsConfirmed ? "confirmed" : "claimed")}")];

    /// <summary>Gives a replica's replies another digest and no result, and changes them further.</summary>
    private void AlterReplies(int replica, Action<byte[]> change) => _cluster.Filter = (to, from, m) =>
    {
        if (from != replica || !Reply.TryParse(m, _cluster.Config.Format, out Reply reply))
        {
            return true;
        }
        byte[] lie = new byte[Reply.HeaderBytes + MessageHeader.TagBytes];
        Reply.Write(lie, _cluster.Config.Format, reply.Flags | ReplyFlags.DigestOnly, reply.View, reply.Session,
            reply.Timestamp, reply.Client, reply.Slot, reply.Replica, ContentDigest.Of("lie"u8), reply.State, default);
        change(lie);
        _cluster.Replicas[replica].Keys.AuthenticateToClient(0, lie.AsSpan(0, Reply.HeaderBytes),
            lie.AsSpan(Reply.HeaderBytes));
        _cluster.Clients[0].Step(lie, default);
        return false;
    };

    private void MakeLie(int liar, Lies lies)
    {
        var wire = new Wire(_cluster);
        var network = new LyingNetwork(wire, _cluster.Config, NullLogger.Instance)
        {
            Keys = _cluster.Replicas[liar].Keys,
            Lies = lies,
        };
        _cluster.Filter = (to, from, message) =>
        {
            if (from != liar)
            {
                return true;
            }
            (wire.From, wire.To) = (from, to);
            if (to >= Client)
            {
                network.SendToClient(new ClientId(to), message);
            }
            else if (!_cluster.Ended.Contains(to))
            {
                network.MulticastToReplicas(message);
            }
            return false;
        };
    }

    /// <summary>Delivers at once what the liar has made of one message.</summary>
    private sealed class Wire(InMemoryCluster cluster) : INetwork
    {
        public int From { get; set; }
        public int To { get; set; }

        public void MulticastToReplicas(ReadOnlySpan<byte> message) =>
            cluster.Replicas[To].Step(message, new SourceAddress((ulong)From + 1));

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message) =>
            cluster.Clients[to.Value - Client].Step(message, default);

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => throw new NotSupportedException();

        public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => throw new NotSupportedException();

        public void BindClient(ClientId client, SourceAddress address) => throw new NotSupportedException();
    }
}
