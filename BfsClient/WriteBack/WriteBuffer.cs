using System.Runtime.CompilerServices;
using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// Writes are acknowledged when they are queued and sent up to 60 KiB in an operation, several at a time (§6.2 has the
/// relay of BFS do the same with NFS's block daemons). What is outstanding is bounded: beyond that, an acknowledgement
/// waits.
/// </summary>
/// <param name="leases">Has the changes made, fenced by the locks on their files.</param>
/// <param name="work">Counts what is under way.</param>
/// <param name="settled">
/// Told when an operation has its result, and which set-ID bits the file had before.
/// </param>
/// <param name="after">Runs an action when a time has passed.</param>
internal sealed class WriteBuffer(LockLeases leases, BackgroundWork work, Action<OpenInode, uint> settled,
    Action<TimeSpan, Action> after)
{
    /// <summary>How long data waits for more to join it.</summary>
    private static readonly TimeSpan s_coalesceTime = TimeSpan.FromMilliseconds(2);

    /// <summary>How long it waits when a file is written out of order, and nothing needs it at the replicas.</summary>
    private static readonly TimeSpan s_longCoalesceTime = TimeSpan.FromMilliseconds(100);

    /// <summary>Most bytes acknowledged and not yet executed, over all files.</summary>
    public const int MaxDirtyBytes = 16 << 20;

    /// <summary>The same for a while after a sync has waited for others' files, as the next one will.</summary>
    private const int MaxDirtyBytesDuringSyncs = 1 << 20;

    private static readonly TimeSpan s_syncWindow = TimeSpan.FromSeconds(1);

    private readonly Stack<WritePiece> _pool = new();
    private readonly Stack<WriteBundle> _bundles = new();
    private readonly Queue<Signal> _throttled = new();
    private readonly HashSet<OpenInode> _delayed = [];
    private readonly HashSet<OpenInode> _delayedLong = [];
    private readonly HashSet<OpenInode> _dirty = [];
    private int _recentSyncs;

    public long DirtyBytes { get; private set; }

    private bool HasCapacity => DirtyBytes <= (_recentSyncs > 0 ? MaxDirtyBytesDuringSyncs : MaxDirtyBytes);

    /// <summary>Takes a copy of the data and sends what can be sent.</summary>
    /// <param name="mayWait">Nothing needs the data at the replicas soon.</param>
    /// <param name="mayContinue">The data is less than a page, and may be the first part of an append.</param>
    public void Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayWait, bool mayContinue)
    {
        WriteQueue queue = file.Inode.Writes;
        while (data.Length > 0)
        {
            // What is appended at once stays together, wherever it comes to lie.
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
        // Not before all is queued: a piece that is answered at once would seem to be the last.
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

    private void AwaitRest(OpenInode node, long piece) => after(s_longCoalesceTime, () =>
    {
        if (node.Writes.Incomplete == piece)
        {
            node.Writes.Complete();
            StartFlush(node);
        }
    });

    private void Delay(OpenInode node)
    {
        if (node.Writes.IsDelayed && _delayed.Add(node) && _delayed.Count == 1)
        {
            after(s_coalesceTime, FlushDelayed);
        }
    }

    private void DelayLong(OpenInode node)
    {
        if (_delayedLong.Add(node) && _delayedLong.Count == 1)
        {
            after(s_longCoalesceTime, FlushDelayedLong);
        }
    }

    /// <summary>What was written to the node waits for nothing any more.</summary>
    public void StartFlush(OpenInode node)
    {
        if (!node.Writes.IsEmpty)
        {
            node.Writes.MarkDue();
            Send(node);
        }
    }

    /// <summary>Waits until the outstanding data is within its bound.</summary>
    public ValueTask ThrottleAsync()
    {
        if (HasCapacity && _throttled.Count == 0)
        {
            return default;
        }
        // Held data does not go by itself.
        FlushDelayedLong();
        var signal = Signal.Rent();
        _throttled.Enqueue(signal);
        return signal.Task;
    }

    /// <summary>Waits until everything written to the node so far has its result, sending the rest at once.</summary>
    public ValueTask FlushAsync(OpenInode node)
    {
        Signal? signal = node.Writes.WhenDone();
        if (signal is null)
        {
            return default;
        }
        ValueTask done = signal.Task;
        StartFlush(node);
        return done;
    }

    /// <summary>The same for all nodes, before a sync.</summary>
    /// <param name="own">What is synced, if that is one file.</param>
    /// <returns>The error of a write that has failed meanwhile.</returns>
    public async ValueTask<Errno> FlushAllAsync(OpenInode? own)
    {
        (OpenInode Node, int Errors, Task Drained)[] waits =
            [.. _dirty.ToArray().Select(node => (node, node.Writes.ErrorCount, FlushAsync(node).AsTask()))];
        if (waits.Any(wait => wait.Node != own && !wait.Drained.IsCompleted))
        {
            _recentSyncs++;
            after(s_syncWindow, () => _recentSyncs--);
        }
        Errno error = Errno.Ok;
        foreach ((OpenInode node, int errors, Task drained) in waits)
        {
            await drained;
            error = node.Writes.ErrorCount == errors ? error : node.Writes.LastError;
        }
        return error;
    }

    private void FlushDelayed()
    {
        OpenInode[] nodes = [.. _delayed];
        _delayed.Clear();
        Array.ForEach(nodes, StartFlush);
    }

    private void FlushDelayedLong()
    {
        OpenInode[] nodes = [.. _delayedLong];
        _delayedLong.Clear();
        Array.ForEach(nodes, StartFlush);
    }

    private void Send(OpenInode node)
    {
        WriteBundle bundle = RentBundle();
        while (node.Writes.TryNext(bundle))
        {
            work.Start(SendAsync(node, bundle));
            bundle = RentBundle();
        }
        _bundles.Push(bundle);
    }

    private WriteBundle RentBundle() => _bundles.TryPop(out WriteBundle? bundle) ? bundle : new WriteBundle();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(OpenInode node, WriteBundle bundle)
    {
        uint setId = node.SetId;
        Errno error = await leases.MutateAsync(node, new WriteMutation(bundle), call: null);
        node.Writes.Remove(bundle, error);
        _ = node.Writes.IsEmpty && _dirty.Remove(node);
        DirtyBytes -= bundle.DataBytes;
        bundle.Recycle(_pool);
        _bundles.Push(bundle);
        Send(node);
        Delay(node);
        settled(node, setId);
        while (node.Writes.TryTakeDue(out Signal due))
        {
            due.Set();
        }
        while (HasCapacity && _throttled.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }
}
