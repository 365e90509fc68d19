using System.Runtime.CompilerServices;
using BfsClient.Async;
using BfsClient.Cache;
using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <param name="SetIdBefore">The file's setuid and setgid bits before the write.</param>
internal readonly record struct WriteCompletion(OpenInode Inode, uint SetIdBefore);

/// <summary>
/// Write-back of file data. A write is acknowledged when it is queued; writes are coalesced into operations of up to 60
/// KiB, several of them in flight (in §6.2 NFS's block daemons do the same). Dirty data is bounded by backpressure on
/// the acknowledgements.
/// </summary>
/// <param name="leases">Sends the mutations, fenced by the locks on their files.</param>
/// <param name="work">Counts the operations in flight.</param>
/// <param name="after">Runs an action after a delay.</param>
internal sealed class WriteBuffer(CacheUpdater updater, LockLeases leases, BackgroundWork work,
    Action<TimeSpan, Action> after)
{
    /// <summary>How long data is delayed so that more can coalesce with it.</summary>
    private static readonly TimeSpan s_coalesceTime = TimeSpan.FromMilliseconds(2);

    /// <summary>The delay for a file that is written out of order, and that nothing needs at the replicas.</summary>
    private static readonly TimeSpan s_longCoalesceTime = TimeSpan.FromMilliseconds(100);

    /// <summary>The bound on dirty data, over all files.</summary>
    public const int MaxDirtyBytes = 16 << 20;

    /// <summary>The bound for a while after a sync has waited for other files, as the next one will.</summary>
    private const int MaxDirtyBytesDuringSyncs = 1 << 20;

    private static readonly TimeSpan s_syncWindow = TimeSpan.FromSeconds(1);

    private readonly Stack<WritePiece> _pool = new();
    private readonly Stack<WriteBundle> _bundles = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly HashSet<OpenInode> _delayed = [];
    private readonly HashSet<OpenInode> _delayedLong = [];
    private readonly HashSet<OpenInode> _dirty = [];
    private int _recentSyncs;

    /// <summary>Posted when a write operation has its result, before flushes that wait for it end.</summary>
    public EventQueue<WriteCompletion> Completions { get; } = new();

    /// <summary>Bytes that were acknowledged to writers and have no result yet.</summary>
    public long DirtyBytes { get; private set; }

    /// <summary>Writers wait for dirty data to drain.</summary>
    public bool IsThrottled => _throttled.Count > 0;

    private bool HasCapacity => DirtyBytes <= (_recentSyncs > 0 ? MaxDirtyBytesDuringSyncs : MaxDirtyBytes);

    /// <summary>Copies the data and sends what is due.</summary>
    /// <param name="mayWait">Nothing needs the data at the replicas soon.</param>
    /// <param name="mayContinue">The data is less than a page, and may be the first part of an append.</param>
    public void Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayWait, bool mayContinue)
    {
        WriteQueue queue = file.Inode.Writes;
        while (data.Length > 0)
        {
            // An append stays in one piece, whatever its final offset.
            ulong within = (flags & WriteQueue.AppendFlag) != 0 ? 0 : offset % FileLimits.MaxTransferBytes;
            int toFrameEnd = FileLimits.MaxTransferBytes - (int)within;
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
        // Only after all is queued: a piece whose result is predicted would seem to be the last.
        Send(file.Inode);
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

    private void Delay(OpenInode inode)
    {
        if (inode.Writes.IsDelayed && _delayed.Add(inode) && _delayed.Count == 1)
        {
            after(s_coalesceTime, FlushDelayed);
        }
    }

    private void DelayLong(OpenInode inode)
    {
        if (_delayedLong.Add(inode) && _delayedLong.Count == 1)
        {
            after(s_longCoalesceTime, FlushDelayedLong);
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

    /// <summary>Backpressure: waits until dirty data is within its bound.</summary>
    public ValueTask ThrottleAsync()
    {
        if (HasCapacity && _throttled.Count == 0)
        {
            return default;
        }
        // Delayed data would not drain by itself.
        FlushDelayedLong();
        var signal = Signal.Rent();
        _throttled.Enqueue(signal);
        return signal.Task;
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

    /// <summary>Flushes all inodes, before a sync.</summary>
    /// <param name="own">The file that is synced, if it is one.</param>
    /// <returns>The error of a write that has failed meanwhile.</returns>
    public async ValueTask<Errno> FlushAllAsync(OpenInode? own)
    {
        (OpenInode Node, int Errors, Task Drained)[] waits =
            [.. _dirty.ToArray().Select(inode => (inode, inode.Writes.ErrorCount, FlushAsync(inode).AsTask()))];
        if (waits.Any(wait => wait.Node != own && !wait.Drained.IsCompleted))
        {
            _recentSyncs++;
            after(s_syncWindow, () => _recentSyncs--);
        }
        Errno error = Errno.Ok;
        foreach ((OpenInode inode, int errors, Task drained) in waits)
        {
            await drained;
            error = inode.Writes.ErrorCount == errors ? error : inode.Writes.LastError;
        }
        return error;
    }

    private void FlushDelayed()
    {
        OpenInode[] inodes = [.. _delayed];
        _delayed.Clear();
        Array.ForEach(inodes, StartFlush);
    }

    private void FlushDelayedLong()
    {
        OpenInode[] inodes = [.. _delayedLong];
        _delayedLong.Clear();
        Array.ForEach(inodes, StartFlush);
    }

    private void Send(OpenInode inode)
    {
        WriteBundle bundle = RentBundle();
        while (inode.Writes.TryNext(bundle))
        {
            work.Start(SendAsync(inode, bundle));
            bundle = RentBundle();
        }
        _bundles.Push(bundle);
    }

    private WriteBundle RentBundle() => _bundles.TryPop(out WriteBundle? bundle) ? bundle : new WriteBundle();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(OpenInode inode, WriteBundle bundle)
    {
        uint setId = inode.SetId;
        Errno error = await leases.MutateAsync(inode, new WriteMutation(bundle), call: null);
        inode.Writes.Remove(bundle, error);
        _ = inode.Writes.IsEmpty && _dirty.Remove(inode);
        DirtyBytes -= bundle.DataBytes;
        bundle.Recycle(_pool);
        _bundles.Push(bundle);
        Send(inode);
        Delay(inode);
        if (inode.Writes.IsEmpty)
        {
            updater.EndWriting(inode.Cached);
        }
        Completions.Post(new WriteCompletion(inode, setId));
        while (inode.Writes.TryTakeDue(out Signal due))
        {
            due.Set();
        }
        while (HasCapacity && _throttled.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }
}
