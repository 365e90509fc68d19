using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>
/// Backups bound the age of every signed request, whatever excuses a faulty primary causes (pitfall 10), and a faulty
/// client cannot turn that against a correct primary (pitfall 1). All times are virtual.
/// </summary>
public sealed class RequestAgeTests
{
    private const int Slots = 64, Backups = 0b1110, PrimaryOnly = 0b0001;
    private const long Second = 1_000_000;

    private static readonly byte[] s_small = [(byte)'a', 0, 0];
    private static readonly byte[] s_large = new byte[1_000];
    private static readonly byte[] s_paced = new byte[FlowLimits.PacedBytes];

    [Fact]
    public void A_primary_that_keeps_the_log_full_of_null_batches_is_replaced()
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient victim = WarmedUp(cluster, s_small);
        bool holdsCheckpoints = false;
        cluster.Replicas.ForEach(r => r.HoldsCheckpointsBack = () => holdsCheckpoints);
        cluster.Filter = (to, _, message) => to != 0 || !IsRequest(message);
        int fullSteps = 0;
        victim.Run(seconds: 20, until: () => victim.Completed > 0, each: () =>
        {
            // Each checkpoint takes the disks 0.4 s, and the primary fills the log again at once.
            holdsCheckpoints = cluster.NowMicros % 400_000 != 0;
            cluster.Replicas[0].FillLog();
            Replica backup = cluster.Replicas[1];
            fullSteps += backup.LastCommitted == backup.StableCheckpoint + cluster.Config.LogSize ? 1 : 0;
        });
        Assert.InRange(fullSteps, 400, int.MaxValue);
        Assert.Equal(1, victim.Completed);
        Assert.InRange(victim.LongestMicros, 0, 8 * Second);
    }

    /// <summary>The accomplice's signed requests are ahead in the queues, and paced ones keep executing.</summary>
    [Fact]
    public void A_primary_and_one_client_do_not_starve_the_others()
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient victim = WarmedUp(cluster, s_small);
        RawClient accomplice = new RawClient(cluster, 1).Start();
        Action<byte[]> order = OrderOnlyChosen(cluster);
        var ahead = new Queue<byte[]>();
        for (int slot = 1; slot < Slots; slot++)
        {
            ahead.Enqueue(accomplice.Request(slot, 1, s_paced, signature: true));
            accomplice.Send(ahead.Last(), Backups);
        }
        ulong timestamp = 0;
        victim.Run(seconds: 20, until: () => victim.Completed > 0, each: () =>
        {
            if (cluster.NowMicros % 200_000 == 0)
            {
                byte[] filler = accomplice.Request(0, ++timestamp, s_paced);
                accomplice.Send(filler, Backups);
                order(filler);
            }
            if (cluster.NowMicros % Second == 0)
            {
                order(ahead.Dequeue());
            }
        });
        Assert.Equal(1, victim.Completed);
        Assert.InRange(victim.LongestMicros, 0, 8 * Second);
    }

    [Fact]
    public void A_primary_that_pauses_though_all_have_credit_is_replaced()
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient writer = WarmedUp(cluster, s_paced, inFlight: 4);
        var held = new Queue<byte[]>();
        var seen = new HashSet<Digest>();
        Action<byte[]> order = OrderOnlyChosen(cluster, dropped: message =>
        {
            if (Request.TryParse(message, cluster.Config.Format, out Request request) && seen.Add(request.Digest))
            {
                held.Enqueue(message);
            }
        });
        writer.Run(seconds: 20, until: () => HighestView(cluster) > 0, each: () =>
        {
            if (cluster.NowMicros % 700_000 == 0 && held.TryDequeue(out byte[]? request))
            {
                order(request);
            }
        });
        Assert.Equal(1, HighestView(cluster));
    }

    [Fact]
    public void A_slow_primary_is_replaced_though_it_leaves_out_each_backup_in_turn()
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient client = WarmedUp(cluster, s_small);
        var held = new Queue<(long DueMicros, int To, byte[] Message)>();
        var released = new HashSet<byte[]>();
        cluster.Filter = (to, from, message) =>
        {
            if (from != 0 || released.Remove(message)
                || !PrePrepare.TryParse(message, cluster.Config.Format, out PrePrepare proposal))
            {
                return true;
            }
            if (proposal.Seq.Value % 9 != 3 * (to - 1))
            {
                held.Enqueue((cluster.NowMicros + 150_000, to, message));
            }
            return false;
        };
        client.Run(seconds: 30, until: () => HighestView(cluster) > 0, each: () =>
        {
            while (held.Count > 0 && held.Peek().DueMicros <= cluster.NowMicros)
            {
                (_, int to, byte[] message) = held.Dequeue();
                released.Add(message);
                cluster.Inject(to, 0, message);
            }
        });
        Assert.All(cluster.Replicas.Skip(1), r => Assert.NotEqual(0, r.Counters.Learned));
        Assert.Contains(cluster.Replicas, r => r.LastViewChangeReason == ViewChangeReason.SlowPrimary);
    }

    /// <summary>The client has to wait until the backup that was left out has learned the batch.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_primary_that_leaves_out_a_backup_and_sends_no_replies_is_replaced(int backupsInTurn)
    {
        using InMemoryCluster cluster = NewCluster();
        var client = new SteadyClient(cluster, s_small) { StepMicros = 2_000 };
        client.Run(seconds: 2);
        cluster.Filter = (to, from, message) => from != 0 || (to < cluster.Config.N
            && !(PrePrepare.TryParse(message, cluster.Config.Format, out PrePrepare proposal)
                && proposal.Seq.Value % backupsInTurn == to - 1));
        client.Run(seconds: 40, until: () => cluster.Replicas.TrueForAll(r => r.View.Value > 0));
        Assert.All(cluster.Replicas, r => Assert.NotEqual(0, r.View.Value));
    }

    /// <summary>Backups see only signed requests wait, so they have no reason to replace this primary.</summary>
    [Fact]
    public void A_client_keeps_its_throughput_under_a_primary_that_orders_only_signed_requests()
    {
        using InMemoryCluster cluster = NewCluster();
        var client = new SteadyClient(cluster, s_small) { StepMicros = 4_000 };
        client.Run(seconds: 2);
        long best = client.Completed / 2;
        cluster.Filter = (to, _, message) =>
            to != 0 || !Request.TryParse(message, cluster.Config.Format, out Request request) || request.Signed;
        client.Run(seconds: 10);
        client.Run(seconds: 6);
        Assert.InRange(client.Completed / 6, best / 2, best);
        Assert.Equal(0, HighestView(cluster));

        cluster.Filter = (_, _, _) => true;
        client.Run(seconds: 9);
        long signatures = cluster.Clients[0].Signatures;
        client.Run(seconds: 1);
        Assert.Equal(signatures, cluster.Clients[0].Signatures);
    }

    /// <summary>The longest delay of large requests exceeds the shortest timeout.</summary>
    [Theory]
    [InlineData(FaultModel.Byzantine, false)]
    [InlineData(FaultModel.Byzantine, true)]
    [InlineData(FaultModel.Crashes, false)]
    [InlineData(FaultModel.Crashes, true)]
    public void A_client_that_has_earned_a_delay_ends_no_view(FaultModel model, bool keepsReplacing)
    {
        using InMemoryCluster cluster = NewCluster(model);
        SteadyClient correct = WarmedUp(cluster, s_large);
        RawClient faulty = new RawClient(cluster, 1).Start();
        ulong timestamp = 0;
        correct.Run(seconds: 2, each: () =>
        {
            timestamp++;
            faulty.Send(faulty.Request(1 + (int)(timestamp % (Slots - 1)), timestamp, s_large), PrimaryOnly);
            if (timestamp % 60 == 0)
            {
                faulty.Send(faulty.Request(0, timestamp, s_large, signature: true), keepsReplacing ? Backups : -1);
            }
            else if (keepsReplacing)
            {
                faulty.Send(faulty.Request(0, timestamp, s_large), PrimaryOnly);
            }
        });
        // Some of its requests are still delayed.
        long executed = cluster.Replicas[0].Counters.RequestsExecuted;
        cluster.Pass(Second);
        Assert.NotEqual(executed, cluster.Replicas[0].Counters.RequestsExecuted);
        Assert.Equal(0, HighestView(cluster));
    }

    [Fact]
    public void A_signed_request_waits_for_only_a_part_of_its_client_s_delay()
    {
        using InMemoryCluster cluster = NewCluster();
        RawClient client = new RawClient(cluster, 1).Start();
        ulong timestamp = 0;
        // The delay doubles with each request that the backups lack, to 256 ms.
        for (int i = 0; i < 9; i++)
        {
            client.Send(client.Request(0, ++timestamp, s_large), PrimaryOnly);
            cluster.Pass(300_000);
        }
        Assert.False(IsExecutedSoon(signature: null));
        cluster.Pass(200_000);
        Assert.True(IsExecutedSoon(signature: true));

        bool IsExecutedSoon(bool? signature)
        {
            long before = cluster.Replicas[0].Counters.RequestsExecuted;
            client.Send(client.Request(0, ++timestamp, s_large, signature: signature));
            cluster.Pass(100_000);
            return cluster.Replicas[0].Counters.RequestsExecuted > before;
        }
    }

    /// <summary>They are not marked as retransmissions, so no backup relays them on arrival.</summary>
    [Theory]
    [InlineData(FaultModel.Byzantine, 1_000)]
    [InlineData(FaultModel.Byzantine, FlowLimits.PacedBytes)]
    [InlineData(FaultModel.Crashes, FlowLimits.PacedBytes)]
    public void Signed_requests_that_only_backups_get_end_no_view(FaultModel model, int bytes)
    {
        using InMemoryCluster cluster = NewCluster(model);
        SteadyClient correct = WarmedUp(cluster, s_large);
        RawClient faulty = new RawClient(cluster, 1).Start();
        long before = cluster.Replicas[0].Counters.RequestsExecuted;
        for (int slot = 0; slot < Slots; slot++)
        {
            faulty.Send(faulty.Request(slot, 1, new byte[bytes], signature: true), Backups);
        }
        correct.Run(seconds: 8);
        Assert.Equal(before + correct.Completed + Slots, cluster.Replicas[0].Counters.RequestsExecuted);
        Assert.Equal(0, HighestView(cluster));
    }

    /// <summary>The primary charges each check to the backup that relayed the request.</summary>
    [Fact]
    public void A_client_cannot_use_up_the_signature_checks_that_its_timed_request_needs()
    {
        using InMemoryCluster cluster = NewCluster();
        RawClient faulty = new RawClient(cluster, 1).Start();
        for (ulong timestamp = 1; timestamp <= 300; timestamp++)
        {
            faulty.Send(faulty.Request(1, timestamp, s_small, wrong: PrimaryOnly, signature: false), to: 0b0010);
        }
        cluster.Run();
        Assert.InRange(cluster.Replicas[0].Counters.SignaturesChecked, 1, 32);
    }

    /// <summary>Each request takes a batch of 0.2 s, so the last one waits for longer than any excuse lasts.</summary>
    [Fact]
    public void A_long_queue_that_is_served_in_order_ends_no_view()
    {
        using InMemoryCluster cluster = NewCluster(adjust: c => c with { MaxBatchRequests = 1, WindowSize = 1 });
        var wire = new SlowWire(cluster, 200_000, (_, _, message) => message.Is(MessageTag.Prepare));
        RawClient client = new RawClient(cluster, 1).Start();
        long before = cluster.Replicas[1].Counters.RequestsExecuted, began = cluster.NowMicros;
        for (int slot = 0; slot < Slots; slot++)
        {
            client.Send(client.Request(slot, 1, s_large, signature: true));
        }
        while (cluster.Replicas[1].Counters.RequestsExecuted < before + Slots && HighestView(cluster) == 0)
        {
            wire.PassUntil(() => false);
        }
        Assert.Equal(0, HighestView(cluster));
        Assert.InRange(cluster.NowMicros - began, 12 * Second, 14 * Second);
    }

    /// <summary>MACs do not cover the signature, so a primary can repeat a request with a wrong one.</summary>
    [Theory]
    [InlineData(0, false)]
    [InlineData(0, true)]
    [InlineData(1, true)]
    [InlineData(40, false)]
    public void Copies_with_a_wrong_signature_do_not_stop_the_timer_of_a_request(int copies, bool fillsLog)
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient victim = WarmedUp(cluster, s_small);
        bool holdsCheckpoints = false;
        cluster.Replicas.ForEach(r => r.HoldsCheckpointsBack = () => holdsCheckpoints);
        byte[]? spoiled = null;
        cluster.Filter = (to, from, message) =>
        {
            if (to == 0 && Request.TryParse(message, cluster.Config.Format, out Request request) && request.Signed
                && from >= Limits.FirstClientId)
            {
                spoiled = [.. message[..^1], (byte)(message[^1] ^ 1)];
                Repeat(Math.Min(copies, 1));
            }
            return to != 0 || message.Tag() is not (MessageTag.Request or MessageTag.Relay);
        };
        victim.Run(seconds: 25, until: () => victim.Completed > 0, each: () =>
        {
            Repeat(copies > 1 ? copies : 0);
            if (fillsLog)
            {
                holdsCheckpoints = cluster.NowMicros % 400_000 != 0;
                cluster.Replicas[0].FillLog();
            }
        });
        Assert.InRange(victim.LongestMicros, 0, 8 * Second);

        void Repeat(int times)
        {
            for (int i = 0; spoiled is not null && i < 3 * times; i++)
            {
                cluster.Inject(1 + (i % 3), 0, spoiled);
            }
        }
    }

    /// <summary>The spoiled copies arrive first, and use up the checks of requests in the client's name.</summary>
    [Fact]
    public void A_flood_of_copies_with_a_wrong_signature_does_not_crowd_out_the_clients_own()
    {
        using InMemoryCluster cluster = NewCluster();
        SteadyClient victim = WarmedUp(cluster, s_small);
        cluster.Filter = (to, from, message) =>
        {
            if (to is > 0 and < 4 && from >= Limits.FirstClientId
                && Request.TryParse(message, cluster.Config.Format, out Request request) && request.Signed)
            {
                for (int i = 1; i <= 40; i++)
                {
                    cluster.Replicas[to].Step([.. message[..^1], (byte)(message[^1] ^ i)], new SourceAddress(1));
                }
            }
            return to != 0 || !IsRequest(message);
        };
        victim.Run(seconds: 12, until: () => victim.Completed > 0);
        Assert.InRange(victim.LongestMicros, 0, 2 * Second);
    }

    private static InMemoryCluster NewCluster(FaultModel model = FaultModel.Byzantine,
        Func<ClusterConfig, ClusterConfig>? adjust = null)
    {
        adjust ??= c => c;
        InMemoryCluster cluster = new InMemoryCluster(
            c => adjust(c with { Tolerates = model, FirstVersion = 8, SlotsPerClient = Slots, KeyRefreshMillis = 0 }),
            n: model == FaultModel.Crashes ? 3 : 4, speaks: 8).Start();
        cluster.Pass(Second);
        return cluster;
    }

    /// <summary>A client whose operations have shown the replicas their speed.</summary>
    private static SteadyClient WarmedUp(InMemoryCluster cluster, byte[] operation, int inFlight = 1)
    {
        var client = new SteadyClient(cluster, operation) { InFlight = inFlight };
        client.Run(seconds: 2);
        cluster.Pass(100_000);
        return client;
    }

    /// <summary>Makes the first primary ignore all requests but those given to the returned action.</summary>
    private static Action<byte[]> OrderOnlyChosen(InMemoryCluster cluster, Action<byte[]>? dropped = null)
    {
        var chosen = new HashSet<byte[]>();
        cluster.Filter = (to, _, message) =>
        {
            if (to != 0 || !IsRequest(message) || chosen.Remove(message))
            {
                return true;
            }
            dropped?.Invoke(message);
            return false;
        };
        return request =>
        {
            chosen.Add(request);
            Assert.True(Request.TryParse(request, cluster.Config.Format, out Request parsed));
            cluster.Inject(0, parsed.Client.Value, request);
        };
    }

    private static bool IsRequest(byte[] message) => message.Tag() is MessageTag.Request or MessageTag.Relay;

    private static long HighestView(InMemoryCluster cluster) => cluster.Replicas.Max(r => r.View.Value);
}
