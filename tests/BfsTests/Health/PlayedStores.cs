using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsReplica.ChunkStore;
using BfsTests.State;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Health;

/// <summary>Four chunk stores in virtual time, with copies. The test plays their table and their writer.</summary>
internal sealed class PlayedStores : IAgreedSlots, IChunkTable, IChunkHost, IDisposable
{
    public const int ChunkBytes = 2 * ChunkShape.BlockBytes;

    private const int Count = 4;

    private readonly PriorityQueue<Action, (long Micros, int Order)> _events = new();
    private readonly List<SlotState> _slots = [default];
    private readonly SimulatedMachine[] _machines =
        [.. Enumerable.Range(1, Count).Select(i => new SimulatedMachine(i))];
    private readonly LyingChunkHost[] _liars;
    private Action<uint>? _changed;
    private Action? _replaced;
    private int _order;

    public PlayedStores()
    {
        _liars = [.. Enumerable.Range(0, Count).Select(i =>
            new LyingChunkHost(this, new NoKeys(i), Count, () => Lies[i]))];
        Stores = [.. _liars.Select((host, i) => new ChunkStore(Settings, host, new NoKeys(i), this, this,
            new ChunkDirectory(_machines[i].Start(), SimulatedMachine.Directory), () => long.MaxValue,
            NullLogger.Instance))];
    }

    public ChunkStore[] Stores { get; }

    public Lies[] Lies { get; } = new Lies[Count];

    /// <summary>The replicas that have sent a receipt for the last chunk.</summary>
    public SortedSet<int> Receipts { get; } = [];

    public ClusterConfig Settings { get; } = new ModelCluster().Config;

    public long NowMicros { get; private set; }

    public bool IsOnOneMachine => true;

    public long NowNanos => long.MaxValue;

    public long SavedNanos => 0;

    public bool LacksSpace => false;

    public uint EndSlot => (uint)_slots.Count;

    public long FragmentBytes => 0;

    Action<uint>? IChunkTable.SlotChanged { set => _changed += value; }

    Action? IChunkTable.Replaced { set => _replaced += value; }

    /// <summary>Attaches a chunk, and sends it to some replicas.</summary>
    public void Attach(params int[] receivers)
    {
        ChunkMessage copy = ChunkMessage.WithHead([], ChunkBytes);
        copy.Body.Span.Fill((byte)EndSlot);
        copy.Label = new ChunkLabel
        {
            Slot = EndSlot,
            Client = Limits.FirstClientId,
            ReservedNanos = EndSlot,
            Bytes = ChunkBytes,
            DataFragments = 1,
        };
        copy.DigestOf(0) = FragmentCoding.Hash(copy);
        var chunk = new ChunkId(EndSlot, 1, ChunkBytes, copy.HashLabel(Count));
        copy.Header = ChunkHeader.Of(ChunkTag.Store, chunk);
        copy.Sign(new NoKeys(Limits.FirstClientId), 0);
        _slots.Add(new SlotState(SlotUse.Attached, default, EndSlot, 0, chunk));
        _changed?.Invoke(chunk.Slot);
        Receipts.Clear();
        Array.ForEach(receivers, replica => Send(replica, copy.Pooled));
        copy.Release();
    }

    /// <summary>The stores are not told which slot has changed.</summary>
    public void AttachByTransfer()
    {
        _slots.Add(new SlotState(SlotUse.Attached, default, EndSlot, 0, new ChunkId(EndSlot, 1, ChunkBytes, default)));
        _replaced?.Invoke();
    }

    public void Damage(int replica, uint slot)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(slot, 1);
        _machines[replica].Files.Find(name)!.Flip(offset + ChunkMessage.HeadBytes, 1);
    }

    public void Pass(int seconds)
    {
        for (int i = 0; i < seconds; i++)
        {
            long end = NowMicros + ModelCluster.Second;
            while (_events.TryPeek(out _, out (long Micros, int) due) && due.Micros < end)
            {
                NowMicros = due.Micros;
                _events.Dequeue()();
            }
            NowMicros = end;
            Array.ForEach(Stores, store => store.OnSecond());
        }
    }

    public void After(long micros, Action action) => _events.Enqueue(action, (NowMicros + micros, _order++));

    public void Run(Action work, Action ended)
    {
        work();
        ended();
    }

    public void Send(int principal, PooledMessage message)
    {
        byte[] bytes = message.Bytes.ToArray();
        if (principal < Count)
        {
            After(100, () => _ = _liars[principal].TryFakeReceipt(bytes) || Stores[principal].TryReceive(bytes));
        }
        else if (new ChunkMessage(message).Header is { Tag: ChunkTag.Stored } receipt)
        {
            Receipts.Add(receipt.Sender);
        }
    }

    public SlotState StateOf(uint slot) => _slots.ElementAtOrDefault((int)slot);

    public SlotState[] Read(uint first, int count) =>
        [.. Enumerable.Range((int)first, count).Select(i => StateOf((uint)i))];

    public void SaveSoon()
    {
    }

    public void Dispose() => Array.ForEach(Stores, store => store.Dispose());

    private sealed record NoKeys(int Self) : IPeerKeys
    {
        public void Sign(int to, ReadOnlySpan<byte> header, Span<byte> tag)
        {
        }

        public bool Verify(int from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag) => true;
    }
}
