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
internal sealed class WriteBehind(LockLeases leases, BackgroundWork work, Action<Node, uint> settled,
    Action<TimeSpan, Action> after)
{
    /// <summary>How long data waits for more to join it.</summary>
    private static readonly TimeSpan GatherTime = TimeSpan.FromMilliseconds(2);

    /// <summary>How long it waits when a file is written out of order, and nothing needs it at the replicas.</summary>
    private static readonly TimeSpan LongGatherTime = TimeSpan.FromMilliseconds(100);

    /// <summary>Most bytes acknowledged and not yet executed, over all files.</summary>
    public const int MaxOutstandingBytes = 16 << 20;

    /// <summary>The same for a while after a sync has waited for others' files, as the next one will.</summary>
    private const int MaxOutstandingBesideSyncs = 1 << 20;

    private static readonly TimeSpan SyncsTime = TimeSpan.FromSeconds(1);

    private readonly Stack<WritePiece> _pool = new();
    private readonly Stack<WriteBundle> _bundles = new();
    private readonly Queue<Signal> _waitingForRoom = new();
    private readonly HashSet<Node> _held = [];
    private readonly HashSet<Node> _heldLong = [];
    private readonly HashSet<Node> _written = [];
    private int _recentSyncs;

    public long OutstandingBytes { get; private set; }

    private bool HasRoom => OutstandingBytes <= (_recentSyncs > 0 ? MaxOutstandingBesideSyncs : MaxOutstandingBytes);

    /// <summary>Takes a copy of the data and sends what can be sent.</summary>
    /// <param name="mayWait">Nothing needs the data at the replicas soon.</param>
    /// <param name="mayContinue">The data is less than a page, and may be the first part of an append.</param>
    public void Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayWait, bool mayContinue)
    {
        WriteQueue queue = file.Node.Writes;
        while (data.Length > 0)
        {
            // What is appended at once stays together, wherever it comes to lie.
            ulong within = (flags & WriteQueue.AppendFlag) != 0 ? 0 : offset % FileLimits.MaxTransferBytes;
            int toFrameEnd = FileLimits.MaxTransferBytes - (int)within;
            int count = Math.Min(data.Length, toFrameEnd);
            _written.Add(file.Node);
            OutstandingBytes += queue.Add(file, offset, flags, data[..count], mayWait, mayContinue, _pool);
            data = data[count..];
            offset += (ulong)count;
        }
        if (mayContinue)
        {
            AwaitRest(file.Node, queue.Incomplete);
        }
        // Not before all is queued: a piece that is answered at once would seem to be the last.
        Send(file.Node);
        if (mayWait)
        {
            HoldLong(file.Node);
        }
        else
        {
            Hold(file.Node);
        }
    }

    private void AwaitRest(Node node, long piece) => after(LongGatherTime, () =>
    {
        if (node.Writes.Incomplete == piece)
        {
            node.Writes.Complete();
            Urge(node);
        }
    });

    private void Hold(Node node)
    {
        if (node.Writes.IsHeld && _held.Add(node) && _held.Count == 1)
        {
            after(GatherTime, SendHeld);
        }
    }

    private void HoldLong(Node node)
    {
        if (_heldLong.Add(node) && _heldLong.Count == 1)
        {
            after(LongGatherTime, SendHeldLong);
        }
    }

    /// <summary>What was written to the node waits for nothing any more.</summary>
    public void Urge(Node node)
    {
        if (!node.Writes.IsEmpty)
        {
            node.Writes.Urge();
            Send(node);
        }
    }

    /// <summary>Waits until the outstanding data is within its bound.</summary>
    public ValueTask WhenRoomAsync()
    {
        if (HasRoom && _waitingForRoom.Count == 0)
        {
            return default;
        }
        // Held data does not go by itself.
        SendHeldLong();
        var signal = Signal.Rent();
        _waitingForRoom.Enqueue(signal);
        return signal.Task;
    }

    /// <summary>Waits until everything written to the node so far has its result, sending the rest at once.</summary>
    public ValueTask DrainAsync(Node node)
    {
        Signal? signal = node.Writes.WhenDone();
        if (signal is null)
        {
            return default;
        }
        ValueTask done = signal.Task;
        Urge(node);
        return done;
    }

    /// <summary>The same for all nodes, before a sync.</summary>
    /// <param name="own">What is synced, if that is one file.</param>
    /// <returns>The error of a write that has failed meanwhile.</returns>
    public async ValueTask<Errno> DrainAllAsync(Node? own)
    {
        (Node Node, int Errors, Task Drained)[] waits =
            [.. _written.ToArray().Select(node => (node, node.Writes.ErrorCount, DrainAsync(node).AsTask()))];
        if (waits.Any(wait => wait.Node != own && !wait.Drained.IsCompleted))
        {
            _recentSyncs++;
            after(SyncsTime, () => _recentSyncs--);
        }
        Errno error = Errno.Ok;
        foreach ((Node node, int errors, Task drained) in waits)
        {
            await drained;
            error = node.Writes.ErrorCount == errors ? error : node.Writes.LastError;
        }
        return error;
    }

    private void SendHeld()
    {
        Node[] nodes = [.. _held];
        _held.Clear();
        Array.ForEach(nodes, Urge);
    }

    private void SendHeldLong()
    {
        Node[] nodes = [.. _heldLong];
        _heldLong.Clear();
        Array.ForEach(nodes, Urge);
    }

    private void Send(Node node)
    {
        WriteBundle bundle = Bundle();
        while (node.Writes.TryNext(bundle))
        {
            work.Start(SendAsync(node, bundle));
            bundle = Bundle();
        }
        _bundles.Push(bundle);
    }

    private WriteBundle Bundle() => _bundles.TryPop(out WriteBundle? bundle) ? bundle : new WriteBundle();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(Node node, WriteBundle bundle)
    {
        uint setId = node.SetId;
        Errno error = await leases.ChangeAsync(node, new DataWriting(bundle), call: null);
        node.Writes.Remove(bundle, error);
        _ = node.Writes.IsEmpty && _written.Remove(node);
        OutstandingBytes -= bundle.DataBytes;
        bundle.Recycle(_pool);
        _bundles.Push(bundle);
        Send(node);
        Hold(node);
        settled(node, setId);
        while (node.Writes.TryTakeDue(out Signal due))
        {
            due.Set();
        }
        while (HasRoom && _waitingForRoom.TryDequeue(out Signal? room))
        {
            room.Set();
        }
    }
}
