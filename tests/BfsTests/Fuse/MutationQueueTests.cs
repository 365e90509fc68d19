using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Mutations reach the replicas in queue order, and a flush waits for no later ones.</summary>
public sealed class MutationQueueTests
{
    private static readonly int s_largest = FileLimits.MaxTransferBytes + 600;
    private static readonly int s_headBytes = new Credentials(0, 0, []).EncodedBytes + FileHandle.SizeBytes;

    private readonly Replicas _replicas = new();
    private readonly KeptChanges _kept = new();
    private readonly ManualTimers _timers;
    private readonly MutationQueue _queue;
    private long _timeNanos;
    private int _made;
    private int _late;

    public MutationQueueTests()
    {
        _timers = new ManualTimers(() => _timeNanos);
        _queue = Open(_replicas, _kept, () => _timeNanos / 1000, _timers);
        EventPump.Drain(_queue.Mismatches, _ => _late++);
    }

    /// <summary>A queue without a mount around it.</summary>
    internal static MutationQueue Open(IRpcInvoker replicas, KeptChanges kept, Func<long> nowMicros,
        ManualTimers timers)
    {
        Credentials self = new(0, 0, []);
        ConflictResolver conflicts = new(new ConflictFiles(replicas, self, (_, _) => null, "host"));
        LateDelivery late = new(replicas, self, () => new PathSnapshot([], FileHandle.Root), conflicts, store: null);
        MutationQueue queue = new(replicas, self, kept, late, nowMicros, timers.After);
        Assert.True(queue.OpenAsync().AsTask().IsCompletedSuccessfully);
        return queue;
    }

    /// <summary>The file numbers the changes.</summary>
    private void Add(int bytes)
    {
        OpaqueMutation filler = new(FileOp.ReleaseOrphan, new Credentials(0, 0, []), new FileHandle((uint)_made++, 1),
            new byte[Math.Max(0, bytes - s_headBytes)]);
        _queue.Add(new QueuedMutation(_made, filler, _timeNanos, Created: default, Before: default));
    }

    private void Pass(int millis)
    {
        _timeNanos += millis * 1_000_000L;
        _timers.Run();
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(3, false)]
    [InlineData(4, true)]
    public void Mutations_arrive_once_and_in_order_and_a_flush_waits_for_no_later_ones(ulong seed, bool inCall)
    {
        TestDrive.RunContinuationsHere();
        var random = new SimRandom(seed);
        var waiting = new List<(int Made, Task Done)>();
        _replicas.CompletesInCall = inCall;
        for (int i = 0; i < 20_000; i++)
        {
            switch (random.Below(20))
            {
                case < 14:
                    Add(random.PerMille(30) ? s_largest : 4 + random.Below(3000));
                    break;
                case 14:
                    waiting.Add((_made, _queue.FlushAsync().AsTask()));
                    break;
                case 15:
                    waiting.Add((0, _queue.ThrottleAsync().AsTask()));
                    break;
                case 16:
                    Pass(random.Below(8));
                    _kept.MarkDurable(_kept.Executed);
                    break;
                default:
                    _replicas.Complete(Errno.Ok, random.PerMille(800)
                        ? 0 : random.Below(Math.Max(1, _replicas.Outstanding)));
                    break;
            }
            // A flush ends when the last mutation has its result, which is never more than one operation later.
            Assert.All(waiting, w => Assert.True(!w.Done.IsCompleted || _replicas.Hits >= w.Made));
            Assert.Equal(_made - _replicas.Hits, _queue.Count);
            waiting.RemoveAll(w => w.Done.IsCompleted);
            Assert.DoesNotContain(waiting, w => w.Made > 0 && w.Made <= _replicas.Hits);
        }
        for (int i = 0; i < 1000 && !_queue.IsEmpty; i++)
        {
            Pass(5);
            _replicas.Complete(Errno.Ok);
        }
        Assert.All(waiting, w => Assert.True(w.Done.IsCompleted));
        Assert.Equal(Enumerable.Range(0, _made), _replicas.Executed);
        Assert.Equal(0, _late);
        Assert.InRange(_replicas.MostOutstanding, inCall ? 1 : 8, 8);
    }

