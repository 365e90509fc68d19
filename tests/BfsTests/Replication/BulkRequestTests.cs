using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>Requests of up to 1 MiB, and their bounds (docs/internals/transport.md, "Bulk requests").</summary>
public sealed class BulkRequestTests
{
    private const int MiB = 1 << 20, Slots = 16, BulkSlot = Slots - 1;

    private static readonly byte[] s_bulk = [.. Enumerable.Range(0, MiB + 40).Select(i => (byte)(i % 251))];
    private static readonly byte[] s_smallBulk = s_bulk[..(64 << 10)];

    [Theory]
    [InlineData(FaultModel.Byzantine)]
    [InlineData(FaultModel.Crashes)]
    public void Bulk_requests_outlive_a_view_change_and_a_restart_of_a_replica_that_never_got_them(FaultModel model)
    {
        using InMemoryCluster cluster = NewCluster(c => c with { Tolerates = model },
            n: model == FaultModel.Crashes ? 3 : 4);
        cluster.Filter = (to, _, _) => to != 1;
        for (int i = 1; i <= 3; i++)
        {
            Assert.Equal(i, Write(cluster));
        }
        // The next primary has nothing, and is needed.
        cluster.Filter = (_, _, _) => true;
        cluster.Ended.Add(0);
        Assert.Equal(4, Write(cluster));
        cluster.Restart(1);
        Assert.Equal(5, Write(cluster));
    }

    [Fact]
    public void A_replica_that_clients_leave_out_gets_each_request_about_once()
    {
        using InMemoryCluster cluster = NewCluster();
        List<byte[]> copies = cluster.Record((_, from, message) => message.Length > MiB && from < 4,
            passes: (to, from, message) => !(message.Length > MiB && from >= 4 && to == 3));
        for (int i = 1; i <= 6; i++)
        {
            Assert.Equal(i, Write(cluster));
        }
        PassUntil(cluster, () => cluster.Replicas[3].LastCommitted == cluster.Replicas[0].LastCommitted);
        Assert.InRange(copies.Count, 6, 12);
    }

    [Theory]
    [InlineData(0b0001, null)]
    [InlineData(0b1110, true)]
    [InlineData(0b0100, true)]
    public void A_client_that_withholds_its_data_forces_no_view_change(int to, bool? signature)
    {
        using InMemoryCluster cluster = NewCluster();
        RawClient faulty = new RawClient(cluster, 1).Start();
        faulty.Send(faulty.Request(BulkSlot, 1, s_bulk, signature: signature), to);
        cluster.Pass(3_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((1, 0), (r.Counters.RequestsExecuted, r.View.Value)));
    }

    [Fact]
    public void Unordered_data_is_bounded_for_each_client_and_reclaimed()
    {
        using InMemoryCluster cluster = NewCluster();
        RawClient faulty = new RawClient(cluster, 1).Start();
        for (int slot = 0; slot < Slots; slot++)
        {
            faulty.Send(faulty.Request(slot, 1, s_bulk), to: 0b0010);
        }
        cluster.Run();
        Assert.InRange(cluster.Replicas[1].RequestBytesHeld, 8 * MiB, 10 * MiB);
        cluster.Pass(11_000_000, 500_000);
        Assert.Equal(0, cluster.Replicas[1].RequestBytesHeld);
    }

    [Fact]
    public void Unordered_data_is_bounded_for_all_clients_together()
    {
        const int Clients = 20;
        using InMemoryCluster cluster = NewCluster(c => c with { SlotsPerClient = 8 }, clients: Clients);
        foreach (RawClient faulty in Enumerable.Range(0, Clients).Select(i => new RawClient(cluster, i)))
        {
            cluster.Pass(300_000, 300_000);
            faulty.Start();
            for (int slot = 0; slot < 8; slot++)
            {
                faulty.Send(faulty.Request(slot, 1, s_smallBulk), to: 0b0010);
            }
        }
        cluster.Run();
        Assert.Equal(128, cluster.Replicas[1].RequestBytesHeld / (80 << 10));
    }

    [Fact]
    public void A_faulty_primary_gets_one_message_stored_for_each_number()
    {
        using InMemoryCluster cluster = NewCluster();
        RawClient accomplice = new RawClient(cluster, 1).Start();
        byte[][] bodies = [.. Enumerable.Range(1, 6).Select(i => accomplice.Request(BulkSlot, (ulong)i, s_bulk, -1))];
        Propose(cluster, bodies, inline: false);
        Array.ForEach(bodies, body => accomplice.Send(body, to: 0b0010));
        cluster.Run();
        Assert.InRange(cluster.Replicas[1].RequestBytesHeld, MiB, 2 * MiB);
    }

