using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <param name="SetIdBefore">The file's setuid and setgid bits before the write.</param>
internal readonly record struct WriteCompletion(OpenInode Inode, uint SetIdBefore);

/// <summary>
/// Write-back of file data. A write is acknowledged when it is queued; writes are coalesced into operations of up to 60
/// KiB, or 1 MiB in chunks or bulk requests, several of them in flight (in §6.2 NFS's block daemons do the same). Dirty
/// data is bounded by backpressure on the acknowledgements.
/// </summary>
/// <param name="leases">Sends the mutations, fenced by the locks on their files.</param>
/// <param name="work">Counts the operations in flight.</param>
internal sealed class WriteBuffer(CacheUpdater updater, LockLeases leases, LargeWrites large, IPatchWriter patches,
    BackgroundWork work, Action<TimeSpan, Action> after)
{
    /// <summary>How long data is delayed so that more can coalesce with it.</summary>
    private static readonly TimeSpan s_coalesceTime = TimeSpan.FromMilliseconds(2);

    /// <summary>The delay for a file that is written out of order, and that nothing needs at the replicas.</summary>
    private static readonly TimeSpan s_longCoalesceTime = TimeSpan.FromMilliseconds(100);

    /// <summary>How long a large file's data waits to fill its window. A slower writer's goes to pages.</summary>
    private static readonly TimeSpan s_fillTime = TimeSpan.FromSeconds(2);

    /// <summary>During another file's sync, a writer may go on filling its window until it pauses this long.</summary>
    private static readonly TimeSpan s_pauseDuringSync = TimeSpan.FromMilliseconds(20);

    /// <summary>The sync waits for at most this many such intervals.</summary>
    private const int MaxWaitsDuringSync = 5;

    /// <summary>The bound on dirty data, over all files.</summary>
    public const int MaxDirtyBytes = 16 << 20;

    /// <summary>
    /// The bound for a while after a sync has waited for other files' data, to keep the next sync short.
    /// </summary>
    private const int MaxDirtyBytesDuringSyncs = 1 << 20;

    private static readonly TimeSpan s_syncWindow = TimeSpan.FromSeconds(1);

    private readonly Stack<WritePiece> _pool = new();
    private readonly Stack<WriteBundle> _bundles = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly HashSet<OpenInode> _delayed = [];
    private readonly HashSet<OpenInode> _delayedLong = [];
    private readonly HashSet<OpenInode> _dirty = [];
    private readonly List<(OpenInode Inode, Signal Signal)> _stalled = [];
    private int _recentSyncs;
    private BlockSplitter? _splitter;

    // The files whose last run waits to fill its window, each with the number of the run that its timer is for.
    private readonly Dictionary<OpenInode, long> _filling = [];

    /// <summary>Posted when a write operation has its result, before flushes that wait for it end.</summary>
    public EventQueue<WriteCompletion> Completions { get; } = new();

    /// <summary>Bytes that were acknowledged to writers and have no result yet.</summary>
    public long DirtyBytes { get; private set; }

    public long Failures { get; private set; }

    /// <summary>Writers wait for dirty data to drain.</summary>
    public bool IsThrottled => _throttled.Count > 0 || _stalled.Count > 0;

    private bool HasCapacity => DirtyBytes <= (_recentSyncs > 0 ? MaxDirtyBytesDuringSyncs : MaxDirtyBytes);

    /// <summary>Copies the data and sends what is due.</summary>
    /// <param name="mayWait">Nothing needs the data at the replicas soon.</param>
    /// <param name="mayContinue">The data is less than a page, and may be the first part of an append.</param>
    public void Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayWait, bool mayContinue)
    {
        WriteQueue queue = file.Inode.Writes;
        if (file.Inode.Encrypted is not null && data.Length > 0)
        {
            _dirty.Add(file.Inode);
            DirtyBytes += (_splitter ??= new BlockSplitter(_pool)).Add(file, offset, flags, data, mayContinue);
            data = default;
        }
        while (data.Length > 0)
        {
            // An append stays in one piece, whatever its final offset.
            int toFrameEnd = (flags & WriteQueue.AppendFlag) != 0
                ? FileLimits.MaxTransferBytes : (int)(WritePiece.FrameEnd(offset) - offset);
            int count = Math.Min(data.Length, toFrameEnd);
            _dirty.Add(file.Inode);
            DirtyBytes += queue.Add(file, offset, flags, data[..count], mayWait, mayContinue, _pool);
            data = data[count..];
            offset += (ulong)count;
        }
        if (mayContinue)
        {
            AwaitRest(file.Inode, queue.Incomplete);
        }
        // Send only after all pieces are queued. A predicted write ends at once, and would seem to be the file's last.
        Send(file.Inode);
        large.NoteWrite(file.Inode);
        if (mayWait)
        {
            DelayLong(file.Inode);
        }
        else
        {
            Delay(file.Inode);
        }
    }

    private void AwaitRest(OpenInode inode, long piece) => after(s_longCoalesceTime, () =>
    {
        if (inode.Writes.Incomplete == piece)
        {
            inode.Writes.Complete();
            StartFlush(inode);
        }
    });

    private void DelayFilling(OpenInode inode)
    {
        long run = inode.Writes.Filling;
        if (run == 0)
        {
            _filling.Remove(inode);
        }
        else if (_filling.GetValueOrDefault(inode) != run)
        {
            _filling[inode] = run;
            after(s_fillTime, () => FlushIfFilling(inode, run));
        }
    }

    private void FlushIfFilling(OpenInode inode, long run)
    {
        if (inode.Writes.Filling == run)
        {
            StartFlush(inode);
        }
    }

    private void Delay(OpenInode inode)
    {
        if (inode.Writes.IsDelayed && !inode.Writes.IsHeldForChunk && _delayed.Add(inode) && _delayed.Count == 1)
        {
            after(s_coalesceTime, FlushDelayed);
        }
    }

    private void DelayLong(OpenInode inode)
    {
        if (_delayedLong.Add(inode) && _delayedLong.Count == 1)
        {
            after(s_longCoalesceTime, FlushLongDelayed);
        }
    }

    /// <summary>Sends the inode's dirty data without further delay.</summary>
    public void StartFlush(OpenInode inode)
    {
        if (!inode.Writes.IsEmpty)
        {
            inode.Writes.MarkDue();
            Send(inode);
        }
    }

    /// <summary>
    /// Backpressure: waits while the file has a backlog, which every sync would have to wait for, and then until dirty
    /// data is within its bound.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask ThrottleAsync(OpenInode inode)
    {
        if (LargeWrites.MustStall(inode))
        {
            var signal = Signal.Rent();
            _stalled.Add((inode, signal));
            await signal.Task;
        }
        if (!HasCapacity || _throttled.Count > 0)
        {
            var signal = Signal.Rent();
            _throttled.Enqueue(signal);
            // Delayed data would not drain by itself. Flush after queueing the writer: predicted writes end at once.
            FlushLongDelayed();
            FlushFillingIfStuck();
            await signal.Task;
        }
    }

    /// <summary>
    /// Flushes partly filled windows if they use up the dirty limit, since their writers could then never fill them.
    /// </summary>
    private void FlushFillingIfStuck()
    {
        if (!HasCapacity && !large.AreInFlight)
        {
            Array.ForEach([.. _filling.Keys], StartFlush);
        }
    }

    /// <summary>Sends the inode's dirty data, and waits until all its writes so far have their results.</summary>
    public ValueTask FlushAsync(OpenInode inode)
    {
        Signal? signal = inode.Writes.WhenDone();
        if (signal is null)
        {
            return default;
        }
        ValueTask done = signal.Task;
        StartFlush(inode);
        return done;
    }

    /// <summary>
    /// Before a sync: if the inode's dirty data is all there is, and fits one operation, sends that as a durable
    /// request and waits for it.
    /// </summary>
    /// <returns>Whether it and all earlier mutations are durable.</returns>
    public async ValueTask<bool> TryFlushDurablyAsync(OpenInode inode)
    {
        inode.Writes.ExpectsSync = true;
        WriteBundle bundle = RentBundle();
        if (_dirty.Count != 1 || !inode.Writes.TryTakeAll(bundle))
        {
            _bundles.Push(bundle);
            return false;
        }
        WriteMutation write = new(bundle) { Delivery = Delivery.Durable };
        ValueTask done = inode.Writes.WhenDone()!.Task;
        work.Start(SendAsync(inode, write));
        await done;
        return write.IsDurable;
    }

    /// <summary>Flushes all inodes, before a sync.</summary>
    /// <param name="own">The file that is synced, if it is one.</param>
    /// <returns>The error of a write that has failed meanwhile.</returns>
    public async ValueTask<Errno> FlushAllAsync(OpenInode? own)
    {
        (OpenInode Node, int Errors, Task Drained)[] waits =
            [.. _dirty.ToArray().Select(inode => (inode, inode.Writes.ErrorCount, FlushForSyncAsync(inode, own)))];
        if (waits.Any(wait => wait.Node != own && !wait.Drained.IsCompleted))
        {
            _recentSyncs++;
            after(s_syncWindow, () => _recentSyncs--);
        }
        Errno error = Errno.Ok;
        foreach ((OpenInode inode, int errors, Task drained) in waits)
        {
            await drained;
            if (inode.Writes.ErrorCount != errors)
            {
                error = inode.Writes.LastError;
            }
        }
        return error;
    }

    /// <summary>
    /// Flushes a file for a sync. Another file's busy writer first gets time to fill its window, because a flush would
    /// send most of that window to pages.
    /// </summary>
    private Task FlushForSyncAsync(OpenInode inode, OpenInode? own)
    {
        WriteQueue queue = inode.Writes;
        if (inode == own || !(queue.IsHeldForChunk || (queue.HasBulkInFlight && large.ExpectsChunks)))
        {
            return FlushAsync(inode).AsTask();
        }
        Task done = queue.WhenDone()!.Task.AsTask();
        FlushAtPause(inode, done, MaxWaitsDuringSync);
        return done;
    }

    private void FlushAtPause(OpenInode inode, Task done, int waits)
    {
        long written = inode.Writes.WrittenBytes;
        after(s_pauseDuringSync, () =>
        {
            if (done.IsCompleted)
            {
                return;
            }
            if (waits > 1 && (inode.Writes.WrittenBytes != written || IsThrottled))
            {
                FlushAtPause(inode, done, waits - 1);
            }
            else
            {
                StartFlush(inode);
            }
        });
    }

    private void FlushDelayed()
    {
        OpenInode[] inodes = [.. _delayed.Where(inode => !inode.Writes.IsHeldForChunk)];
        _delayed.Clear();
        Array.ForEach(inodes, StartFlush);
    }

    private void FlushLongDelayed()
    {
        OpenInode[] inodes = [.. _delayedLong];
        _delayedLong.Clear();
        foreach (OpenInode inode in inodes)
        {
            if (inode.Writes.IsHeldForChunk)
            {
                // Only this timer sends pieces that may wait, should they not become a chunk after all.
                DelayLong(inode);
            }
            else
            {
                StartFlush(inode);
            }
        }
    }

    private void Send(OpenInode inode)
    {
        WriteBundle bundle = RentBundle();
        while (inode.Writes.TryNext(bundle, large.BulkPolicyFor(inode), large.ChunkPolicyFor(inode)))
        {
            // The event loop should not spin while it waits for a bulk request, which takes long.
            Delivery delivery = bundle.IsBulk ? Delivery.Background : Delivery.Normal;
            work.Start(SendAsync(inode, new WriteMutation(bundle) { Delivery = delivery }));
            bundle = RentBundle();
        }
        _bundles.Push(bundle);
        DelayFilling(inode);
        large.NoteSent(inode);
    }

    /// <summary>A Reserve has its result, or an upload has made room for another.</summary>
    public void OnReserved()
    {
        SendWaiting();
        ResumeStalled();
    }

    private void SendWaiting()
    {
        foreach (OpenInode inode in large.ListWaiting())
        {
            if (large.TryTakeTurn(inode))
            {
                Send(inode);
                Delay(inode);
            }
        }
    }

    /// <summary>One at a time, since a writer that resumes may write again.</summary>
    private void ResumeStalled()
    {
        while (_stalled.FindIndex(writer => !LargeWrites.MustStall(writer.Inode)) is var at and >= 0)
        {
            Signal writer = _stalled[at].Signal;
            _stalled.RemoveAt(at);
            writer.Set();
        }
    }

    private ValueTask<Errno> RouteAsync(OpenInode inode, WriteOrder.Turn turn, WriteMutation write)
    {
        if (write.Bundle.HasPatches)
        {
            return PatchAsync(inode, turn, write);
        }
        if (inode.Encrypted is not null)
        {
            // Cache the blocks only now, because earlier patches must be applied to the old cached blocks.
            foreach (WritePiece piece in write.Bundle.Pieces)
            {
                updater.StoreWritten(inode.Cached, piece.Offset, piece.Data, appends: false, piece.File.MaxCachedBytes);
            }
        }
        return write.IsBulk ? large.SendAsync(inode, turn, write, OnReserved)
            : inode.Writes.Order!.SendAsync(turn, write);
    }

    /// <summary>A patch may need a read first, so it is never in flight with other extensions of its file.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> PatchAsync(OpenInode inode, WriteOrder.Turn turn, WriteMutation write)
    {
        Errno error = await inode.Writes.Order!.WaitAsync(turn, WriteOrder.Need.Extended);
        return error != Errno.Ok ? error : await patches.SendAsync(inode, write);
    }

    private WriteBundle RentBundle() => _bundles.TryPop(out WriteBundle? bundle) ? bundle : new WriteBundle();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(OpenInode inode, WriteMutation write)
    {
        (WriteBundle bundle, uint setId) = (write.Bundle, inode.SetId);
        WriteOrder order = inode.Writes.Order ??= new WriteOrder(inode, leases);
        WriteOrder.Turn turn = order.Begin(bundle);
        Errno error = await RouteAsync(inode, turn, write);
        order.End(turn, error);
        inode.Writes.Remove(bundle, error);
        if (error != Errno.Ok)
        {
            Failures++;
        }
        if (inode.Writes.IsEmpty)
        {
            _dirty.Remove(inode);
        }
        DirtyBytes -= bundle.DataBytes;
        bundle.Recycle(_pool);
        _bundles.Push(bundle);
        SendWaiting();
        Send(inode);
        Delay(inode);
        if (inode.Writes.IsEmpty)
        {
            updater.EndWriting(inode.Cached);
        }
        Completions.Post(new WriteCompletion(inode, setId));
        while (inode.Writes.TakeDue() is { } due)
        {
            due.Set();
        }
        while (HasCapacity && _throttled.TryDequeue(out Signal? room))
        {
            room.Set();
        }
        ResumeStalled();
        if (_throttled.Count > 0)
        {
            FlushFillingIfStuck();
        }
    }
}