    [Fact]
    public void Concurrent_mutations_share_a_batch()
    {
        for (int i = 0; i < 130; i++)
        {
            Add(100);
        }
        _replicas.Complete(Errno.Ok);
        _replicas.Complete(Errno.Ok);
        Assert.Equal((128, false), (_replicas.Hits, _replicas.Complete(Errno.Ok)));
        Pass(5);
        Assert.True(_replicas.Complete(Errno.Ok));
        Assert.True(_queue.IsEmpty);
    }

    [Fact]
    public void Batches_that_overtook_a_lost_one_are_resent_together()
    {
        for (int i = 0; i < 4 * FileLimits.MaxChanges; i++)
        {
            Add(100);
        }
        Assert.Equal(4, _replicas.Outstanding);
        for (int i = 0; i < 3; i++)
        {
            _replicas.Complete(Errno.Ok, index: 1);
        }
        Assert.Equal((4, 0), (_replicas.Outstanding, _replicas.Hits));
        for (int i = 0; i < 4; i++)
        {
            _replicas.Complete(Errno.Ok);
        }
        Assert.Equal((true, 0), (_queue.IsEmpty, _late));
        Assert.Equal(Enumerable.Range(0, _made), _replicas.Executed);
    }

    [Fact]
    public void A_batch_that_overtook_another_is_not_late_if_their_replies_arrive_in_order()
    {
        Add(s_largest);
        Add(s_largest);
        Pass(5);
        _replicas.Complete(Errno.Ok);
        _replicas.Complete(Errno.EOUTOFTURN);
        _replicas.Complete(Errno.Ok);
        Assert.Equal((0, 2), (_late, _replicas.Hits));
    }

