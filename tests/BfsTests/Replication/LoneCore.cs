using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsTests.Replication;

/// <summary>The core and the state machine of one replica, over ports that record what is logged and sent.</summary>
internal sealed class LoneCore : INetwork, IVoteLog, IDisposable
{
    private readonly List<string> _effects = [];
    private readonly KeySigner _signer;
    private readonly PagedState _pages;
    private byte[] _record = [];

    public LoneCore(ReplicaId id)
    {
        ECParameters keys = InMemoryCluster.NewKeyPair();
        byte[] key = PublicKeys.ToPoint(keys.Q);
        var config = new ClusterConfig
        {
            Replicas = [.. Enumerable.Range(0, 4).Select(i => new ReplicaInfo(new(i), "127.0.0.1", 7000 + i, key))],
            Clients = [new ClientInfo(new ClientId(Limits.FirstClientId), "c", key, false, [])],
            ServiceStateBytes = 1 << 20,
            WindowSize = 2,
        };
        _signer = new KeySigner(keys, () => 1);
        _pages = new PagedState(Replica.StateBytes(config));
        var entropy = new TestEntropy(1);
        Core = new ReplicaCore(id, config, new ReplicaPorts(this, entropy, new KeyExchange(config, _signer),
            new MemoryStore(), this, IReplicaEvents.None), stable: default);
        Machine = new StateMachine(id, config, _pages, new EchoService(), new LeaseTable(1, 1, entropy, (_, _) => { }),
            new Members(config), observer: null, ProtocolVersion.Latest);
    }

    public ReplicaCore Core { get; }
    public StateMachine Machine { get; }
    public bool DiskIsFull { get; set; }

    long IVoteLog.Bytes => 0;

    /// <summary>What was logged and sent since the last call, in order.</summary>
    public string[] TakeEffects()
    {
        string[] effects = [.. _effects];
        _effects.Clear();
        return effects;
    }

    public Request Request(ulong timestamp, int slot = 0)
    {
        byte[] message = new byte[BfsCore.Messages.Request.SizeFor(1, Core.Format)];
        BfsCore.Messages.Request.Write(message, Core.Format, new ClientId(Limits.FirstClientId), slot, readOnly: false,
            1, timestamp, 0, RequestFlags.None, [1]);
        Assert.True(BfsCore.Messages.Request.TryParse(message, Core.Format, out Request request));
        return request;
    }

    public void Dispose()
    {
        _signer.Dispose();
        _pages.Dispose();
    }

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        Assert.True(MessageHeader.TryReadTag(message, out MessageTag tag));
        _effects.Add($"send {tag}");
    }

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => MulticastToReplicas(message);
    public void SendToClient(ClientId to, ReadOnlySpan<byte> message) => MulticastToReplicas(message);
    public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => MulticastToReplicas(message);
    public void BindClient(ClientId client, SourceAddress address) => _effects.Add($"bind {client}");

    Span<byte> IVoteLog.Reserve(int bytes) => DiskIsFull ? throw new IOException("full") : _record = new byte[bytes];

    void IVoteLog.Append()
    {
        Assert.True(VoteRecord.TryParse(_record, out VoteRecord record));
        _effects.Add($"log {record.Kind} {record.Seq}");
    }

    void IVoteLog.Begin() => throw new NotSupportedException();
    void IVoteLog.KeepBoth() => throw new NotSupportedException();
    void IVoteLog.Switch() => throw new NotSupportedException();
    void IVoteLog.Abandon() => throw new NotSupportedException();
    void IVoteLog.Read(LogRecordHandler handler) => throw new NotSupportedException();
}
