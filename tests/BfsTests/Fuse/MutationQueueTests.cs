using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.FileProtocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Mutations reach the replicas in queue order, and a flush waits for no later ones.</summary>
public sealed class MutationQueueTests
{
    private static readonly int s_largest = FileLimits.MaxTransferBytes + 600;
    private static readonly int s_headBytes = new Credentials(0, 0, []).EncodedBytes + FileHandle.SizeBytes;

    private readonly Replicas _replicas = new();
    private readonly ManualTimers _timers;
    private readonly List<(int Number, Errno Status)> _settled = [];
    private readonly MutationQueue _queue;
    private long _timeNanos;
    private int _made;
    private int _late;

    public MutationQueueTests()
    {
        _timers = new ManualTimers(() => _timeNanos);
        _queue = new MutationQueue(new RpcClient(_replicas), new Credentials(0, 0, []), _timers.After);
        EventPump.Drain(_queue.Mismatches, m => _settled.Add(((int)m.Mutation.File.Inode, m.Status)));
        EventPump.Drain(_queue.LateBatches, _ => _late++);
    }

    /// <summary>The file numbers the changes.</summary>
    private void Add(int bytes)
    {
        var file = new FileHandle((uint)_made++, 0);
        _queue.Add(_made, _timeNanos, default, new OpaqueMutation(FileOp.ReleaseOrphan, new Credentials(0, 0, []), file,
            new byte[Math.Max(0, bytes - s_headBytes)]));
    }

    private void AddRemoval()
    {
        RemoveMutation removal = new(FileOp.Unlink, new Credentials(0, 0, []), new FileHandle((uint)_made++, 0), [1],
            new FilesInUse([], null));
        _queue.Guard.Begin(removal, default);
        _queue.Add(_made, _timeNanos, default, removal);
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
        Assert.Empty(_settled);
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
        _replicas.Complete(Errno.EAGAIN);
        _replicas.Complete(Errno.Ok);
        Assert.Equal((0, 0, 2), (_late, _replicas.Barriers, _replicas.Hits));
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
    [InlineData(true, 2)]
    public void A_batch_without_retries_has_one_attempt_in_turn_and_executes_once(bool isRefused, int late)
    {
        for (int i = 0; i < 3; i++)
        {
            Add(s_largest);
        }
        Pass(5);
        ExhaustRetries();
        _replicas.Complete(Errno.Ok);
        for (int i = 0; i < 2; i++)
        {
            Assert.Equal(1, _replicas.Outstanding);
            if (isRefused)
            {
                _replicas.Complete(Errno.EAGAIN);
            }
            _replicas.Complete(Errno.Ok);
        }
        Assert.Equal((true, late), (_queue.IsEmpty, _late));
        Assert.Equal([0, 1, 2], _replicas.Executed);
    }

    [Fact]
    public void A_batch_without_retries_sends_no_removal_after_a_loss()
    {
        AddRemoval();
        Pass(5);
        Add(100);
        AddRemoval();
        Pass(5);
        Add(100);
        Pass(5);
        ExhaustRetries();
        _replicas.Complete(Errno.EINVAL);
        while (_replicas.Complete(Errno.Ok))
        {
        }
        Assert.Equal([(0, Errno.EINVAL), (2, Errno.ECANCELED)], _settled);
        Assert.Equal([0, 1, 3], _replicas.Executed);
        Assert.Equal((true, 2), (_queue.IsEmpty, _late));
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

    [Theory]
    [InlineData(100, 512)]
    [InlineData(FileLimits.MaxTransferBytes, 16)]
    public void The_queue_throttles_at_its_bound(int bytes, int changes)
    {
        do
        {
            Add(bytes);
        }
        while (_queue.ThrottleAsync().AsTask().IsCompleted);
        Assert.Equal(changes, _made - 1);
    }

    [Fact]
    public void A_failed_batch_reports_each_of_its_mutations()
    {
        Add(10);
        Add(20);
        Pass(5);
        Add(30);
        _replicas.Complete(Errno.EINVAL);
        Assert.Equal([(0, Errno.EINVAL), (1, Errno.EINVAL)], _settled);
        Pass(5);
        _replicas.Complete(Errno.Ok);
        Assert.Equal(2, _settled.Count);
    }

    [Theory]
    [InlineData(Errno.Ok, 1, 3)]
    [InlineData(Errno.EIO, 3, 0)]
    public void Refused_batches_share_a_barrier_and_are_not_sent_without_it(Errno barrier, int barriers, int executed)
    {
        _replicas.BarrierReply = Task.FromResult(new InvokeResult(barrier, 0));
        for (int i = 0; i < 3; i++)
        {
            Add(s_largest);
        }
        Pass(5);
        while (_late == 0)
        {
            Assert.True(_replicas.Complete(Errno.EAGAIN));
        }
        while (_replicas.Complete(Errno.Ok))
        {
        }
        Assert.Equal((true, barriers, executed), (_queue.IsEmpty, _replicas.Barriers, _replicas.Hits));
        Assert.Equal(3 - executed, _settled.Count(settled => settled.Status == Errno.EIO));
    }

    [Fact]
    public void No_batch_follows_a_loss_that_waits_for_the_barrier()
    {
        TaskCompletionSource<InvokeResult> barrier = new();
        _replicas.BarrierReply = barrier.Task;
        AddRemoval();
        Pass(5);
        _replicas.Complete(Errno.EINVAL);
        AddRemoval();
        Pass(5);
        Assert.Equal((1, 0, false), (_replicas.Barriers, _replicas.Outstanding, _queue.Guard.IsReadOnly));
        barrier.SetResult(new InvokeResult(Errno.Ok, 0));
        Assert.Equal([(0, Errno.EINVAL), (1, Errno.ECANCELED)], _settled);
        Assert.True(_queue.Guard.IsReadOnly);
    }

    [Fact]
    public void A_batch_of_a_mount_that_has_given_up_waits_for_no_barrier()
    {
        AddRemoval();
        Pass(5);
        _replicas.Complete(Errno.EIO);
        Assert.Equal((0, true), (_replicas.Barriers, _queue.Guard.IsReadOnly));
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

        public int Barriers { get; private set; }

        public Task<InvokeResult> BarrierReply { get; set; } = Task.FromResult(new InvokeResult(Errno.Ok, 0));

        public int MostOutstanding { get; private set; }

        public void CancelQueued(CallToken call)
        {
        }

        public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
            CallToken? call, Delivery delivery)
        {
            TestDrive.RunContinuationsHere();
            Assert.InRange(operation.Length, 1, Limits.MaxOperationBytes);
            if ((FileOp)operation.Span[0] == FileOp.Fsync)
            {
                Barriers++;
                return new(BarrierReply);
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
            if (reader.U64() is < FileLimits.Late and var before && before != (ulong)Hits)
            {
                status = Errno.EAGAIN;
            }
            if (status != Errno.EAGAIN)
            {
                Execute(ref reader, ref body);
            }
            TestDrive.RunContinuationsHere();
            task.SetResult(new InvokeResult(status, status == Errno.Ok ? body.Length : 0, MayBeKept: true));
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