    [Theory]
    [InlineData(1_000, 1)]
    [InlineData(64 << 10, 0)]
    public void A_faulty_primary_cannot_inline_a_bulk_request_to_pass_the_version_check(int bytes, int executed)
    {
        using InMemoryCluster cluster = NewCluster(c => c with { FirstVersion = 7 }, speaks: 7);
        Propose(cluster, [new RawClient(cluster, 1).Start().Request(BulkSlot, 1, s_bulk[..bytes])], inline: true);
        cluster.Pass(100_000);
        Assert.Equal(executed, cluster.Replicas[1].Counters.RequestsExecuted);
    }

    [Fact]
    public void A_bulk_request_is_not_ordered_until_all_builds_can_read_it()
    {
        using InMemoryCluster cluster = NewCluster(c => c with { FirstVersion = 7 }, speaks: 7);
        RawClient faulty = new RawClient(cluster, 1).Start();
        for (int replica = 0; replica < 4; replica++)
        {
            faulty.Send(faulty.Request(BulkSlot, 1, s_smallBulk, signature: true));
            Assert.Equal(0, Write(cluster, [1]));
            cluster.Speaks[replica] = ProtocolVersion.Latest;
            cluster.Restart(replica);
            for (int i = 0; i < 3; i++)
            {
                cluster.Replicas.ForEach(r => r.TellVersion());
                cluster.Pass(1_000_000, 100_000);
            }
        }
        Assert.Equal(0, Write(cluster, [1]));
        Assert.Equal(1, Write(cluster));
    }

    [Fact]
    public void A_service_without_bulk_support_gets_no_bulk_request()
    {
        using InMemoryCluster cluster =
            new InMemoryCluster(c => c with { FirstVersion = 8 }, speaks: ProtocolVersion.Latest).Start();
        RawClient faulty = new RawClient(cluster, 1).Start();
        faulty.Send(faulty.Request(7, 1, s_smallBulk, signature: true));
        cluster.Pass(3_000_000);
        Assert.All(cluster.Replicas, r => Assert.Equal((0, 0), (r.Counters.RequestsExecuted, r.View.Value)));
    }

    [Theory]
    [InlineData(false, MiB + 40, 2)]
    [InlineData(false, 1020 * 1024, 2)] // What a mount sends: 17 pieces.
    [InlineData(true, MiB + 40, 16)]
    public void A_bulk_request_counts_for_several_sequence_numbers(bool isShortOfSpace, int bytes, int numbers)
    {
        using InMemoryCluster cluster = NewCluster();
        for (int i = 0; i < 2 && isShortOfSpace; i++)
        {
            cluster.Replicas.ForEach(r => r.TellSpace(100_000));
            cluster.Pass(500_000);
        }
        byte[] operation = s_bulk[..bytes];
        Assert.Equal(1, Write(cluster, operation));
        SeqNum first = cluster.Replicas[0].LastExecuted;
        Assert.Equal(2, Write(cluster, operation));
        Assert.Equal(first + numbers, cluster.Replicas[0].LastExecuted);
    }

    [Theory]
    [InlineData(1_000)]
    [InlineData(MiB)]
    public void A_suspected_client_does_not_keep_bulk_requests_from_being_ordered(int suspectBytes)
    {
        using InMemoryCluster cluster = NewCluster(c => c with { WindowSize = 1 });
        RawClient suspect = new RawClient(cluster, 1).Start();
        suspect.Send(suspect.Request(0, 1, [1], wrong: 0b1110), to: 0b0001);
        PassUntil(cluster, () => cluster.Replicas[0].Suspects(new ClientId(suspect.Id)));
        cluster.Pass(500_000);
        for (int slot = Slots - 8; slot < Slots; slot++)
        {
            suspect.Send(suspect.Request(slot, 2, s_bulk[..suspectBytes], signature: true));
        }
        long before = cluster.Replicas[0].Counters.RequestsExecuted, overtaking = 0;
        cluster.Filter = (to, _, _) =>
        {
            if (cluster.Results[0].Completed.Count == 0)
            {
                overtaking = cluster.Replicas[0].Counters.RequestsExecuted - before;
            }
            return true;
        };
        Write(cluster);
        Assert.InRange(overtaking, 1, suspectBytes == MiB ? 2 : 4);
        PassUntil(cluster, () => cluster.Replicas[0].Counters.RequestsExecuted == before + 9);
    }

