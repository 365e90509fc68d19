using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Replication;

/// <summary>
/// Replicas of several builds agree on the version that they use (docs/internals/membership.md, "Versions").
/// </summary>
public sealed class VersionTests
{
    private const int Old = 1, New = 2;

    /// <summary>A statement's validity period, plus a margin.</summary>
    private const long LongAgoMicros = 30_000_000;

    private static InMemoryCluster NewCluster(int speaks = New, byte[]? administrator = null) =>
        new InMemoryCluster(config => config with
        {
            CheckpointPeriod = 4,
            LogSize = 8,
            Administrator = administrator,
        }, service: _ => new VersionedService(), speaks: speaks).Start();

    /// <summary>What their hosts do every second.</summary>
    private static void Tell(InMemoryCluster cluster, int seconds = 3)
    {
        for (int i = 0; i < seconds; i++)
        {
            foreach (Replica replica in cluster.Replicas.Where(r => !cluster.Ended.Contains(r.Id.Value)))
            {
                replica.TellVersion();
            }
            cluster.Pass(1_000_000, 100_000);
        }
    }

    /// <summary>Restarts a replica with another build.</summary>
    private static void Install(InMemoryCluster cluster, int replica, int speaks)
    {
        cluster.Speaks[replica] = speaks;
        cluster.Restart(replica);
        cluster.Pass(1_000_000);
    }

    /// <returns>The version by which an operation was executed.</returns>
    private static int Used(InMemoryCluster cluster)
    {
        byte[]? result = cluster.Invoke([1]);
        for (int i = 0; result is null && i < 50; i++)
        {
            // The client may have to choose new keys, or to ask another replica.
            cluster.Pass(100_000);
            result = cluster.Results[0].Completed.GetValueOrDefault(cluster.Results[0].NextTag - 1);
        }
        return BitConverter.ToInt32(result);
    }

    /// <summary>In combined seed 10254 the primary ordered such copies for ever, 200 times a second.</summary>
    [Fact]
    public void Late_copies_of_the_request_do_not_keep_the_replicas_busy()
    {
        using InMemoryCluster cluster = NewCluster();
        List<byte[]> requests = cluster.Record((_, _, m) =>
            Request.TryParse(m, cluster.Config.Format, out Request request)
            && VersionRequest.TryParse(request.Operation, cluster.Config.Format));
        for (int round = 0; round < 2; round++)
        {
            cluster.Replicas.ForEach(replica => replica.TellVersion());
            cluster.Pass(100_000);
        }
        long BatchesAfterCopy()
        {
            long before = cluster.Replicas[0].LastExecuted.Value;
            cluster.Inject(1, 0, requests[^1]);
            cluster.Pass(100_000);
            return cluster.Replicas[0].LastExecuted.Value - before;
        }

        Assert.Equal(0, BatchesAfterCopy());
        // Its sender may repeat a request that was too early.
        cluster.Pass(1_000_000);
        Assert.InRange(BatchesAfterCopy(), 1, 4);
        Assert.Equal(0, BatchesAfterCopy());
    }

    /// <summary>Every later build must understand them.</summary>
    [Fact]
    public void The_version_announcement_is_frozen()
    {
        byte[] statement = new byte[VersionStatement.SizeBytes];
        VersionStatement.Write(statement, 0x0102, 0x0304);
        Assert.Equal("535045414B494E4702010000000000000403000000000000", Convert.ToHexString(statement));
        Assert.Equal("56455253494F4E530506", Convert.ToHexString(VersionRequest.Write([[5], [6]])));
    }

    [Fact]
    public void Replicas_switch_versions_when_the_last_one_has_a_build_that_can()
    {
        using InMemoryCluster cluster = NewCluster(Old);
        for (int replica = 0; replica < 4; replica++)
        {
            Tell(cluster);
            Assert.Equal(Old, Used(cluster));
            Install(cluster, replica, New);
        }
        Tell(cluster);
        Assert.Equal(New, Used(cluster));
        Assert.All(cluster.Replicas, r => Assert.Equal(New, r.VersionInForce));
    }

    [Fact]
    public void The_batch_with_the_change_is_executed_by_the_version_before()
    {
        using InMemoryCluster cluster = NewCluster();
        Array.ForEach([.. cluster.Replicas], r => r.TellVersion());
        cluster.Run();
        // In the primary's next batch is what it waited for, and what a client wants.
        cluster.Replicas[0].TellVersion();
        Assert.Equal(0, Used(cluster));
        Assert.Equal(New, Used(cluster));
    }

    [Fact]
    public void A_silent_replica_prevents_a_switch_and_a_liar_cannot_speak_for_it()
    {
        using InMemoryCluster cluster = NewCluster();
        cluster.Speaks[3] = 0;
        cluster.Restart(3);
        // Replica 0, the primary, forges the missing statement from its own.
        byte[] forged = VersionRequest.Write([Statement(cluster, 0, New), Statement(cluster, 1, New),
            Statement(cluster, 2, New), Statement(cluster, 0, New, inNameOf: 3)]);
        Order(cluster, 0, forged);
        Tell(cluster);
        Assert.Equal(0, Used(cluster));
        // With its own word they would.
        cluster.Ended.Add(3);
        Order(cluster, 0, VersionRequest.Write(Enumerable.Range(0, 4).Select(i => Statement(cluster, i, New))));
        Assert.Equal(New, Used(cluster));
    }

