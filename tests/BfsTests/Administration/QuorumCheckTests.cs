using System.Diagnostics;
using BfsClient.Commands.Members;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsTests.Health;
using BfsTests.Joining;

namespace BfsTests.Administration;

/// <summary>Whether the drive can spare replica 3, whatever one replica claims.</summary>
public class QuorumCheckTests
{
    private static readonly ReplicaId s_spared = new(3);

    private static readonly Dictionary<string, MonitorAnswer?> s_states = new()
    {
        ["well"] = At(100),
        ["down"] = null,
        ["behind"] = At(40),
        ["ahead"] = At(long.MaxValue),
        ["fetching"] = At(100) with { Activity = ReplicaActivity.Fetching },
        ["diverged"] = At(100) with { Activity = ReplicaActivity.Diverged },
        ["silent"] = At(100) with { Activity = ReplicaActivity.Silent },
        ["blank"] = At(100) with { IsBlank = true },
        ["recovering"] = At(100) with { Recovery = new RecoveryReport { Phase = RecoveryPhase.Estimation } },
        ["deaf"] = At(100) with { MissingPeers = 0b1111 },
    };

    [Theory]
    [InlineData("down", "does not answer")]
    [InlineData("behind", "is behind")]
    [InlineData("fetching", "is fetching")]
    [InlineData("diverged", "is repairing")]
    [InlineData("silent", "does not vote")]
    [InlineData("blank", "does not vote")]
    [InlineData("recovering", "is recovering")]
    [InlineData("deaf", "does not hear")]
    public void No_claim_of_one_replica_hides_that_another_is_unfit(string state, string reason)
    {
        Assert.Contains($"replica 0 {reason}", Check($"{state} well well well").Without(s_spared),
            StringComparison.Ordinal);
        Assert.Null(Check($"well well well {state}").Without(s_spared));
        foreach (string lie in s_states.Keys)
        {
            Assert.NotNull(Check($"{state} {lie} well well").Without(s_spared));
            Assert.NotNull(Check($"{state} well well {lie}").Without(s_spared));
        }
    }

    [Fact]
    public void A_replica_that_claims_to_be_ahead_makes_no_other_look_behind() =>
        Assert.Null(Check("well well well ahead").Without(s_spared));

    [Fact]
    public void Seven_replicas_spare_two()
    {
        Assert.Null(Check("down well well well well well well").Without(s_spared));
        Assert.NotNull(Check("down well well well well behind well").Without(s_spared));
    }

    [Fact]
    public void The_drive_has_stopped_only_if_too_few_vote_and_nothing_shows_otherwise()
    {
        Assert.False(Check("down well well well").HasStopped);
        Assert.True(Check("down down well well").HasStopped);
        Assert.True(Check("silent blank well well").HasStopped);

        // Replica 1 says that it does not vote, but the others commit.
        MonitorAnswer?[] before = Answers("down silent well well");
        Assert.False(new QuorumCheck(Members(4), before, [null, before[1], At(101), At(101)]).HasStopped);

        // Replica 1 ignores queries, but the others hear it.
        MonitorAnswer heard = At(100) with { MissingPeers = 0b0001 };
        Assert.False(new QuorumCheck(Members(4), before, [null, null, heard, heard]).HasStopped);
    }

    [Fact]
    public void Queries_that_time_out_do_not_show_that_the_drive_has_stopped()
    {
        Assert.False(Check("down down down down").HasStopped);
        Assert.Contains("no replica answers", Check("down down down down").Without(s_spared), StringComparison.Ordinal);

        // Only the replica on this machine answers, and it hears the others.
        MonitorAnswer?[] local = [null, null, null, At(100)];
        Assert.False(new QuorumCheck(Members(4), local, local).HasStopped);
        Assert.True(Check("down down down well").HasStopped);
    }

