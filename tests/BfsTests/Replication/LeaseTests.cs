using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>
/// Results cached under leases are valid exactly as long as no client can have seen anything newer
/// (docs/internals/leases.md, "Leases").
/// </summary>
public sealed class LeaseTests
{
    private const long TermMicros = 500_000;

    private static byte[] Read(params byte[] parts) => [(byte)'r', .. parts];
    private static byte[] Change(params byte[] parts) => [(byte)'c', .. parts];

    private static int AddressOf(int client) => Limits.FirstClientId + client;

    /// <summary>Client 0 has a lease.</summary>
    private static InMemoryCluster NewCluster(Func<ClusterConfig, ClusterConfig>? adjust = null, int speaks = 1)
    {
        InMemoryCluster cluster =
            new InMemoryCluster(adjust, clients: 3, service: _ => new CountingService(), speaks: speaks).Start();
        cluster.Clients[0].Lease.Use(cluster.NowMicros);
        cluster.Run();
        Assert.True(cluster.Clients[0].Lease.IsHeld(cluster.NowMicros));
        return cluster;
    }

    /// <summary>Client 0 reads something that it may cache.</summary>
    private static long Keep(InMemoryCluster cluster, params byte[] parts)
    {
        long stamp = cluster.Clients[0].Lease.Stamp;
        Assert.NotNull(cluster.Invoke(Read(parts), readOnly: true));
        Assert.True(cluster.Results[0].LastMayBeKept);
        Assert.All(parts, part => Assert.True(Holds(cluster, part, stamp)));
        return stamp;
    }

    private static bool Holds(InMemoryCluster cluster, byte part, long stamp) =>
        cluster.Clients[0].Lease.Holds(part, stamp, cluster.NowMicros);

    /// <summary>No invalidations reach client 0.</summary>
    private static void KeepFromKnowing(InMemoryCluster cluster) =>
        cluster.Filter = (to, _, m) => to != AddressOf(0) || !m.Is(MessageTag.Grant);

    [Fact]
    public void A_cached_result_is_valid_until_another_client_changes_it()
    {
        using InMemoryCluster cluster = NewCluster();
        long stamp = Keep(cluster, 1);
        cluster.Pass(3 * TermMicros);
        Assert.True(Holds(cluster, 1, stamp));
        Assert.NotNull(cluster.Invoke(Change(1), client: 1));
        Assert.False(Holds(cluster, 1, stamp));
        Assert.True(Holds(cluster, 1, Keep(cluster, 1)));
    }

