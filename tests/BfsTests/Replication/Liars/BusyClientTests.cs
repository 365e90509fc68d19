using BfsCore;
using BfsSim.Attacks;

namespace BfsTests.Replication.Liars;

/// <summary>
/// Faulty clients can take at most a fifth of the others' throughput, however long they continue. Each test's baseline
/// is the honest client alone: one operation per millisecond.
/// </summary>
public sealed class BusyClientTests
{
    private const double Asked = 0.8;

    private static readonly byte[] Add = [(byte)'a', 0, 0];

    [Fact]
    public void A_client_alone_completes_an_operation_in_each_millisecond()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.InRange(new HonestClient(cluster, 0, Add).Work(2_000), 0.98, 1);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(50)]
    public void Large_requests_that_only_the_primary_gets_hold_up_nobody(int everyMillis)
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        var liar = new LargeToPrimary(SiteOf(cluster, 1, s_counter)) { EveryMillis = everyMillis };
        Assert.InRange(WorkBeside(cluster, [liar], Add, 10_000), Asked, 1);
    }

    [Fact]
    public void Requests_that_only_the_primary_can_authenticate_hold_up_nobody()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        Assert.InRange(WorkBeside(cluster, BadRequests(cluster, liars: 1, hopSessions: false), Add, 10_000), Asked, 1);
    }

    /// <summary>Each is followed by a session with new keys, before any replica has penalized the client.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public void A_new_session_after_each_bad_request_does_not_lift_the_penalty(int liars)
    {
        using InMemoryCluster cluster = new InMemoryCluster(clients: 1 + liars).Start();
        Assert.InRange(WorkBeside(cluster, BadRequests(cluster, liars, hopSessions: true), Add, 10_000), Asked, 1);
    }

    /// <summary>
    /// No re-proposal is possible then, as all remaining backups are needed: each such request costs a view.
    /// </summary>
    [Fact]
    public void A_client_with_wrong_macs_ends_few_views_while_a_backup_is_down()
    {
        using InMemoryCluster cluster = new InMemoryCluster(clients: 2).Start();
        cluster.Filter = (to, from, _) => to != 3 && from != 3;
        double done = WorkBeside(cluster, BadRequests(cluster, liars: 1, hopSessions: true), Add, 20_000);
        Assert.InRange(cluster.Replicas[0].View.Value, 0, 6);
        Assert.InRange(done, Asked, 1);
    }

    /// <summary>
    /// Acknowledges just within the limit, or sooner but still late enough to starve the others. Occasionally it lets
    /// its lease expire cleanly.
    /// </summary>
    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(120, true)]
    [InlineData(120, false, Traits = ["Category", "Long"])]
    [InlineData(20, false, Traits = ["Category", "Long"])]
    public void A_holder_that_acknowledges_each_change_late_holds_up_few_of_them(int lateMillis, bool endsWell)
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new RegisterService()).Start();
        var operations = new AttackOperations([], [RegisterService.Read(1)]);
        var liar = new LateHolder(SiteOf(cluster, 1, operations)) { LateMillis = lateMillis, EndsWell = endsWell };
        double done = WorkBeside(cluster, [liar], RegisterService.Write(1, 7), 20_000);
        Assert.True(liar.Grants > 0);
        Assert.InRange(done, Asked, 1);
    }

    /// <summary>Its first lease costs them little more than half a second.</summary>
    [Fact]
    public void A_late_holder_costs_little_before_it_is_known_to_be_late()
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new RegisterService()).Start();
        var liar = new LateHolder(SiteOf(cluster, 1, new AttackOperations([], [RegisterService.Read(1)])));
        Assert.InRange(WorkBeside(cluster, [liar], RegisterService.Write(1, 7), 4_000), Asked, 1);
        Assert.True(liar.Grants > 0);
    }

    private static readonly AttackOperations s_counter = new(Add, []);

    private static ClientAttack[] BadRequests(InMemoryCluster cluster, int liars, bool hopSessions) =>
        [.. Enumerable.Range(1, liars).Select(i => new BadMacs(SiteOf(cluster, i, s_counter))
        {
            HopsSessions = hopSessions,
            LaterMillis = 50 * i,
        })];

    private static AttackSite SiteOf(InMemoryCluster cluster, int client, AttackOperations operations)
    {
        ClientId id = cluster.Config.Clients[client].Id;
        var session = new ClientSession(id, cluster.Config, cluster.ExchangeOf(client), new TestEntropy((ulong)client));
        return new AttackSite(session, cluster.Config, operations,
            (to, message) => cluster.Inject(to, id.Value, message));
    }

    /// <summary>
    /// The share of milliseconds in which the first client has an operation done while the others attack.
    /// </summary>
    private static double WorkBeside(InMemoryCluster cluster, ClientAttack[] liars, byte[] operation, int millis)
    {
        Func<int, int, byte[], bool> before = cluster.Filter;
        cluster.Filter = (to, from, message) =>
        {
            int liar = to - Limits.FirstClientId - 1;
            if (liar >= 0)
            {
                liars[liar].Hear(message);
            }
            return liar < 0 && before(to, from, message);
        };
        Array.ForEach(liars, l => l.Begin());
        cluster.Run();
        return new HonestClient(cluster, 0, operation).Work(millis, milli => Array.ForEach(liars, l => l.Act(milli)));
    }
}