    [Fact]
    public void A_replica_that_was_downgraded_before_the_switch_is_not_taken_at_its_former_word()
    {
        using InMemoryCluster cluster = NewCluster();
        Install(cluster, 2, Old);
        Tell(cluster);
        Assert.Equal(Old, Used(cluster));
        byte[] former = Statement(cluster, 3, New);
        Install(cluster, 3, Old);
        Install(cluster, 2, New);
        Tell(cluster);
        Assert.Equal(Old, Used(cluster));
        // A faulty replica has saved the statement.
        cluster.Pass(LongAgoMicros, 1_000_000);
        Order(cluster, 0, VersionRequest.Write(
            Enumerable.Range(0, 4).Select(i => i == 3 ? former : Statement(cluster, i, New))));
        Assert.Equal(Old, Used(cluster));
        Install(cluster, 3, New);
        Tell(cluster);
        Assert.Equal(New, Used(cluster));
    }

    /// <param name="batches">After the change: few are executed from what others have in their logs, many come as
    /// state.</param>
    [Theory]
    [InlineData(1)]
    [InlineData(30)]
    public void A_replica_that_is_downgraded_after_the_switch_says_so_and_keeps_its_files_whole(int batches)
    {
        using InMemoryCluster cluster = NewCluster();
        Used(cluster);
        cluster.Ended.Add(3);
        Order(cluster, 0, VersionRequest.Write(Enumerable.Range(0, 4).Select(i => Statement(cluster, i, New))));
        for (int i = 0; i < batches; i++)
        {
            Assert.Equal(New, Used(cluster));
        }
        string problem = Assert.Throws<UnknownVersionException>(() =>
        {
            Install(cluster, 3, Old);
            cluster.Pass(3_000_000);
        }).Message;
        Assert.Contains("version 2", problem, StringComparison.Ordinal);
        cluster.Ended.Add(3);
        Assert.Equal(New, Used(cluster));
        // Again, now with what its log has.
        Assert.Throws<UnknownVersionException>(() =>
        {
            Install(cluster, 3, Old);
            cluster.Pass(3_000_000);
        });

        Install(cluster, 3, New);
        cluster.Pass(3_000_000);
        Assert.Equal(cluster.Replicas[0].LastCommitted, cluster.Replicas[3].LastCommitted);
        cluster.Ended.Add(2);
        Assert.Equal(New, Used(cluster));
    }

    /// <summary>The key that it had then counts, whatever its key is now.</summary>
    [Fact]
    public void The_announcement_of_a_replaced_replica_is_replayed_after_its_replacement()
    {
        using var administrator = new KeySigner(InMemoryCluster.NewKeyPair(), () => 1);
        using InMemoryCluster cluster = NewCluster(New, administrator.PublicKey);
        Tell(cluster);
        MemberChange change = new MemberChange
        {
            Number = 1,
            Principal = 3,
            Host = "elsewhere",
            Port = 7003,
            PublicKey = PublicKeys.ToPoint(InMemoryCluster.NewKeyPair().Q),
        }.SignedBy(administrator);
        byte[] message = new byte[MemberMessage.MaxBytes];
        int size = MemberMessage.Write(message, null, 0, default, change.Bytes.Span);
        cluster.Inject(0, 0, message[..size]);
        cluster.Pass(400_000);
        Assert.True(cluster.Replicas[3].IsReplaced);
        cluster.Ended.Add(3);
        // It has no image, and re-executes everything.
        cluster.Restart(2);
        Assert.Equal(New, cluster.Replicas[2].VersionInForce);
        Assert.Equal(New, Used(cluster));
    }

    private static byte[] Statement(InMemoryCluster cluster, int signer, int version, int? inNameOf = null)
    {
        byte[] operation = new byte[VersionStatement.SizeBytes];
        VersionStatement.Write(operation, version, cluster.Now.WallNanos);
        return Signed(cluster, signer, operation, inNameOf);
    }

    private static byte[] Signed(InMemoryCluster cluster, int signer, byte[] operation, int? inNameOf = null)
    {
        MessageFormat format = cluster.Config.Format;
        byte[] request = new byte[Request.SizeFor(operation.Length, format) + Request.SignatureBytes];
        int size = Request.Write(request, format, new ClientId(inNameOf ?? signer), 0, readOnly: false, 0,
            cluster.KeysOf(signer).NextCounter(), Request.AllReplicas, RequestFlags.None, operation);
        Request.MarkSigned(request, size);
        cluster.KeysOf(signer).Sign(signer, request.AsSpan(0, Request.HeaderBytes),
            request.AsSpan(request.Length - Request.SignatureBytes));
        return request;
    }

    /// <summary>A replica has an operation ordered in its own name.</summary>
    private static void Order(InMemoryCluster cluster, int replica, byte[] operation)
    {
        byte[] request = Signed(cluster, replica, operation);
        for (int i = 0; i < 4; i++)
        {
            cluster.Inject(i, replica, request);
        }
        cluster.Run();
        cluster.Pass(100_000);
    }

    /// <summary>Answers with the version by which it is executed, and counts.</summary>
    private sealed class VersionedService : IService
    {
        private StateRegion _state = null!;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            _state.Modify<long>(0) += context.Version + 1;
            BitConverter.TryWriteBytes(result, context.Version);
            return sizeof(int);
        }
    }
}