    [Fact]
    public void A_result_that_was_requested_before_the_lease_began_is_not_cached()
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new CountingService()).Start();
        cluster.Filter = (_, _, m) => !m.Is(MessageTag.Grant);
        cluster.Clients[0].Lease.Use(cluster.NowMicros);
        Assert.NotNull(cluster.Invoke(Read(1), readOnly: true));
        Assert.False(cluster.Results[0].LastMayBeKept);
    }

    /// <summary>The others have promised nothing, so they complete a change without telling the client.</summary>
    [Fact]
    public void A_result_is_not_cached_on_the_promise_of_one_replica()
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new CountingService()).Start();
        ClientLease lease = cluster.Clients[0].Lease;
        cluster.Filter = (to, _, m) => to == 1 || !m.Is(MessageTag.Lease);
        lease.Use(cluster.NowMicros);
        cluster.Run();
        long stamp = lease.Stamp;
        Assert.NotNull(cluster.Invoke(Read(1), readOnly: true));
        bool isCached = cluster.Results[0].LastMayBeKept;

        // Replica 1 breaks its promise; the others give theirs after the change.
        cluster.Filter = (to, from, _) => to != AddressOf(0) || from != 1;
        Assert.NotNull(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(TermMicros / 2);
        Assert.True(lease.IsHeld(cluster.NowMicros));
        Assert.False(isCached && Holds(cluster, 1, stamp), "the cache still has the old value");
    }

    [Fact]
    public void A_change_is_invisible_until_the_clients_that_cached_the_old_value_know_of_it()
    {
        using InMemoryCluster cluster = NewCluster();
        long stamp = Keep(cluster, 1);
        KeepFromKnowing(cluster);
        Assert.Null(cluster.Invoke(Change(1), client: 1));
        Assert.Null(cluster.Invoke(Read(1), readOnly: true, client: 2));
        cluster.Pass(100_000);
        Assert.Equal((0, 0), (cluster.Results[1].Completed.Count, cluster.Results[2].Completed.Count));
        Assert.True(Holds(cluster, 1, stamp));

        cluster.Filter = (_, _, _) => true;
        cluster.Pass(20_000);
        Assert.Single(cluster.Results[1].Completed);
        Assert.False(Holds(cluster, 1, stamp));
        cluster.Pass(200_000);
        Assert.Single(cluster.Results[2].Completed);
    }

    [Fact]
    public void A_change_of_several_parts_is_invisible_in_all_of_them_until_the_holders_know_of_it()
    {
        using InMemoryCluster cluster = NewCluster();
        Keep(cluster, 2);
        KeepFromKnowing(cluster);
        Assert.Null(cluster.Invoke(Change(1, 2), client: 1));
        // Nor in what was changed after it together with one of them.
        Assert.Null(cluster.Invoke(Change(1, 3), client: 1));
        Assert.Null(cluster.Invoke(Read(1), readOnly: true, client: 2));
        Assert.Null(cluster.Invoke(Read(3), readOnly: true, client: 2));
        Assert.NotNull(cluster.Invoke(Read(4), readOnly: true, client: 2));
    }

    [Fact]
    public void A_replica_that_fetched_its_state_says_that_everything_changed()
    {
        using InMemoryCluster cluster = NewCluster(c => c with { CheckpointPeriod = 4, LogSize = 8, WindowSize = 4 });
        Keep(cluster, 1);
        cluster.Filter = (to, _, m) => to != 3 || m.Is(MessageTag.Lease);
        for (int i = 0; i < 30; i++)
        {
            Assert.NotNull(cluster.Invoke(Change(2), client: 1));
        }
        bool told = false;
        cluster.Filter = (_, from, m) =>
        {
            told |= from == 3 && Grant.TryParse(m, 4, out Grant grant) && grant.All;
            return true;
        };
        long transfers = 0;
        cluster.Replicas[3].StateTransferred = _ => transfers++;
        cluster.Pass(4 * TermMicros);
        Assert.Equal((1, true), (transfers, told));
    }

    /// <summary>
    /// It may have to fetch the state repeatedly, and each time clients would lose the cache entries that depend on its
    /// lease.
    /// </summary>
    [Fact]
    public void A_replica_that_left_its_view_promises_nothing_until_it_is_in_one_again()
    {
        using InMemoryCluster cluster = NewCluster();
        var promising = new SortedSet<int>();
        cluster.Filter = (_, from, m) =>
        {
            if (Grant.TryParse(m, 4, out Grant grant) && grant.Renews)
            {
                promising.Add(from);
            }
            return true;
        };
        cluster.Replicas[3].LeaveView();
        PassHalfATerm();
        Assert.False(cluster.Replicas[3].ViewActive);
        Assert.Equal([0, 1, 2], promising);

        for (int i = 0; i < 20 && !cluster.Replicas[3].ViewActive; i++)
        {
            PassHalfATerm();
        }
        PassHalfATerm();
        PassHalfATerm();
        Assert.Equal([0, 1, 2, 3], promising);

        void PassHalfATerm()
        {
            cluster.Clients[0].Lease.Use(cluster.NowMicros);
            cluster.Pass(TermMicros / 2);
        }
    }

    /// <summary>A deadline that stays in the past would cause a busy loop.</summary>
    [Fact]
    public void A_lease_that_nobody_uses_wakes_nobody()
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new CountingService()).Start();
        Assert.Equal(long.MaxValue, cluster.Clients[0].NextDeadlineMicros);
        cluster.Clients[0].Lease.Use(cluster.NowMicros);
        for (int i = 0; i < 40_000; i++)
        {
            cluster.Pass(1_001, 1_001);
            Assert.InRange(cluster.Clients[0].NextDeadlineMicros, cluster.NowMicros + 1, long.MaxValue);
        }
        Assert.Equal(long.MaxValue, cluster.Clients[0].NextDeadlineMicros);
        Assert.False(cluster.Clients[0].Lease.IsHeld(cluster.NowMicros));
    }

    /// <summary>Otherwise its next process's messages would look stale, as monotonic clocks restart.</summary>
    [Fact]
    public void The_times_in_lease_requests_keep_growing_across_restarts_of_a_client()
    {
        using InMemoryCluster cluster = new InMemoryCluster(service: _ => new CountingService()).Start();
        var asked = new List<long>();
        cluster.Filter = (_, _, m) =>
        {
            asked.AddRange(Lease.TryParse(m, out Lease lease) ? [lease.AskedMicros] : Array.Empty<long>());
            return true;
        };
        cluster.Clients[0].Lease.Use(cluster.NowMicros);
        cluster.Run();
        Assert.NotEmpty(asked);
        Assert.All(asked, time =>
            Assert.InRange(time, cluster.Now.WallNanos / 1000, (cluster.Now.WallNanos / 1000) + 10));
    }

    [Fact]
    public void Changes_of_other_parts_disturb_nothing()
    {
        using InMemoryCluster cluster = NewCluster();
        long stamp = Keep(cluster, 1);
        KeepFromKnowing(cluster);
        Assert.NotNull(cluster.Invoke(Change(2), client: 1));
        Assert.NotNull(cluster.Invoke(Read(1, 2), readOnly: true, client: 1));
        Assert.True(Holds(cluster, 1, stamp));
    }

    [Fact]
    public void A_holder_that_never_acknowledges_is_waited_for_once_and_no_longer_than_its_lease()
    {
        using InMemoryCluster cluster = NewCluster();
        Keep(cluster, 1);
        cluster.Filter = (_, from, m) => from != AddressOf(0) || !m.Is(MessageTag.Lease)
            || !Lease.TryParse(m, out Lease lease) || lease.Told == 0;
        Assert.Null(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(TermMicros / 2);
        Assert.Empty(cluster.Results[1].Completed);
        cluster.Pass((TermMicros / 2) + 10_000);
        Assert.Single(cluster.Results[1].Completed);

        cluster.Clients[0].Lease.Use(cluster.NowMicros);
        cluster.Pass(2 * TermMicros);
        Assert.False(cluster.Clients[0].Lease.IsHeld(cluster.NowMicros));
        Assert.NotNull(cluster.Invoke(Read(1), readOnly: true));
        Assert.False(cluster.Results[0].LastMayBeKept);
        Assert.NotNull(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(8 * TermMicros);
        Assert.True(cluster.Clients[0].Lease.IsHeld(cluster.NowMicros));
    }

    [Fact]
    public void A_holder_that_acknowledges_at_the_last_moment_loses_its_lease_too()
    {
        using InMemoryCluster cluster = NewCluster();
        Keep(cluster, 1);
        KeepFromKnowing(cluster);
        Assert.Null(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(300_000);
        cluster.Filter = (_, _, _) => true;
        cluster.Pass(20_000);
        Assert.Single(cluster.Results[1].Completed);
        for (int i = 0; i < 5; i++)
        {
            cluster.Pass(TermMicros / 2);
            cluster.Clients[0].Lease.Use(cluster.NowMicros);
            cluster.Run();
        }
        Assert.False(cluster.Clients[0].Lease.IsHeld(cluster.NowMicros));
    }

    [Fact]
    public void A_replica_that_started_again_answers_when_all_that_it_can_have_promised_has_ended()
    {
        using InMemoryCluster cluster = NewCluster();
        // It has executed nothing but a read.
        Keep(cluster, 1);
        cluster.Restart(3);
        cluster.Filter = (to, from, _) => to != 2 && from != 2;
        Assert.Null(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(TermMicros - 20_000);
        Assert.Empty(cluster.Results[1].Completed);
        cluster.Pass(40_000);
        Assert.Single(cluster.Results[1].Completed);
    }

    [Fact]
    public void A_cached_result_expires_when_a_replica_has_forgotten_its_promise()
    {
        using InMemoryCluster cluster = NewCluster();
        long stamp = Keep(cluster, 1);
        cluster.Restart(3);
        cluster.Pass(TermMicros);
        Assert.False(Holds(cluster, 1, stamp));
        Assert.Equal(1, cluster.Clients[0].Lease.Breaks);
        cluster.Pass(TermMicros);
        Keep(cluster, 1);
    }

    [Theory]
    [InlineData(44, false)]
    [InlineData(45, true)]
    public void Many_changes_are_announced_as_one_invalidation_of_everything(int count, bool all)
    {
        using InMemoryCluster cluster = NewCluster();
        byte[] parts = [.. Enumerable.Range(1, count).Select(i => (byte)i)];
        long stamp = Keep(cluster, parts), other = Keep(cluster, 200);
        var told = new HashSet<(bool, int)>();
        cluster.Filter = (_, _, m) =>
        {
            if (Grant.TryParse(m, 4, out Grant grant) && (grant.All || grant.Count > 0))
            {
                told.Add((grant.All, grant.Count));
            }
            return true;
        };
        Assert.NotNull(cluster.Invoke(Change(parts), client: 1));
        Assert.Equal([(all, all ? 0 : count)], told);
        Assert.All(parts, part => Assert.False(Holds(cluster, part, stamp)));
        Assert.Equal(!all, Holds(cluster, 200, other));
    }

    [Fact]
    public void A_waived_part_delays_no_reply_and_the_other_parts_stay_cached()
    {
        using InMemoryCluster cluster = NewWaivingCluster();
        long other = Keep(cluster, 2), stamp = Waive(cluster, 1);
        KeepFromKnowing(cluster);
        Assert.NotNull(cluster.Invoke(Change(1), client: 1));
        Assert.Equal((false, true), (Holds(cluster, 1, stamp), Holds(cluster, 2, other)));
        Assert.Null(cluster.Invoke(Change(1, 2), client: 1));
    }

    [Fact]
    public void After_a_waiver_only_new_results_are_cached_and_their_invalidations_are_awaited()
    {
        using InMemoryCluster cluster = NewWaivingCluster();
        long other = Keep(cluster, 2), stamp = Waive(cluster, 1);
        Assert.NotNull(cluster.Invoke(Change(1), client: 1));
        cluster.Pass(LeaseWaivers.ListedMicros + TermMicros);
        Assert.Equal((false, true), (Holds(cluster, 1, stamp), Holds(cluster, 2, other)));
        Keep(cluster, 1);
        KeepFromKnowing(cluster);
        Assert.Null(cluster.Invoke(Change(1), client: 1));
    }

    [Fact]
    public void A_part_is_not_cached_while_a_replica_may_have_missed_the_end_of_its_waiver()
    {
        using InMemoryCluster cluster = NewWaivingCluster();
        Waive(cluster, 1);
        cluster.Filter = (_, _, m) => !Lease.TryParse(m, out Lease lease) || lease.WaivedCount > 0;
        int unannounced = 0;
        for (long end = cluster.NowMicros + LeaseWaivers.ListedMicros + TermMicros; cluster.NowMicros < end;)
        {
            cluster.Pass(20_000);
            long stamp = cluster.Clients[0].Lease.Stamp;
            Assert.NotNull(cluster.Invoke(Read(1), readOnly: true));
            if (cluster.Results[0].LastMayBeKept)
            {
                Assert.NotNull(cluster.Invoke(Change(1), client: 1));
                Assert.False(Holds(cluster, 1, stamp));
                unannounced += cluster.Clients[0].Lease.Stamp == stamp ? 1 : 0;
            }
        }
        Assert.InRange(unannounced, 50, 150);
    }

    [Fact]
    public void Waivers_exclude_signals()
    {
        using InMemoryCluster cluster = NewWaivingCluster();
        cluster.Clients[0].Lease.MayWaive = _ => false;
        Assert.Equal(0, Contend(cluster, 1));
        Keep(cluster, 1);
    }

    /// <summary>A GRANT is handled at the time of the wake-up, but a lookup reads the clock.</summary>
    [Fact]
    public void A_late_grant_that_honors_an_ended_waiver_is_no_promise()
    {
        (long asked, long number) = (0, 0);
        ClientLease lease = new(n: 1, quorum: 1, (_, askedMicros, _, _, _) => asked = askedMicros)
        {
            MayWaive = _ => true,
        };
        lease.Use(1);
        for (long now = 20_000; now <= 120_000; now += 20_000)
        {
            Receive(asked, now, invalidates: true);
        }
        long unlisted = asked + LeaseWaivers.ListedMicros, ended = unlisted + (TermMicros * 7 / 8);
        lease.Use(unlisted - 1);
        long lastListed = asked;
        lease.Use(ended);
        Assert.Equal(1, lease.WaiversEnded);

        Receive(lastListed, ended - 10, invalidates: false);
        (ulong promised, long stamp) = (lease.Promised, lease.Stamp);
        Receive(asked, ended + 10, invalidates: false);
        Assert.False(lease.Covers(promised, stamp, gave: 1));

        void Receive(long askedMicros, long nowMicros, bool invalidates)
        {
            int parts = invalidates ? 1 : 0;
            byte[] message = new byte[Grant.SizeFor(parts)];
            Grant.Write(message, all: false, renews: true, askedMicros, life: 1, ++number, default, default, parts);
            Assert.True(Grant.TryParse(message, n: 1, out Grant grant));
            lease.OnGrant(grant, nowMicros);
        }
    }

    private static InMemoryCluster NewWaivingCluster()
    {
        InMemoryCluster cluster = NewCluster(config => config with { FirstVersion = 8 }, speaks: 8);
        cluster.Clients[0].Lease.MayWaive = _ => true;
        Assert.NotNull(cluster.Invoke(Change(9)));
        return cluster;
    }

    /// <summary>Client 0 waives a part, and then reads it.</summary>
    /// <returns>The stamp of that read.</returns>
    private static long Waive(InMemoryCluster cluster, byte part)
    {
        Assert.Equal(1, Contend(cluster, part));
        long stamp = cluster.Clients[0].Lease.Stamp;
        Assert.NotNull(cluster.Invoke(Read(part), readOnly: true));
        return stamp;
    }

    /// <summary>Client 1 changes a part as often as client 0 reads it, whose LEASE messages take 10 ms.</summary>
    /// <returns>How many parts its last LEASE waives.</returns>
    private static int Contend(InMemoryCluster cluster, byte part)
    {
        Queue<(int To, byte[] Message)> late = [];
        int waived = 0;
        for (int round = 0; round < 14; round++)
        {
            cluster.Filter = (to, _, m) =>
            {
                if (!Lease.TryParse(m, out Lease lease))
                {
                    return true;
                }
                waived = lease.WaivedCount;
                late.Enqueue((to, m));
                return false;
            };
            cluster.Invoke(Read(part), readOnly: true);
            cluster.Invoke(Change(part), client: 1);
            cluster.Filter = (_, _, m) => !m.Is(MessageTag.Lease);
            cluster.Pass(10_000);
            cluster.Filter = (_, _, _) => true;
            while (late.TryDequeue(out (int To, byte[] Message) next))
            {
                cluster.Inject(next.To, AddressOf(0), next.Message);
            }
            cluster.Run();
        }
        return waived;
    }

    /// <summary>Counts the changes of each part; an operation names the parts that it reads or changes.</summary>
    private sealed class CountingService : IService
    {
        private StateRegion _state = null!;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced() { }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation.Length > 0 && operation[0] == (byte)'r';

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            for (int i = 1; i < operation.Length; i++)
            {
                context.Parts?.Read(operation[i]);
                if (operation[0] == (byte)'c')
                {
                    context.Parts?.Change(operation[i]);
                    _state.Modify<long>(operation[i] * sizeof(long))++;
                }
                result[i - 1] = (byte)_state.Get<long>(operation[i] * sizeof(long));
            }
            return operation.Length - 1;
        }
    }
}