    /// <summary>Executes all but the first operation in flight, until they are no longer resent.</summary>
    private void ExhaustRetries()
    {
        while (_replicas.Outstanding > 1)
        {
            _replicas.Complete(Errno.Ok, index: 1);
        }
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 1)]
    public void A_batch_without_retries_has_one_attempt_in_turn_and_executes_once(bool isRefused, int late)
    {
        for (int i = 0; i < 3; i++)
        {
            Add(s_largest);
        }
        Pass(5);
        ExhaustRetries();
        _replicas.Complete(Errno.Ok);
        if (isRefused)
        {
            _replicas.Complete(Errno.EAGAIN);
        }
        for (int i = 0; i < 2; i++)
        {
            Assert.Equal(1, _replicas.Outstanding);
            _replicas.Complete(Errno.Ok);
        }
        Assert.Equal((true, late), (_queue.IsEmpty, _late));
        Assert.Equal([0, 1, 2], _replicas.Executed);
    }

    [Fact]
    public void New_batches_wait_for_resent_ones()
    {
        for (int i = 0; i < 3; i++)
        {
            Add(s_largest);
        }
        _replicas.Complete(Errno.Ok, index: 1);
        Pass(5);
        Assert.Equal(2, _replicas.Outstanding);
        while (_replicas.Complete(Errno.Ok))
        {
        }
        Assert.Equal([0, 1, 2], _replicas.Executed);
    }

    /// <param name="confirmed">So many were confirmed just before.</param>
    [Theory]
    [InlineData(50, 0, 0, 512)]
    [InlineData(FileLimits.MaxTransferBytes, 0, 0, 1)]
    [InlineData(FileLimits.MaxTransferBytes, 5, 200, 5)]
    [InlineData(FileLimits.MaxTransferBytes, 5, 300, 1)]
    [InlineData(FileLimits.MaxTransferBytes, 40, 0, 16)]
    public void The_queue_holds_what_was_confirmed_within_a_quarter_of_a_second(int bytes, int confirmed,
        int millisAgo, int changes)
    {
        for (int i = 0; i < confirmed; i++)
        {
            Add(bytes);
            Pass(5);
            _replicas.Complete(Errno.Ok);
        }
        Pass(millisAgo);
        do
        {
            Add(bytes);
        }
        while (_queue.ThrottleAsync().AsTask().IsCompleted);
        Assert.Equal(changes, _made - confirmed - 1);
    }

    [Fact]
    public void Writers_wait_for_the_disks_when_too_much_is_kept()
    {
        _replicas.CompletesInCall = true;
        ValueTask room;
        do
        {
            Add(FileLimits.MaxTransferBytes);
            room = _queue.ThrottleAsync();
        }
        while (room.IsCompleted);
        Assert.InRange(_kept.Bytes, 32 << 20, 33 << 20);
        _kept.MarkDurable(_kept.Executed);
        Assert.True(room.IsCompleted);
    }

    [Fact]
    public async Task A_sync_makes_only_unsent_batches_durable()
    {
        Assert.False(await _queue.SyncAsync());
        Add(10);
        ValueTask<bool> first = _queue.SyncAsync(), again = _queue.SyncAsync();
        Assert.Equal([Delivery.Durable], _replicas.Calls);
        _replicas.Complete(Errno.Ok);
        Assert.True(await first && await again);

        Add(10);
        Pass(5);
        ValueTask<bool> late = _queue.SyncAsync();
        _replicas.Complete(Errno.Ok);
        Assert.False(await late);

        Add(10);
        ValueTask<bool> failed = _queue.SyncAsync();
        Pass(1);
        _replicas.Complete(Errno.EIO);
        _replicas.Complete(Errno.EIO);
        Assert.False(await failed);
    }

    private Task<bool> Sync(int bytes = 10)
    {
        TestDrive.RunContinuationsHere();
        Add(bytes);
        return _queue.SyncAsync().AsTask();
    }

    [Fact]
    public void Syncs_during_a_durable_batch_share_the_next_one()
    {
        Task<bool>[] synced = [.. Enumerable.Range(0, 5).Select(_ => Sync())];
        Assert.Equal((1, 0), (_replicas.Outstanding, _replicas.Hits));
        _replicas.Complete(Errno.Ok);
        Pass(1);
        Assert.Equal((1, 1), (_replicas.Outstanding, _replicas.Hits));
        // But no longer than the coalescing delay.
        Task<bool> last = Sync();
        Pass(5);
        Assert.Equal(2, _replicas.Outstanding);
        _replicas.Complete(Errno.Ok);
        _replicas.Complete(Errno.Ok);
        Assert.All([.. synced, last], s => Assert.True(s.IsCompletedSuccessfully && s.Result));
        Assert.Equal(3, _replicas.Calls.Count);
    }

    [Fact]
    public void Programs_that_sync_again_and_again_come_to_share_every_write()
    {
        Task<bool> first = Sync(), second = Sync();
        _replicas.Complete(Errno.Ok);
        Assert.True(first.IsCompletedSuccessfully);
        Assert.Equal(0, _replicas.Outstanding);
        first = Sync();
        Assert.Equal(1, _replicas.Outstanding);
        _replicas.Complete(Errno.Ok);
        Assert.True(first.IsCompletedSuccessfully && second.IsCompletedSuccessfully);

        // One of them has ended: the other waits for it once.
        first = Sync();
        Assert.Equal(0, _replicas.Outstanding);
        Pass(1);
        _replicas.Complete(Errno.Ok);
        Assert.True(first.IsCompletedSuccessfully);
        first = Sync();
        _replicas.Complete(Errno.Ok);
        Assert.True(first.IsCompletedSuccessfully);
    }

    [Theory]
    [InlineData(3, 2)]
    [InlineData(7, 3)]
    public void A_bounded_number_of_batches_share_a_durable_write(int operations, int writes)
    {
        Task<bool> first = Sync();
        Task<bool>[] others = [.. Enumerable.Range(0, operations).Select(_ => Sync(FileLimits.MaxTransferBytes / 2))];
        _replicas.Complete(Errno.Ok);
        _replicas.Complete(Errno.Ok);
        Assert.Equal((true, false), (first.IsCompleted, others[0].IsCompleted));
        Pass(5);
        while (_replicas.Complete(Errno.Ok))
        {
        }
        Assert.All(others, s => Assert.True(s.IsCompletedSuccessfully && s.Result));
        Assert.Equal((1 + operations, writes),
            (_replicas.Calls.Count, _replicas.Calls.Count(call => call == Delivery.Durable)));
    }

    /// <summary>
    /// Answers every change with success and nothing else, when the test wants, if it is its turn. The replies are
    /// scripted because these changes are only numbered filler of exact sizes, which <see cref="TestDrive"/> refuses.
    /// </summary>
    private sealed class Replicas : IRpcInvoker
    {
        private readonly List<(byte[] Operation, Memory<byte> Body, TaskCompletionSource<InvokeResult> Task)>
            _underWay = [];

        public bool CompletesInCall { get; set; }

        public List<int> Executed { get; } = [];

        public int Hits { get; private set; }

        public int Outstanding => _underWay.Count;

        public List<Delivery> Calls { get; } = [];

        public int MostOutstanding { get; private set; }

        public void CancelQueued(CallToken call)
        {
        }

        public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
            CallToken? call, Delivery delivery)
        {
            TestDrive.RunContinuationsHere();
            Assert.InRange(operation.Length, 1, Limits.MaxOperationBytes);
            if ((FileOp)operation.Span[0] == FileOp.CountChanges)
            {
                new WireWriter(body.Span).I32(Hits);
                return new(new InvokeResult(Errno.Ok, sizeof(int)));
            }
            Calls.Add(delivery);
            var task = new TaskCompletionSource<InvokeResult>();
            _underWay.Add((operation.ToArray(), body, task));
            MostOutstanding = Math.Max(MostOutstanding, Outstanding);
            if (CompletesInCall)
            {
                Complete(Errno.Ok);
            }
            return new(task.Task);
        }

        /// <param name="index">Which of the operations in flight is executed now.</param>
        /// <returns>Whether there was any.</returns>
        public bool Complete(Errno status, int index = 0)
        {
            if (_underWay.Count == 0)
            {
                return false;
            }
            (byte[] operation, Memory<byte> room, TaskCompletionSource<InvokeResult> task) = _underWay[index];
            _underWay.RemoveAt(index);
            WireReader reader = new(operation.AsSpan(12..));
            WireWriter body = new(room.Span);
            if (reader.U32() != Hits)
            {
                status = Errno.EOUTOFTURN;
            }
            reader.Bytes(2 * sizeof(ulong));
            if (status == Errno.Ok)
            {
                Execute(ref reader, ref body);
            }
            TestDrive.RunContinuationsHere();
            task.SetResult(new InvokeResult(status, status == Errno.Ok ? body.Length : 0, IsLeased: true));
            return true;
        }

        private void Execute(ref WireReader reader, ref WireWriter body)
        {
            body.U64(1000);
            int count = 0;
            for (; reader.Remaining > 0; count++)
            {
                reader.I64();
                reader.Handle();
                ReadOnlySpan<byte> mutation = reader.Bytes((int)reader.U32());
                Executed.Add(new WireReader(mutation[new Credentials(0, 0, []).EncodedBytes..]).I32());
                body.I32(0);
                body.U16(0);
            }
            Assert.True(reader.Ok);
            Assert.InRange(count, 1, FileLimits.MaxChanges);
            Hits += count;
        }
    }
}
