using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Client;
using BfsDrive.Chunks.Fragments;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>
/// Stands in for the chunk stores of four replicas, beside a <see cref="TestDrive"/> and in its virtual time. They keep
/// their fragments in memory, and drop none by themselves.
/// </summary>
internal sealed class TestChunkStores(TestDrive drive)
{
    private const int Replicas = 4;

    private static readonly ClusterConfig s_config = new()
    {
        Replicas = [.. Enumerable.Range(0, Replicas).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "test", i, ReadOnlyMemory<byte>.Empty))],
        Clients = [],
    };

    private readonly Dictionary<(int Replica, Digest Chunk), (ChunkShape Shape, byte[] Bytes)> _fragments = [];

    /// <summary>When the link to the mounts is free again.</summary>
    private long _linkFreeMicros;

    /// <summary>The rate of one link that all answers share; 0 if they take no time.</summary>
    public long BytesPerSecond { get; set; }

    /// <summary>Draws how long each message takes to reach its replica.</summary>
    public Func<TimeSpan> Delay { get; set; } = () => TimeSpan.Zero;

    /// <summary>So many replicas ignore all messages.</summary>
    public int Silent { get; set; }

    /// <summary>How many fragments were sent to the replicas.</summary>
    public int Stores { get; private set; }

    /// <summary>The requests that were answered with data.</summary>
    public List<ChunkHeader> Fetches { get; } = [];

    /// <summary>So many replicas lose all fragments.</summary>
    public void Lose(int replicas)
    {
        foreach ((int, Digest) lost in _fragments.Keys.Where(key => key.Replica < replicas).ToArray())
        {
            _fragments.Remove(lost);
        }
    }

    public ChunkClient Connect(ClientId id) => new Connection(this, drive, id).Client;

    private void Deliver(int bytes, Action receive)
    {
        if (BytesPerSecond == 0)
        {
            receive();
            return;
        }
        long now = drive.NowMicros();
        _linkFreeMicros = Math.Max(_linkFreeMicros, now) + (bytes * 1_000_000L / BytesPerSecond);
        drive.Timers.After(TimeSpan.FromMicroseconds(_linkFreeMicros - now), receive);
    }

    private ChunkMessage Store(int replica, ChunkMessage fragment)
    {
        Stores++;
        ChunkId chunk = fragment.Chunk;
        SlotState slot = drive.Chunks.StateOf(chunk.Slot);
        if (slot.Use == SlotUse.Free || slot.ReservedNanos != fragment.Label.ReservedNanos)
        {
            return ChunkMessage.Short(ChunkHeader.Of(ChunkTag.Refused, chunk), Replicas);
        }
        Assert.Equal(fragment.DigestOf(chunk.Shape.FragmentAt(replica, chunk.Slot, Replicas)),
            FragmentCoding.Hash(fragment));
        _fragments[(replica, chunk.Digest)] = (chunk.Shape, fragment.Pooled.Buffer[..chunk.Shape.DiskBytes].ToArray());
        return ChunkMessage.Short(ChunkHeader.Of(ChunkTag.Stored, chunk), Replicas);
    }

    private ChunkMessage Fetch(int replica, ChunkHeader fetch)
    {
        if (!_fragments.TryGetValue((replica, fetch.Digest), out (ChunkShape Shape, byte[] Bytes) stored))
        {
            return ChunkMessage.Short(fetch with { Tag = ChunkTag.Missing }, Replicas);
        }
        Fetches.Add(fetch);
        int bytes = fetch.Blocks * ChunkShape.BlockBytes;
        ChunkMessage answer =
            ChunkMessage.WithHead(stored.Bytes.AsSpan(0, ChunkMessage.HeadBytes), bytes + stored.Shape.ListBytes);
        ReadOnlySpan<byte> body = stored.Bytes.AsSpan(ChunkMessage.HeadBytes);
        body.Slice(fetch.FirstBlock * ChunkShape.BlockBytes, bytes).CopyTo(answer.Body.Span);
        body.Slice(stored.Shape.FragmentBytes, stored.Shape.ListBytes).CopyTo(answer.Body.Span[bytes..]);
        answer.Header = fetch with { Tag = ChunkTag.Fragment };
        return answer;
    }

    /// <summary>One mount's end. Work and answers come when time passes next, and nothing is authenticated.</summary>
    private sealed class Connection : IChunkHost, IPeerKeys
    {
        private readonly TestChunkStores _stores;
        private readonly TestDrive _drive;

        public Connection(TestChunkStores stores, TestDrive drive, ClientId id)
        {
            (_stores, _drive, Self) = (stores, drive, id.Value);
            Client = new ChunkClient(this, () => { }, replica => Assert.Fail($"replica {replica} is accused"), s_config,
                this, new SimRandom((ulong)id.Value));
        }

        public ChunkClient Client { get; }

        public int Self { get; }

        public long NowMicros => _drive.NowMicros();

        public bool IsOnOneMachine => true;

        public void After(long micros, Action action) => _drive.Timers.After(TimeSpan.FromMicroseconds(micros), action);

        public void Run(Action work, Action ended) => After(0, work + ended);

        public void Send(int principal, PooledMessage message)
        {
            if (principal < _stores.Silent)
            {
                return;
            }
            ChunkMessage request = new(PooledMessage.CopyOf(message.Bytes));
            _drive.Timers.After(_stores.Delay(), () =>
            {
                ChunkMessage answer = request.Header.Tag == ChunkTag.Store
                    ? _stores.Store(principal, request) : _stores.Fetch(principal, request.Header);
                answer.Header.Sender = principal;
                request.Release();
                _stores.Deliver(answer.Pooled.Length, () =>
                {
                    Client.Receive(answer.Pooled);
                    answer.Release();
                });
            });
        }

        public void Sign(int to, ReadOnlySpan<byte> header, Span<byte> tag)
        {
        }

        public bool Verify(int from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag) => true;
    }
}