    [Fact]
    public void A_replica_that_cannot_save_what_it_fetched_does_not_complete_a_quorum()
    {
        MonitorAnswer?[] answers = Answers("well well well well");
        var check = new QuorumCheck(Members(4), answers, answers)
        {
            Figures = [new() { [Figure.FetchedUnsavedMicros] = 60_000_000 }, null, null, null],
        };
        Assert.Contains("replica 0 has not saved the state", check.Without(s_spared), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("whole whole lacking whole", null)]
    [InlineData("lost lost lost lost", null)]
    [InlineData("none none lying none", null)]
    [InlineData("whole lacking lacking whole", "replica 1 lacks some, replica 2 lacks some")]
    [InlineData("none lacking whole whole", null)]
    [InlineData("whole surveying mute whole", "replica 1 is still checking which it has, replica 2 does not report")]
    public void A_replica_is_needed_unless_two_others_have_all_their_fragments(string stores, string? reason)
    {
        MonitorAnswer?[] answers = Answers("well well well well");
        var check = new QuorumCheck(Members(4), answers, answers) { Figures = [.. stores.Split(' ').Select(Store)] };
        Assert.Equal(reason is null, check.Without(s_spared) is null);
        Assert.Contains(reason ?? "", check.Without(s_spared) ?? "", StringComparison.Ordinal);

        static ReplicaFigures? Store(string name) => name switch
        {
            "whole" => Figures.Healthy.WithChunks(),
            "lacking" => Figures.Healthy.WithChunks(missingBytes: 1),
            "lost" => Figures.Healthy.WithChunks(missingBytes: 1, lostBytes: 1),
            "surveying" => Figures.Healthy.WithChunks(missingBytes: null),
            "none" => Figures.Healthy.WithChunks().With(Figure.ChunkDataFragments, 0),
            "lying" => Figures.Healthy.WithChunks(long.MaxValue).With(Figure.ChunkDataFragments, long.MaxValue),
            _ => null,
        };
    }

    [Fact]
    public void Figures_that_time_out_do_not_mean_that_the_drive_has_no_chunks()
    {
        MonitorAnswer?[] answers = Answers("well well well down");
        ClusterConfig coded = Members(4) with { Data = DataLayout.Coded };
        var busy = new QuorumCheck(coded, answers, answers)
        {
            Figures = [Figures.Healthy.WithChunks(), null, null, null],
        };
        Assert.Contains("replica 1 does not report", busy.Without(s_spared), StringComparison.Ordinal);

        // The replicas of another service answer, and have no chunk store.
        var other = new QuorumCheck(coded, answers, answers)
        {
            Figures = [Figures.Healthy, Figures.Healthy, Figures.Healthy, null],
        };
        Assert.Null(other.Without(s_spared));
    }

    [Theory]
    [InlineData(ChangeKind.Invitation, 0, 0)]
    [InlineData(ChangeKind.Invitation, 1, 1)]
    [InlineData(ChangeKind.Acceptance, 0, 0)]
    [InlineData(ChangeKind.Acceptance, 1, 1)]
    internal void A_successor_is_a_risk_while_the_others_lack_fragments(ChangeKind kind, int missingBytes,
        int riskCount)
    {
        using var temp = new TempDirectory();
        AnsweringPort[] ports = [.. Members(4).Replicas.Select(r => Play(r, calls =>
        {
            calls.On(Questions.Status, (_, _) => At(100) with { Id = r.Id.Value });
            calls.On(Questions.Figures, (_, _) => Figures.Healthy.WithChunks(missingBytes));
        }))];
        try
        {
            ClusterConfig members = Members(4) with { Replicas = [.. ports.Select(port => port.Replica)] };
            var change = new MemberChange
            {
                Number = 1,
                Kind = kind,
                Principal = s_spared.Value,
                Host = "127.0.0.1",
                Port = ports[s_spared.Value].Replica.Port,
            };
            ChangeRisks risks = ChangeRisks.Of(new ClusterDirectory(temp.Path), members, change, nowNanos: 0);
            Assert.Equal(riskCount, risks.All.Count);
            Assert.All(risks.All, risk => Assert.Contains("might be unreadable", risk, StringComparison.Ordinal));
        }
        finally
        {
            Array.ForEach(ports, port => port.Dispose());
        }
    }

    [Fact]
    public void A_replica_that_is_slow_to_answer_is_waited_for()
    {
        long firstQuery = 0;
        MonitorAnswer? Answer(int id)
        {
            Interlocked.CompareExchange(ref firstQuery, Stopwatch.GetTimestamp(), 0);
            return id == 0 && Stopwatch.GetElapsedTime(firstQuery) < TimeSpan.FromSeconds(2.6)
                ? null : At(100) with { Id = id };
        }
        AnsweringPort[] ports = [.. Members(4).Replicas.Select(r =>
            Play(r, calls => calls.On(Questions.Status, (_, _) => Answer(r.Id.Value))))];
        try
        {
            ClusterConfig members = Members(4) with { Replicas = [.. ports.Select(port => port.Replica)] };
            Assert.Null(QuorumCheck.Ask(members, s_spared).Without(s_spared));
        }
        finally
        {
            Array.ForEach(ports, port => port.Dispose());
        }
    }

    private static MonitorAnswer At(long seq) =>
        new() { Activity = ReplicaActivity.Active, LastExecuted = seq, LastCommitted = seq };

    private static QuorumCheck Check(string states) =>
        new(Members(Answers(states).Length), Answers(states), Answers(states));

    /// <summary>Nobody hears a replica that is down.</summary>
    private static MonitorAnswer?[] Answers(string states)
    {
        MonitorAnswer?[] answers = [.. states.Split(' ').Select(state => s_states[state])];
        ulong down = answers.Index().Where(a => a.Item is null).Aggregate(0UL, (bits, a) => bits | 1UL << a.Index);
        return [.. answers.Select(a => a is { } known ? known with { MissingPeers = known.MissingPeers | down } : a)];
    }

    private static AnsweringPort Play(ReplicaInfo replica, Action<CallServer> script)
    {
        var calls = new CallServer(Members(4), replica.Id);
        script(calls);
        return new AnsweringPort(replica with { Host = "127.0.0.1", Port = 0 }, query => calls.Answer(query, default));
    }

    private static ClusterConfig Members(int count) => new()
    {
        Replicas = [.. Enumerable.Range(0, count).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "localhost", 1, default))],
        Clients = [],
    };
}