    /// <summary>The MACs cover only the header, so they are still right.</summary>
    [Fact]
    public void A_bulk_request_whose_data_was_altered_is_refused()
    {
        using InMemoryCluster cluster = NewCluster();
        byte[] request = new RawClient(cluster, 1).Start().Request(BulkSlot, 1, s_smallBulk);
        request[request.Length / 2]++;
        Replica backup = cluster.Replicas[1];
        backup.Step(request, default);
        Assert.Equal((1, 0), (backup.Counters.Dropped(DropReason.BadDigest), backup.RequestBytesHeld));
    }

    [Fact]
    public void Blocks_may_be_hashed_before_the_engine_gets_the_request()
    {
        using InMemoryCluster cluster = NewCluster();
        byte[] request = new RawClient(cluster, 1).Start().Request(BulkSlot, 1, s_bulk), altered = [.. request];
        altered[MiB / 2]++;
        var blocks = new Digest[Request.MaxBlocks];
        foreach (byte[] message in (byte[][])[altered, request])
        {
            int count = Request.HashBlocks(message, cluster.Config.Format, blocks);
            cluster.Replicas[1].StepHashed(message, default, blocks.AsSpan(0, count));
            Assert.Equal(message == request, cluster.Replicas[1].RequestBytesHeld > 0);
        }
    }

    private static InMemoryCluster NewCluster(Func<ClusterConfig, ClusterConfig>? adjust = null, int n = 4,
        int clients = 2, int speaks = 8) => new InMemoryCluster(
            config => (adjust ?? (c => c))(config with
            {
                FirstVersion = ProtocolFeatures.BulkRequests,
                SlotsPerClient = Slots,
                MaxBatchRequests = 8,
            }), n, clients, _ => new BulkCounter(), speaks).Start();

    /// <returns>How many bulk operations have been executed.</returns>
    private static int Write(InMemoryCluster cluster, byte[]? operation = null)
    {
        long tag = cluster.Results[0].NextTag;
        cluster.Invoke(operation ?? s_bulk);
        PassUntil(cluster, () => cluster.Results[0].Completed.ContainsKey(tag));
        return BitConverter.ToInt32(cluster.Results[0].Completed[tag]);
    }

    private static void PassUntil(InMemoryCluster cluster, Func<bool> done)
    {
        for (long end = cluster.NowMicros + 20_000_000; !done(); cluster.Pass(10_000))
        {
            Assert.True(cluster.NowMicros < end, "no progress");
        }
    }

    /// <summary>The backups get a first batch that the primary's engine would not make.</summary>
    private static void Propose(InMemoryCluster cluster, byte[][] requests, bool inline)
    {
        MessageFormat format = cluster.Config.Format;
        byte[] message = new byte[MiB], digests = new byte[12 + (requests.Length * Digest.SizeBytes)];
        Span<byte> payload = message.AsSpan(PrePrepare.HeaderBytes);
        int bytes = 0;
        for (int i = 0; i < requests.Length; i++)
        {
            Assert.True(Request.TryParse(requests[i], format, out Request request));
            request.Digest.Write(digests.AsSpan(12 + (i * Digest.SizeBytes)));
            bytes = inline ? PrePrepare.AppendInline(payload, bytes, request.Message)
                : PrePrepare.AppendSeparate(payload, bytes, request.Client, request.Slot, request.Digest);
        }
        long time = cluster.Now.WallNanos;
        message = message[..PrePrepare.WriteHeader(message, format, default, new SeqNum(1), time,
            PrePrepare.BatchDigest(time, requests.Length, digests), requests.Length, default, bytes)];
        cluster.Replicas[0].Keys.Authenticate(message.AsSpan(0, PrePrepare.HeaderBytes),
            message.AsSpan(^format.AuthenticatorBytes));
        cluster.Ended.Add(0);
        for (int backup = 1; backup < 4; backup++)
        {
            cluster.Inject(backup, 0, message);
        }
    }

    /// <summary>Counts the bulk operations that arrive whole.</summary>
    private sealed class BulkCounter : IService
    {
        private StateRegion _state = null!;

        public long? SpaceUsed => 0;

        int IService.MaxOperationBytes => BulkLimits.MaxOperationBytes;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced() { }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            _state.Modify<int>(0) += BulkLimits.IsBulk(operation.Length) && s_bulk.StartsWith(operation) ? 1 : 0;
            BitConverter.TryWriteBytes(result, _state.Get<int>(0));
            return sizeof(int);
        }
    }
}
