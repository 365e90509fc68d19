using System.Collections.Concurrent;
using System.Text;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsTests.Joining;

namespace BfsTests.Hosting;

/// <summary>A call reaches only those who have cluster.json, and no answer is larger than its query.</summary>
public sealed class CallTests
{
    private const Topic Any = Topic.Figures;

    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(60), s_moment = TimeSpan.FromMilliseconds(250);
    private static readonly ReplicaId s_id = new(1);
    private static readonly byte[] s_secret = "confidential figures"u8.ToArray();

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, 4).Select(i => new ReplicaInfo(new(i), "127.0.0.1", 0, Key(i)))],
        Clients = [],
        Administrator = Key(9),
    };

    /// <summary>An observer can compute the replicas' keys, but not the administrator's.</summary>
    private static readonly ClusterConfig[] s_strangers =
    [
        s_config with { Administrator = Key(8) },
        s_config with { Administrator = default },
        s_config with { Replicas = [.. s_config.Replicas.Select(r => r with { PublicKey = Key(20 + r.Id.Value) })] },
    ];

    [Theory]
    [InlineData(1, 65_507)]
    [InlineData(1_132, 65_507)]
    [InlineData(1_133, 65_507)]
    [InlineData(50_000, 1_232)]
    [InlineData(5_000, 512)]
    public async Task An_answer_of_any_length_arrives_encrypted_in_datagrams_no_larger_than_their_queries(int length,
        int datagramBytes)
    {
        byte[] whole = [.. Enumerable.Range(0, length).Select(i => s_secret[i % s_secret.Length])];
        CallServer server = Server(s_config with { DatagramBytes = datagramBytes }, whole);
        ConcurrentBag<(byte[] Query, byte[] Answer)> seen = [];
        using var port = new AnsweringPort(s_config.Replicas[1], query =>
        {
            byte[] answer = server.Answer(query, default)!;
            seen.Add((query, answer));
            return answer;
        });

        Assert.Equal(whole,
            await Call.FetchAsync(s_config, port.Replica, Any, s_secret, length, s_patience, s_patience));
        Assert.All(seen, exchange =>
        {
            Assert.InRange(exchange.Answer.Length, 1, Math.Min(exchange.Query.Length, datagramBytes));
            Assert.Equal((-1, -1), (exchange.Query.IndexOf(s_secret), exchange.Answer.IndexOf(s_secret)));
        });
    }

    [Fact]
    public void A_stranger_gets_only_a_header_and_runs_no_handler()
    {
        var server = new CallServer(s_config, s_id);
        server.On(Any, (_, _) => throw new InvalidOperationException("a stranger was heard"));
        byte[] empty = new byte[MonitorProtocol.QueryBytes];
        MonitorProtocol.WriteQuery(empty, nonce: 77);
        byte[][] queries = [empty, Query(s_config, new ReplicaId(2)), .. s_strangers.Select(c => Query(c, s_id))];

        Assert.All(queries, query =>
            Assert.Equal("FD7F0300100000004D00000000000000", Convert.ToHexString(server.Answer(query, default)!)));
    }

    [Fact]
    public void No_changed_or_shortened_query_is_answered_and_no_answer_is()
    {
        CallServer server = Server(s_config, s_secret);
        byte[] query = Query(s_config, s_id);
        byte[] answer = server.Answer(query, default)!;
        Assert.Equal(query.Length, answer.Length);
        for (int i = 0; i < query.Length; i++)
        {
            byte[] changed = [.. query];
            changed[i] ^= 1;
            Assert.InRange(server.Answer(changed, default)?.Length ?? 0, 0, MonitorProtocol.HeaderBytes);
            Assert.Null(server.Answer(query.AsSpan(..i), default));
        }
        byte[] unpadded = Call.Query(Any, 0, 0, "{}"u8)[..100];
        Assert.Null(server.Answer(new CallKey(s_config, s_id).Seal(MonitorProtocol.Query, 77, unpadded), default));
        Assert.Null(server.Answer(answer, default));
        Assert.Null(server.Answer(server.Answer(Query(s_strangers[0], s_id), default), default));
    }

    [Fact]
    public async Task Another_cluster_on_the_same_ports_is_not_believed_and_is_recognized()
    {
        foreach (ClusterConfig other in s_strangers.Append(s_config))
        {
            var server = new CallServer(other, s_id);
            server.On(Questions.Status, (_, _) => new MonitorAnswer { Id = s_id.Value });
            server.On(Questions.Build, (_, _) => new BuildReport("", 1, 1));
            using var port = new AnsweringPort(s_config.Replicas[1], query => server.Answer(query, default));
            bool isOwn = ReferenceEquals(other, s_config);

            Assert.Equal(!isOwn, await Call.IsRefusedAsync(s_config, port.Replica, s_patience));
            Assert.Equal(isOwn,
                await MonitorClient.AskAsync(s_config, port.Replica, isOwn ? s_patience : s_moment) is not null);
        }
    }

    [Theory]
    [InlineData("true")]
    [InlineData("of another cluster")]
    [InlineData("of another replica")]
    [InlineData("to another query")]
    [InlineData("the query itself")]
    public async Task An_answer_counts_only_for_its_query_replica_and_cluster(string answer)
    {
        using var port = new AnsweringPort(s_config.Replicas[1], query =>
        {
            ulong nonce = BitConverter.ToUInt64(query, 8);
            ClusterConfig cluster = answer == "of another cluster" ? s_strangers[0] : s_config;
            ReplicaId replica = answer == "of another replica" ? new ReplicaId(2) : s_id;
            return answer == "the query itself" ? query : Server(cluster, s_secret, replica)
                .Answer(Query(cluster, replica, answer == "to another query" ? nonce + 1 : nonce), default);
        });
        TimeSpan timeout = answer == "true" ? s_patience : s_moment;

        Assert.Equal(answer == "true" ? s_secret : null,
            await Call.FetchAsync(s_config, port.Replica, Any, [], int.MaxValue, timeout, timeout));
    }

    [Theory]
    [InlineData(-1, 1_000)]
    [InlineData(int.MinValue, 1_000)]
    [InlineData(int.MaxValue, 1_000)]
    [InlineData(5_000, 1)]
    public async Task A_liar_cannot_make_a_caller_fetch_too_much_or_in_tiny_parts(int claimedBytes, int partBytes)
    {
        var key = new CallKey(s_config, s_id);
        int furtherQueries = 0;
        using var port = new AnsweringPort(s_config.Replicas[1], query =>
        {
            furtherQueries += BitConverter.ToInt32(key.Open(query)!, 4) == 0 ? 0 : 1;
            return key.Seal(MonitorProtocol.Answer, BitConverter.ToUInt64(query, 8),
                [0, 0, 0, 0, .. BitConverter.GetBytes(claimedBytes), .. new byte[8 + partBytes]]);
        });

        Assert.Null(await Call.FetchAsync(s_config, port.Replica, Any, [], 10_000, s_moment, s_patience));
        Assert.Equal(0, furtherQueries);
    }

    [Fact]
    public void A_long_answer_is_kept_until_a_megabyte_of_its_own_topic_follows()
    {
        var server = new CallServer(s_config, s_id);
        var key = new CallKey(s_config, s_id);
        server.On(Any, (_, _) => new byte[2_000]);
        server.On(Topic.Links, (_, _) => new byte[2_000]);
        ulong handle = BitConverter.ToUInt64(key.Open(Ask(Any, 0, 0))!, 8);

        Flood(Topic.Links, 1_000);
        Flood(Any, 500);
        Assert.NotNull(Ask(Any, 1_999, handle));
        Assert.All([Ask(Any, 2_000, handle), Ask(Any, -1, handle), Ask(Any, 0, ~handle), Ask(0, 0, 0)], Assert.Null);
        Flood(Any, 100);
        Assert.Null(Ask(Any, 1_999, handle));

        void Flood(Topic topic, int count) =>
            Assert.All(Enumerable.Range(0, count), _ => Assert.NotNull(Ask(topic, 0, 0)));

        byte[]? Ask(Topic topic, int offset, ulong of) =>
            server.Answer(key.Seal(MonitorProtocol.Query, 77, Call.Query(topic, offset, of, "{}"u8)), default);
    }

    [Fact]
    public void Topics_and_the_layout_of_a_query_are_frozen()
    {
        Assert.Equal("Status Build Clock Links Health Figures Latencies Testimony Settings KeyCounter Cut Lie Sessions "
            + "MemberSessions Snapshots Beacon", string.Join(' ', Enumerable.Range(1, 16).Select(i => (Topic)i)));
        byte[] query = Query(s_config, s_id);
        Assert.Equal("FD7F0100B00400004D00000000000000", Convert.ToHexString(query, 0, 16));
        Assert.Equal("\u0006" + new string('\0', 15) + "{}",
            Encoding.ASCII.GetString(new CallKey(s_config, s_id).Open(query)!).TrimEnd());
    }

    private static byte[] Key(int seed) => [.. Enumerable.Repeat((byte)seed, 65)];

    private static byte[] Query(ClusterConfig cluster, ReplicaId replica, ulong nonce = 77) =>
        new CallKey(cluster, replica).Seal(MonitorProtocol.Query, nonce, Call.Query(Any, 0, 0, "{}"u8));

    private static CallServer Server(ClusterConfig cluster, byte[] answer, ReplicaId? replica = null)
    {
        var server = new CallServer(cluster, replica ?? s_id);
        server.On(Any, (_, _) => answer);
        return server;
    }
}
