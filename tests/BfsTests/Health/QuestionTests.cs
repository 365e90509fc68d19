using System.Text;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;

namespace BfsTests.Health;

/// <summary>True answers arrive unchanged, and no JSON of a liar harms a command.</summary>
public sealed class QuestionTests
{
    private const long Long = long.MinValue;

    /// <summary>No property has its default, and each number is as long as it can be.</summary>
    private static readonly MonitorAnswer s_answer = new()
    {
        Id = 3,
        Pid = int.MaxValue,
        Activity = ReplicaActivity.Fetching,
        IsPrimary = true,
        View = Long,
        LastExecuted = Long + 1,
        LastCommitted = Long + 2,
        StableCheckpoint = Long + 3,
        StableDigest = Digest.Read(Enumerable.Range(0, 32).Select(i => (byte)(0xa0 + i)).ToArray()),
        RequestsExecuted = Long + 4,
        UptimeMicros = Long + 5,
        MissingPeers = 0x8000000000000001,
        TransferTarget = Long + 6,
        TransferPages = Long + 7,
        TransferMissing = Long + 8,
        TransferUnknown = int.MinValue,
        ViewChanging = true,
        ViewChanges = Long + 9,
        ViewChangeReason = ViewChangeReason.BadNewView,
        ViewChangeFrom = Long + 10,
        ViewChangeTo = Long + 11,
        ViewChangeAgoMicros = Long + 12,
        ViewChangeTookMicros = Long + 13,
        CutFrom = ulong.MaxValue,
        CutTo = ulong.MaxValue - 1,
        PagesChecked = Long + 14,
        PagesScrubbed = Long + 15,
        PagesDamaged = Long + 16,
        PagesFetched = Long + 17,
        FilesWereDamaged = true,
        Recovery = new RecoveryReport(RecoveryPhase.CheckAndFetch, new SeqNum(Long + 18), new SeqNum(Long + 19),
            new SeqNum(Long + 20), new View(Long + 21), new View(Long + 22), Long + 23, Long + 24, Long + 25),
        RecoveryAlarm = true,
        SlowRecoveries = ulong.MaxValue - 2,
        SpaceLeftBytes = 36L << 40,
        IsBlank = true,
        HasNoHistory = true,
    };

    private readonly ClusterStatus _status = new ModelCluster(4).Sample();

    private ClusterConfig Config => _status.Config;

