using BfsCore;
using BfsCore.Client;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>A primary just inside the timeout is replaced, and none stays for ever (pitfall 9).</summary>
public sealed class SlowPrimaryTests
{
    private static readonly byte[] Add = [(byte)'a', 0, 0];

    /// <summary>Runs one operation after the other for a time; how many completed.</summary>
    private static int Work(InMemoryCluster cluster, long micros)
    {
        int completed = 0;
        long tag = cluster.Results[0].NextTag;
        cluster.Settle = false;
        _ = cluster.Invoke(Add);
        for (long end = cluster.NowMicros + micros; cluster.NowMicros < end;)
        {
            cluster.Pass(1_000, 1_000);
            if (cluster.Results[0].Completed.ContainsKey(tag))
            {
                completed++;
                tag = cluster.Results[0].NextTag;
                _ = cluster.Invoke(Add);
            }
        }
        return completed;
    }

    [Fact]
    public void A_primary_that_delays_every_batch_is_replaced()
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with { ViewRotationCheckpoints = 0 }).Start();
        int faultFree = Work(cluster, 10_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.View.Value));

        // 0.9 of the shortest timeout.
        Delay(cluster, MessageTag.PrePrepare, 225_000, 30);
        Assert.Equal(ViewChangeReason.SlowPrimary, cluster.Replicas.Skip(1)
            .First(r => r.LastViewChangeReason != ViewChangeReason.OthersLeft).LastViewChangeReason);
        cluster.Pass(1_000_000);
        Assert.InRange(Work(cluster, 10_000_000), faultFree / 2, int.MaxValue);
    }

    /// <summary>
    /// One operation after the other, while messages of a kind are held back, until the view changes or the time is up.
    /// </summary>
    private static void Delay(InMemoryCluster cluster, MessageTag tag, long micros, int seconds)
    {
        var held = new Queue<(long Due, int To, int From, byte[] Bytes)>();
        bool releasing = false;
        cluster.Filter = (to, from, bytes) =>
        {
            if (bytes[0] != (byte)tag || releasing)
            {
                return true;
            }
            held.Enqueue((cluster.NowMicros + micros, to, from, bytes));
            return false;
        };
        long operation = cluster.Results[0].NextTag;
        _ = cluster.Invoke(Add);
        for (int i = 0; i < seconds * 1000 && cluster.Replicas[1].View.Value == 0; i++)
        {
            cluster.Pass(1_000, 1_000);
            while (held.TryPeek(out (long Due, int To, int From, byte[] Bytes) next) && next.Due <= cluster.NowMicros)
            {
                releasing = true;
                _ = held.Dequeue();
                cluster.Inject(next.To, next.From, next.Bytes);
                cluster.Run();
                releasing = false;
            }
            if (cluster.Results[0].Completed.ContainsKey(operation))
            {
                operation = cluster.Results[0].NextTag;
                _ = cluster.Invoke(Add);
            }
        }
        cluster.Filter = (_, _, _) => true;
    }

    /// <summary>
    /// The others are slower, and requests queue at the primary, whose window of batches in flight is full.
    /// A lost proposal looks like a pause of the primary, but the rest of the wait is still not its fault.
    /// </summary>
    [Theory]
    [InlineData(1, int.MaxValue)]
    [InlineData(6, 20)]
    [Trait("Category", "Slow")]
    public void Slow_votes_of_backups_are_not_blamed_on_the_primary(int clients, int proposalsPerLoss)
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            ViewRotationCheckpoints = 0,
            MaxBatchRequests = 1,
            WindowSize = 1,
        }, clients: clients).Start();
        var wire = new SlowWire(cluster, 1_000, (_, _, m) => m.Is(MessageTag.Prepare));
        long WorkFor(int seconds)
        {
            long before = cluster.Results[0].Completed.Count;
            for (int half = 0; half < 2 * seconds; half++)
            {
                wire.PassUntil(() =>
                {
                    FillSlots(cluster);
                    return false;
                });
            }
            return cluster.Results[0].Completed.Count - before;
        }

        long fast = WorkFor(8);
        wire.Micros = 20_000;
        Func<int, int, byte[], bool> slow = cluster.Filter;
        int proposals = 0;
        cluster.Filter = (to, from, m) =>
            m.Is(MessageTag.PrePrepare) ? ++proposals % proposalsPerLoss != 0 : slow(to, from, m);
        Assert.InRange(WorkFor(20), 1, fast / 4);
        Assert.All(cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    /// <summary>Every batch is full and requests are served in order, so no batch passes one over.</summary>
    [Fact]
    public void A_primary_that_pauses_between_full_batches_is_replaced()
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            ViewRotationCheckpoints = 0,
            MaxBatchRequests = 1,
            WindowSize = 1,
        }, clients: 6).Start();
        var wire = new SlowWire(cluster, 2_000, (_, _, m) => m.Is(MessageTag.PrePrepare));
        while (cluster.NowMicros < 60_000_000 && cluster.Replicas[1].View.Value == 0)
        {
            wire.Micros = cluster.NowMicros < 2_000_000 ? 2_000 : 60_000;
            wire.PassUntil(() =>
            {
                FillSlots(cluster);
                return false;
            });
        }
        Assert.Contains(cluster.Replicas, r => r.LastViewChangeReason == ViewChangeReason.SlowPrimary);
    }

    /// <summary>
    /// The primary delays the first batch of each round, so most clients wait for a batch that is not their own. Theirs
    /// follow it at once, or wait for the window, or are proposed ahead of it.
    /// </summary>
    [Theory]
    [InlineData(6, true)]
    [InlineData(1, false)]
    [InlineData(6, false)]
    public void A_primary_that_delays_clients_behind_one_late_batch_is_replaced(int window, bool holdsAll)
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            ViewRotationCheckpoints = 0,
            SlotsPerClient = 1,
            WindowSize = window,
            PiggybackCommits = false,
        }, clients: 3).Start();
        SeqNum first = default;
        var wire = new SlowWire(cluster, 0, (_, _, m) =>
            PrePrepare.TryParse(m, cluster.Config.Format, out PrePrepare proposal)
            && (holdsAll || proposal.Seq == first));
        while (cluster.NowMicros < 20_000_000 && cluster.Replicas[1].View.Value == 0)
        {
            long releaseMicros = cluster.NowMicros + (cluster.NowMicros < 2_000_000 ? 4_000 : 100_000);
            first = cluster.Replicas[0].LastExecuted.Next;
            for (int client = 0; client < cluster.Clients.Count; client++)
            {
                wire.Micros = releaseMicros - cluster.NowMicros;
                cluster.Clients[client].TryInvoke(Add, readOnly: false, cluster.Results[client].NextTag++);
                cluster.Pass(1_000, 1_000);
            }
            wire.PassUntil(() => cluster.Clients.All(c => c.FreeSlots > 0));
        }
        Assert.Contains(cluster.Replicas, r => r.LastViewChangeReason == ViewChangeReason.SlowPrimary);
    }

    /// <summary>
    /// The first client's request reaches the primary at once and the backups late, and two others wait behind its
    /// batch. The links are congested, so the backups do not ask for it, and the client earns no penalty.
    /// </summary>
    [Fact]
    public void A_client_s_late_large_requests_are_not_blamed_on_the_primary()
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            ViewRotationCheckpoints = 0,
            SlotsPerClient = 1,
            WindowSize = 6,
            PiggybackCommits = false,
        }, clients: 3, links: default(LinkState) with { IsQueueing = true }).Start();
        byte[] large = [.. Add, .. new byte[2_000]];
        var wire = new SlowWire(cluster, 0, (to, _, m) => to != 0 && m.Length > large.Length);
        while (cluster.NowMicros < 20_000_000 && cluster.Replicas[1].View.Value == 0)
        {
            wire.Micros = cluster.NowMicros < 2_000_000 ? 0 : 100_000;
            for (int client = 0; client < cluster.Clients.Count; client++)
            {
                cluster.Clients[client].TryInvoke(client == 0 ? large : Add, readOnly: false,
                    cluster.Results[client].NextTag++);
                cluster.Pass(1_000, 1_000);
            }
            wire.PassUntil(() => cluster.Clients.All(c => c.FreeSlots > 0));
        }
        Assert.All(cluster.Replicas, r => Assert.Equal((0, true), (r.View.Value, r.ViewActive)));
    }

    private static void FillSlots(InMemoryCluster cluster)
    {
        for (int client = 0; client < cluster.Clients.Count; client++)
        {
            while (cluster.Clients[client].FreeSlots > 0)
            {
                cluster.Clients[client].TryInvoke(Add, readOnly: false, cluster.Results[client].NextTag++);
            }
        }
    }

    [Fact]
    public void Views_change_regularly_and_nobody_leaves_alone()
    {
        using InMemoryCluster cluster = new InMemoryCluster(c => c with
        {
            CheckpointPeriod = 4,
            LogSize = 8,
            ViewRotationCheckpoints = 2,
        }).Start();
        for (int i = 1; i <= 34; i++)
        {
            Assert.Equal(i, BitConverter.ToInt64(cluster.Invoke(Add) ?? new byte[8]));
            cluster.Pass(100_000);
        }
        Assert.All(cluster.Replicas, r =>
            Assert.Equal((4, true, 4L), (r.View.Value, r.ViewActive, r.Counters.ViewChanges)));
        Assert.All(cluster.Replicas, r => Assert.Equal(ViewChangeReason.Regular, r.LastViewChangeReason));
        Assert.All(cluster.Replicas, r => Assert.Equal(0, r.Counters.StateTransfers));
    }

    private const int Clients = 10;

    /// <summary>
    /// Executes requests of ten clients, some of which complain; in how many views, each of which is left when its
    /// primary is found too slow.
    /// </summary>
    private static int Views(PrimaryWatch watch, ref long nowMicros, long seconds, long everyMicros, int complaining,
        long waitedMicros = 1_000_000, int bytes = 0)
    {
        int changes = 0;
        long requests = 0;
        for (long end = nowMicros + (seconds * 1_000_000); nowMicros < end; nowMicros += everyMicros)
        {
            int client = (int)(requests++ % Clients);
            watch.Executed(bytes, client);
            if (client < complaining)
            {
                watch.Complained(client, nowMicros, waitedMicros);
            }
            if (watch.IsTooSlow(nowMicros, waiting: true, othersLeft: false, responseMicros: 1_000))
            {
                watch.EnterView(new View(++changes), nowMicros);
            }
        }
        return changes;
    }

    [Theory]
    [InlineData(0)]
    [InlineData(Clients / 2 - 1)]
    public void Lower_demand_is_not_blamed_on_the_primary_whatever_some_clients_say(int complaining)
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, complaining));
        Assert.Equal(0, Views(watch, ref now, 60, 10_000, complaining));
    }

    [Fact]
    public void Longer_waits_of_more_clients_are_not_blamed_on_the_primary()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        Assert.Equal(0, Views(watch, ref now, 60, 900, Clients));
    }

    /// <summary>That is measured between the backups, where the primary has no influence.</summary>
    [Theory]
    [InlineData(20_000, 0)]
    [InlineData(4_000, 1)]
    public void A_slower_network_is_not_blamed_on_the_primary(long roundTripMicros, int changes)
    {
        long roundTrip = 200;
        var watch = new PrimaryWatch(4) { RoundTripMicros = _ => roundTrip };
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        roundTrip = roundTripMicros;
        Assert.Equal(changes, Views(watch, ref now, 60, 10_000, Clients));
    }

    /// <summary>
    /// A late primary with an accomplice does not pass for a slow network; distant correct replicas do.
    /// </summary>
    [Fact]
    public void The_round_trip_is_that_of_the_nearest_replicas_that_include_a_correct_one()
    {
        ClusterConfig config = new() { Replicas = new ReplicaInfo[7], Clients = [] };
        long[] micros = [90_000, 0, 80_000, 300, 200, 400, 500];
        var trips = new RoundTrips(new ReplicaId(1), config, new NoNetwork { RoundTripsMicros = micros });
        Assert.Equal(300, trips.ToBackups(new ReplicaId(0)));
        (micros[3], micros[4], micros[5]) = (30_000, 40_000, 50_000);
        Assert.Equal(30_000, trips.ToBackups(new ReplicaId(0)));
    }

    /// <summary>A client with occasional requests also waits for the primary, but for little time in total.</summary>
    [Fact]
    public void A_light_load_is_not_blamed_on_the_primary()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        Assert.Equal(0, Views(watch, ref now, 60, 10_000, Clients, waitedMicros: 2_000));
    }

    /// <summary>Requests of 60 KB take longer than small ones, above all over a network.</summary>
    [Fact]
    public void Alternating_large_and_small_requests_are_not_blamed_on_the_primary()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 5_000, 0, bytes: 60 << 10));
        Assert.Equal(0, Views(watch, ref now, 60, 900, Clients));
        Assert.Equal(0, Views(watch, ref now, 60, 5_000, Clients, bytes: 60 << 10));
        Assert.Equal(1, Views(watch, ref now, 60, 11_000, Clients, bytes: 60 << 10));
    }

    [Fact]
    public void A_primary_that_is_fast_in_every_third_window_is_replaced()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        int changes = 0;
        for (int round = 0; round < 5; round++)
        {
            changes += Views(watch, ref now, 2, 20_000, Clients) + Views(watch, ref now, 1, 1_000, 0);
        }
        // The next primary is no better, which ends the search.
        Assert.Equal(1, changes);
    }

    /// <summary>A primary can make a backup catch up at any time, by leaving it out of a batch.</summary>
    [Fact]
    public void A_backup_that_keeps_catching_up_still_notices_a_slow_primary()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        for (; !watch.IsTooSlow(now, waiting: true, othersLeft: false, responseMicros: 1_000); now += 20_000)
        {
            Assert.InRange(now, 0, 30_000_000);
            watch.CaughtUp();
            watch.Executed(0, client: 0);
            watch.Complained(client: 0, now, waitedMicros: 20_000);
        }
    }

    [Fact]
    public void A_primary_that_orders_too_little_to_fill_a_window_is_replaced()
    {
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        Assert.Equal(1, Views(watch, ref now, 70, 700_000, Clients, waitedMicros: 7_000_000));
    }

    /// <summary>The accomplice's requests end each window before the same client is served again.</summary>
    [Theory]
    [InlineData(900_000)]
    [InlineData(5_000_000)]
    public void A_primary_that_serves_an_accomplice_and_the_others_seldom_is_replaced(long delayMicros)
    {
        const int Accomplice = 2;
        var watch = new PrimaryWatch(4);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        for (; !watch.IsTooSlow(now, waiting: true, othersLeft: false, responseMicros: 1_000); now += 1_000)
        {
            Assert.InRange(now, 0, 30_000_000);
            watch.Executed(0, Accomplice);
            for (int client = 0; client < Accomplice; client++)
            {
                long waited = (now + (client * delayMicros / 2)) % delayMicros;
                watch.StillWaits(client, now, waited);
                if (waited == 0)
                {
                    watch.Complained(client, now, delayMicros);
                    watch.Executed(0, client);
                }
            }
        }
    }

    [Fact]
    public void A_client_notices_a_primary_that_slows_down_gradually()
    {
        var schedule = new ComplaintSchedule();
        for (long micros = 20_000; micros < 40_000; micros++)
        {
            schedule.OnCompleted(micros, wasComplaint: false);
        }
        Assert.True(schedule.IsSlow);
    }

    /// <summary>The primary serves each burst in order, so the first requests of a period are the fastest.</summary>
    [Fact]
    public void A_client_with_bursts_signs_few_requests_under_a_correct_primary()
    {
        const int Burst = 64, Bursts = 200;
        var schedule = new ComplaintSchedule();
        for (int i = 0; i < 1_000; i++)
        {
            schedule.OnCompleted(200, wasComplaint: false);
        }
        int signed = 0;
        for (long now = 0; now < Bursts * 300_000L; now += 300_000)
        {
            bool[] complaints = [.. Enumerable.Range(0, Burst).Select(_ => schedule.TryComplain(now))];
            for (int i = 0; i < Burst; i++)
            {
                schedule.OnCompleted(200 + (50 * i), complaints[i]);
                signed += complaints[i] ? 1 : 0;
            }
        }
        Assert.InRange(signed, 0, Burst * Bursts / 10);
    }

    /// <summary>One of f+1 primaries is correct: if none is faster, nothing faster is possible.</summary>
    [Theory]
    [InlineData(4, 1)]
    [InlineData(7, 2)]
    public void A_search_for_a_better_primary_ends(int n, int changes)
    {
        var watch = new PrimaryWatch(n);
        long now = 0;
        watch.EnterView(default, now);
        Assert.Equal(0, Views(watch, ref now, 10, 1_000, 0));
        Assert.Equal(changes, Views(watch, ref now, 200, 10_000, Clients));
    }
}
