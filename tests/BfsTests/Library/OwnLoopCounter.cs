using System.Buffers.Binary;
using BfsCore;
using BfsCore.Client;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Library;

/// <summary>
/// A replicated counter that runs the engine in loops of its own, as the library guide allows. It must use only public
/// members.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class OwnLoopCounter
{
    /// <summary>Founds a cluster, runs its replicas on threads, and adds up.</summary>
    /// <returns>What the last operation answered, and what a read-only one did after it.</returns>
    public static (long Sum, long Read) Run(string path, int basePort, int operations)
    {
        var directory = new ClusterDirectory(path);
        ClusterConfig config = ClusterFounder.Create(directory, new ClusterPlan
        {
            BasePort = basePort,
            Clients = 1,
            ServiceStateBytes = 1 << 20,
        });
        var loops = new EventLoop[config.N];
        var threads = new Thread[config.N];
        using var begun = new CountdownEvent(config.N);
        for (int i = 0; i < config.N; i++)
        {
            var id = new ReplicaId(i);
            threads[i] = new Thread(() => Serve(directory, config, id, loops, begun));
            threads[i].Start();
        }
        begun.Wait();
        try
        {
            return Add(directory, config, operations);
        }
        finally
        {
            for (int i = 0; i < config.N; i++)
            {
                loops[i].Stop();
                threads[i].Join();
            }
        }
    }

    private static void Serve(ClusterDirectory directory, ClusterConfig config, ReplicaId id, EventLoop[] loops,
        CountdownEvent begun)
    {
        using var loop = loops[id.Value] = new EventLoop();
        using UdpTransport transport = UdpTransport.ForReplica(config, id);
        using var pages = new PagedState(Replica.StateBytes(config));
        using VoteLogFile votes = VoteLogFile.Open(directory.Replica(id));
        using FileSigner signer = FileSigner.ForReplica(directory, config, id);
        var store = new FileStableStore(directory.StableStore(id), config.N + config.Clients.Count);
        var replica = new Replica(id, config, pages, new CounterService(), transport, new SystemEntropy(),
            new KeyExchange(config, signer), store, votes);
        var host = new EngineHost(replica, transport);
        loop.AddReader(transport.ReplicaDescriptor, () => transport.ReceiveFromReplicas(host));
        loop.AddReader(transport.Descriptor, () => transport.ReceiveFromAnybody(host));
        loop.AddClient(host);
        replica.Start(loop.Now);
        begun.Signal();
        loop.Run();
    }

    private static (long Sum, long Read) Add(ClusterDirectory directory, ClusterConfig config, int operations)
    {
        using var loop = new EventLoop();
        using UdpTransport transport = UdpTransport.ForClient(config);
        ClientId id = config.Clients[0].Id;
        using FileSigner signer = FileSigner.ForClient(directory, config, id);
        var host = new ClientHost(transport);
        host.Client = new BftClient(id, config, transport, new SystemEntropy(), new KeyExchange(config, signer), host);
        loop.AddReader(transport.Descriptor, () => transport.Receive(host));
        loop.AddClient(host);
        host.Client.Start(loop.Now);
        long sum = 0;
        for (int i = 1; i <= operations; i++)
        {
            sum = Invoke([(byte)i], readOnly: false);
        }
        return (sum, Invoke([], readOnly: true));

        long Invoke(byte[] operation, bool readOnly)
        {
            host.Result = null;
            if (!host.Client.TryInvoke(operation, readOnly, tag: 7))
            {
                throw new InvalidOperationException("no slot is free");
            }
            while (host.Result is null)
            {
                loop.RunOnce();
            }
            return host.Result.Value;
        }
    }

    private sealed class CounterService : IService
    {
        private StateRegion _state = null!;

        public void Open(StateRegion state) => _state = state;

        public void StateReplaced()
        {
            // Nothing is kept outside the region.
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => operation.Length == 0;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (operation.Length > 0 && !context.ReadOnly)
            {
                _state.Modify<long>(0) += operation[0];
            }
            BinaryPrimitives.WriteInt64LittleEndian(result, _state.Get<long>(0));
            return sizeof(long);
        }
    }

    private sealed class EngineHost(Replica replica, UdpTransport transport) : ILoopClient, IMessageHandler
    {
        public long NextDeadlineMicros => replica.NextDeadlineMicros;

        public bool ExpectsInput => replica.ExpectsMessages;

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => replica.Step(message, source);

        public void Tick(Instant now) => replica.Tick(now);

        public void Flush() => transport.Flush();
    }

    private sealed class ClientHost(UdpTransport transport) : ILoopClient, IMessageHandler, IClientHandler
    {
        public BftClient Client { get; set; } = null!;

        public long? Result { get; set; }

        public long NextDeadlineMicros => Client.NextDeadlineMicros;

        public bool ExpectsInput => Client.ExpectsMessages;

        public void Completed(long tag, ReadOnlySpan<byte> result) =>
            Result = BinaryPrimitives.ReadInt64LittleEndian(result);

        public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => Client.Step(message, source);

        public void Tick(Instant now) => Client.Tick(now);

        public void Flush() => transport.Flush();
    }
}