    [Theory]
    [InlineData(1)]
    [InlineData(Limits.MaxReplicas)]
    public void The_longest_true_answers_are_accepted_unchanged(int n)
    {
        ClusterConfig config = Config with { Replicas = [.. Enumerable.Repeat(Config.Replicas[0], n)] };
        var latencies = new LatencyCounts([.. Enumerable.Repeat(long.MaxValue, LatencyHistogram.Buckets)], 1);

        Assert.Equal(s_answer, Carry(Questions.Status, s_answer));
        Carry(Questions.Build, new BuildReport(BuildReport.Own, 9, InForce: 0));
        Carry(Questions.Clock, new ClockReading(Long, Long));
        Carry(Questions.Links,
            [.. Enumerable.Repeat(new LinkReport(Long, Long, Long) { LeastRoundTripMicros = Long }, n)]);
        Carry(Questions.Health, Health(n));
        Carry(Questions.Figures, Figures.All(() => Long));
        Carry(Questions.Latencies, new LatencyReport(latencies, latencies));
        Carry(Questions.Testimony, Testimony(n, claims: 1000));

        TAnswer Carry<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TAnswer answer)
        {
            byte[] json = question.Write(answer);
            Assert.InRange(json.Length, 1, question.MaxBytes(config));
            TAnswer? read = question.ReadAnswer(json, config);
            Assert.Equal(json, question.Write(read));
            return read!;
        }
    }

    [Fact]
    public void Names_are_frozen_and_those_of_other_builds_do_no_harm()
    {
        Assert.Equal("""{"Id":3,"Activity":1,"Recovery":{"Point":{"Value":8}},"SpaceLeftBytes":0}""",
            Encoding.UTF8.GetString(Questions.Status.Write<MonitorAnswer?>(new MonitorAnswer
            {
                Id = 3,
                Activity = ReplicaActivity.Active,
                Recovery = new RecoveryReport { Point = new SeqNum(8) },
                SpaceLeftBytes = 0,
            })));
        Assert.Equal(new MonitorAnswer { View = 5 },
            Questions.Status.ReadAnswer("""{"Later":[{}],"View":5}"""u8, Config));
    }

    [Fact]
    public void A_replica_says_its_build_and_nothing_that_steers_a_terminal()
    {
        Assert.Equal("0123456", Read("1.2+0123456789").ShortBuild);
        Assert.Equal("[2J" + new string('x', 93), Read("\e[2J" + new string('x', 200)).Build);

        BuildReport Read(string build) => Questions.Build
            .ReadAnswer(Questions.Build.Write<BuildReport?>(new BuildReport(build, 4, null)), Config)!.Value;
    }

    [Fact]
    public void No_answer_of_one_replica_makes_the_status_fail_or_print_control_characters()
    {
        Show(Questions.Status, s_answer, answer => _status with
        {
            // MonitorClient drops an answer with another id.
            Answers = Last(_status.Answers, answer!.Value with { Id = 3 }),
        });
        Show(Questions.Build, new BuildReport("1.0", 8, 8),
            build => _status with { Builds = Last(_status.Builds, build) });
        Show(Questions.Clock, new ClockReading(1, 1), clock =>
            _status with { Clocks = new ClockSkew(Config, [null, null, null, clock?.Compare(0, 0)]) });
        Show(Questions.Links, [.. Enumerable.Repeat(new LinkReport(9, 1, 5), 4)],
            links => _status with { Links = Last(_status.Links, links) });
        Show(Questions.Health, Health(4), health => _status with { Reports = Last(_status.Reports, health) });
        Show(Questions.Figures, Figures.All(() => 1),
            figures => _status with { Figures = Last(_status.Figures, figures) });
        Show(Questions.Testimony, Testimony(4, claims: 2), testimony => _status with
        {
            Misbehavior = new MisbehaviorReport(Config, [null, null, null, testimony.Unpack(4, ModelCluster.WallNanos)],
                [], ModelCluster.WallNanos),
        });

        static T[] Last<T>(IReadOnlyList<T> others, T last) => [.. others.SkipLast(1), last];
    }

    [Fact]
    public void Accepted_latencies_and_settings_are_complete_and_plain()
    {
        var counts = new LatencyCounts([.. Enumerable.Repeat(1L, LatencyHistogram.Buckets)], 1);
        Assert.All(Accepted(Questions.Latencies, new LatencyReport(counts, counts))
            .SelectMany(report => new[] { report.Requests, report.Syncs }), histogram =>
            Assert.True(histogram.Counts.Count(count => count >= 0) == counts.Counts.Count
                && histogram.SumMicros >= 0));

        var fields = new Dictionary<string, string> { ["mode"] = "bft-pk" };
        Assert.All(Accepted(Questions.Settings, new SettingsReport(fields, fields))
            .SelectMany(report => report.Fixed.Concat(report.Tunable)),
            entry => Assert.Matches(@"\A[A-Za-z0-9 -]*\z", entry.Key + entry.Value.Trim()));
    }

    [Fact]
    public void No_query_makes_a_replica_fail()
    {
        Read(Questions.Status, default);
        Read(Questions.Health, new HealthQuery(1));
        Read(Questions.KeyCounter, new CounterQuery(new ClientId(1024), 1));
        Read(Questions.Cut, new LinkCut(5, ulong.MaxValue));
        Read(Questions.Lie, Lies.Votes);

        static void Read<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TQuery query)
        {
            Assert.True(question.TryReadQuery(question.Write(query), out TQuery? read));
            Assert.Equal(query, read);
            Assert.Contains(false,
                JsonLiar.Variants(question.Write(query)).Select(lie => question.TryReadQuery(lie, out _)).ToArray());
        }
    }

    private static HealthReport Health(int n) => new(true, Long, new ServiceUsage { SizeBytes = Long, Inodes = Long },
        [.. Enumerable.Repeat(new PeerReport(Long, ulong.MaxValue, IsRestarting: true), n)], CannotGrow: true);

    private static PackedTestimony Testimony(int n, int claims) => PackedTestimony.Of(new ReplicaTestimony(
        [.. Enumerable.Repeat(new Claim(3, new Accusation(0, 0, Offense.ConflictingVote, 1, 0, 0)), claims)],
        new long[n]), nowNanos: 0);

    private TAnswer[] Accepted<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TAnswer truth)
    {
        TAnswer[] accepted = [.. JsonLiar.Variants(question.Write(truth))
            .Select(lie => question.ReadAnswer(lie, Config)).OfType<TAnswer>()];
        Assert.NotEmpty(accepted);
        return accepted;
    }

    private void Show<TQuery, TAnswer>(Question<TQuery, TAnswer> question, TAnswer truth,
        Func<TAnswer, ClusterStatus> statusWith)
    {
        foreach (ClusterStatus status in Accepted(question, truth).Select(statusWith))
        {
            string text =
                StatusJson.Write(status) + StatusText.Summary(status) + string.Concat(StatusText.Notes(status));
            Assert.DoesNotContain("\\u001b", text.Replace("\e", "\\u001b"), StringComparison.OrdinalIgnoreCase);
            Assert.Equal(Config.N, StatusText.Table(status, width: 200).Rows.Count);
        }
    }
}
