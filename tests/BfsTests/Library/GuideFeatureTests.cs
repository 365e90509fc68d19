using System.Buffers.Binary;
using System.Diagnostics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Library;

/// <summary>Space, chores and durable calls, used as docs/guide/library.md describes, on in-process replicas.</summary>
public sealed class GuideFeatureTests : IAsyncLifetime
{
    private const long StateBytes = 16 << 20;
    private const byte Add = 1, Clear = 2, Used = 3, Limit = 4, Version = 5;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private readonly TempDirectory _directory = new();
    private CancellationTokenSource _stop = new();
    private Task _replicas = Task.CompletedTask;

    private string Cluster => _directory.File("cluster");

    public async ValueTask InitializeAsync()
    {
        LocalCluster.Ensure(Cluster, new ClusterPlan { ServiceStateBytes = StateBytes });
        await StartReplicasAsync();
    }

    public async ValueTask DisposeAsync()
    {
        using (_directory)
        {
            await StopReplicasAsync();
            _stop.Dispose();
        }
    }

    [Fact]
    public async Task Chores_run_without_requests_and_large_disks_set_no_limit()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        for (int i = 1; i <= 20; i++)
        {
            Assert.Equal(i, await CallAsync(client, Add));
        }
        await CallAsync(client, Clear);
        await UntilAsync(async () => Read(await client.QueryAsync(new[] { Used })) == 0, "the chores are not done");
        Assert.Equal(-1, await CallAsync(client, Limit));
    }

    [Fact]
    public void The_service_learns_the_limit_of_small_disks()
    {
        using InMemoryCluster cluster = new InMemoryCluster(config => config with { ServiceStateBytes = StateBytes },
            service: _ => new Shelf()).Start();
        cluster.Replicas.ForEach(replica => replica.TellSpace(StateBytes / 2));
        cluster.Run();

        Assert.Equal(StateBytes / 2, BitConverter.ToInt64(cluster.Invoke([Limit])));
    }

    [Fact]
    public async Task A_durable_call_is_a_durable_request_in_the_logs()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        byte[] plain = [Add, .. "a plain operation"u8], durable = [Add, .. "a durable operation"u8];
        Assert.Equal(1, Read(await client.InvokeAsync(plain).WaitAsync(Timeout)));
        Assert.Equal(2, Read(await client.InvokeDurableAsync(durable).WaitAsync(Timeout)));
        Assert.Equal([RequestKind.Ordered], LoggedKinds(plain));
        Assert.Equal([RequestKind.Durable], LoggedKinds(durable));
        Assert.Equal(0, client.LossesDetected);
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task A_durable_call_reveals_that_earlier_operations_were_undone()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        await UntilAsync(async () => await CallAsync(client, Version) >= 8, "the replicas stay at an old version");
        Assert.Equal(1, Read(await client.InvokeDurableAsync(new[] { Add }).WaitAsync(Timeout)));
        await StopReplicasAsync();
        Run("cp", "-a", Cluster, _directory.File("before"));
        await StartReplicasAsync();
        Assert.Equal(2, await CallAsync(client, Add));
        Assert.Equal(0, client.LossesDetected);

        // Every disk loses the last operation.
        await StopReplicasAsync();
        Run("sh", "-c", """cp -a "$0"/replica-* "$1" """, _directory.File("before"), Cluster);
        await StartReplicasAsync();
        Assert.Equal(2, Read(await client.InvokeDurableAsync(new[] { Add }).WaitAsync(Timeout)));
        Assert.NotEqual(0, client.LossesDetected);
    }

    [Fact]
    public async Task The_replicas_count_a_connected_client_for_the_status()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        await CallAsync(client, Add);
        ClusterConfig config = ClusterFile.Read(new ClusterDirectory(Cluster).ClusterFile);

        ClusterFixture.WaitFor(() => Questions.Figures.AskAllAsync(config, TimeSpan.FromSeconds(1)).Result
            .Count(figures => figures?[Figure.ClientsMounted] == 1) >= config.Quorums.Weak);
    }

    private async Task StartReplicasAsync()
    {
        _stop.Dispose();
        _stop = new CancellationTokenSource();
        var service = new ServiceDefinition(nameof(Shelf), _ => new Shelf());
        TaskCompletionSource[] started = [.. Enumerable.Range(0, 4)
            .Select(_ => new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously))];
        _replicas = Task.WhenAll(started.Select((source, id) =>
            ReplicaHost.RunAsync(Cluster, id, service, NullLogger.Instance, () => source.TrySetResult(), _stop.Token)));
        await Task.WhenAll(started.Select(source => source.Task)).WaitAsync(Timeout);
    }

    private async Task StopReplicasAsync()
    {
        await _stop.CancelAsync();
        await _replicas;
    }

    /// <summary>The kinds of the requests in the replicas' vote logs that carry an operation.</summary>
    private HashSet<RequestKind> LoggedKinds(byte[] operation)
    {
        const int KindOffset = 54;
        HashSet<RequestKind> kinds = [];
        byte[] log = new byte[1 << 20];
        foreach (string path in Directory.GetFiles(Cluster, "votes.?", SearchOption.AllDirectories))
        {
            using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            int at = log.AsSpan(0, file.Read(log)).IndexOf(operation);
            if (at >= 0)
            {
                kinds.Add((RequestKind)BitConverter.ToUInt16(log, at - Request.HeaderBytes + KindOffset));
            }
        }
        return kinds;
    }

    private static async Task<long> CallAsync(ServiceClient client, byte operation) =>
        Read(await client.InvokeAsync(new[] { operation }).WaitAsync(Timeout));

    private static long Read(byte[] result) => BinaryPrimitives.ReadInt64LittleEndian(result);

    private static async Task UntilAsync(Func<Task<bool>> condition, string failure)
    {
        for (var watch = Stopwatch.StartNew(); !await condition().WaitAsync(Timeout); await Task.Delay(20))
        {
            Assert.True(watch.Elapsed < Timeout, failure);
        }
    }

    private static void Run(string program, params string[] arguments)
    {
        using Process process = Process.Start(program, arguments);
        process.WaitForExit();
        Assert.Equal(0, process.ExitCode);
    }

    /// <summary>Counts items of one page each. Clearing leaves them to the chores, which free one at a time.</summary>
    private sealed class Shelf : ReplicatedService
    {
        private const int ItemsAt = 0, GarbageAt = 8, ItemBytes = 4096;

        protected override long? SpaceUsed => (State.Get<long>(ItemsAt) + State.Get<long>(GarbageAt)) * ItemBytes;

        protected override bool HasChores => State.Get<long>(GarbageAt) > 0;

        protected override bool IsReadOnly(ReadOnlySpan<byte> operation) => operation is [Used];

        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (context.IsChore)
            {
                State.Modify<long>(GarbageAt)--;
                return 0;
            }
            BinaryPrimitives.WriteInt64LittleEndian(result, operation switch
            {
                [Add, ..] => SpaceUsed + ItemBytes > context.SpaceLimit ? -1 : ++State.Modify<long>(ItemsAt),
                [Clear] => Discard(),
                [Used] => SpaceUsed ?? 0,
                [Limit] => context.SpaceLimit ?? -1,
                [Version] => context.Version,
                _ => -1,
            });
            return sizeof(long);
        }

        private long Discard()
        {
            State.Modify<long>(GarbageAt) += State.Get<long>(ItemsAt);
            return State.Modify<long>(ItemsAt) = 0;
        }
    }
}
