using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsReplica.ChunkStore;
using BfsSim;
using BfsSim.Storage;
using BfsTests.State;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Chunks;

/// <summary>Replica 0 of a crash-only cluster has a full disk. Replica 1 answers it, and replica 2 is down.</summary>
public sealed class FragmentEvictionTests
{
    private const int Replicas = 3;

    [Fact]
    public void A_pass_waits_only_once_for_a_replica_that_is_down()
    {
        using var store = new FullStore(slots: [1, 65, 129, 193], dead: 193);
        store.Evict();

        Assert.Equal([true, true, true, false], new uint[] { 1, 65, 129, 193 }.Select(store.Has));
        Assert.Equal(1_000_000, store.DroppedMicros);
    }

    [Fact]
    public void A_kill_leaves_no_dropped_fragment_listed()
    {
        for (int changes = 0; ; changes++)
        {
            using var store = new FullStore(slots: [1], dead: 1);
            bool isKilled = store.Process.Interrupt(store.Evict, changes);

            Assert.True(store.Has(1) || store.EntryOf(1).Bytes == 0, $"after {changes} changes");
            if (!isKilled)
            {
                Assert.Equal((false, default), (store.Has(1), store.EntryOf(1)));
                return;
            }
        }
    }

    private sealed class FullStore : IChunkHost, IAgreedSlots, IPeerKeys, IDisposable
    {
        private readonly EventQueue _events = new();
        private readonly ChunkDirectory _directory;
        private readonly FragmentFiles _files;
        private readonly FragmentIndex _index;
        private readonly FragmentEviction _eviction;
        private readonly uint _dead;

        /// <summary>The fragment in each slot has the reservation 1.</summary>
        public FullStore(uint[] slots, uint dead)
        {
            _dead = dead;
            _directory = new ChunkDirectory(Process, SimulatedMachine.Directory);
            _files = new FragmentFiles(_directory, Replicas);
            _index = new FragmentIndex(_directory);
            var port = new ChunkPort(this, this, Replicas);
            var writer = new FragmentWriter(port, this, _files, _index, () => 0, NullLogger.Instance);
            _eviction = new FragmentEviction(port, this, _files, _index, writer, witnesses: 1, families: [1])
            {
                Dropped = _ => DroppedMicros = NowMicros,
            };
            Array.ForEach(slots, Store);
        }

        public SimProcess Process { get; } = new SimulatedMachine(1).Start();

        public long DroppedMicros { get; private set; }

        public long NowMicros => _events.NowMicros;

        public bool IsOnOneMachine => true;

        public int Self => 0;

        public long NowNanos => 1;

        public long SavedNanos => 1;

        public bool LacksSpace => true;

        public uint EndSlot => throw new NotSupportedException();

        public ClusterConfig Settings => throw new NotSupportedException();

        public bool Has(uint slot) => _files.ChunkIn(slot, 1).Exists;

        public IndexEntry EntryOf(uint slot) => _index.Read(1, slot, 1)[0];

        public void Evict()
        {
            _eviction.OnSecond();
            while (_events.TryNext(long.MaxValue, out SimEvent next))
            {
                next.Action!();
            }
        }

        public void After(long micros, Action action) => _events.After(micros, action);

        public void Run(Action work, Action ended) => After(0, work + ended);

        public void Send(int principal, PooledMessage message)
        {
            if (principal == 1)
            {
                ChunkHeader answer = DeadQuestion.Read(new ChunkMessage(message), Replicas)!.AnswerFrom(this);
                After(0, () => _eviction.OnAnswer(answer with { Sender = 1 }));
            }
        }

        public SlotState[] Read(uint first, int count) => [.. Enumerable.Range((int)first, count)
            .Select(slot => slot == _dead ? default : new SlotState(SlotUse.Attached, default, 1, 0, default))];

        public void SaveSoon()
        {
        }

        public void Sign(int to, ReadOnlySpan<byte> header, Span<byte> tag)
        {
        }

        public bool Verify(int from, ReadOnlySpan<byte> header, ReadOnlySpan<byte> tag) => true;

        public void Dispose() => _directory.Dispose();

        private void Store(uint slot)
        {
            ChunkMessage copy = ChunkMessage.WithHead([], ChunkShape.BlockBytes * 2);
            copy.Label = new ChunkLabel
            {
                Slot = slot,
                Client = Limits.FirstClientId,
                ReservedNanos = 1,
                Bytes = ChunkShape.BlockBytes,
                DataFragments = 1,
            };
            var chunk = new ChunkId(slot, 1, ChunkShape.BlockBytes, copy.HashLabel(Replicas));
            copy.Header = ChunkHeader.Of(ChunkTag.Store, chunk);
            Assert.True(_files.TryWrite(copy, state: default, savedNanos: 0) && Has(slot));
            _index.Set(1, slot, IndexEntry.Of(1, chunk));
            copy.Release();
        }
    }
}
