using System.Buffers.Binary;
using System.Threading.Tasks.Sources;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Messages;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>
/// A queue and timeouts in front of a client that takes a bounded number of operations. The others wait in FIFO order,
/// behind those that have priority. With a soft timeout, an operation without a timely result fails with EIO, and its
/// late result is ignored. Its slot stays busy until that result arrives, since the client never gives up.
/// </summary>
internal abstract class SlotInvoker : IRpcInvoker
{
    private readonly List<Slot> _slots = [];
    private readonly Stack<int> _freeSlots = new();
    private readonly Queue<Ticket> _queue = new();
    private readonly Queue<Ticket> _priorityQueue = new();
    private readonly Queue<Ticket> _deadlines = new();
    private readonly Stack<Invocation> _pool = new();
    private readonly Func<long> _nowMicros;
    private readonly Action<TimeSpan, Action> _after;
    private long _timeoutMicros;
    private bool _timerSet;
    private bool _sendingQueued;
    private int _urgent;

    /// <param name="timeoutMicros">After this an operation fails with EIO; 0: no timeout.</param>
    protected SlotInvoker(EventLoop loop, long timeoutMicros)
        : this(() => loop.Now.MonotonicMicros, loop.AddTimer, timeoutMicros)
    {
    }

    protected SlotInvoker(Func<long> nowMicros, Action<TimeSpan, Action> after, long timeoutMicros)
    {
        (_nowMicros, _after, _timeoutMicros) = (nowMicros, after, timeoutMicros);
    }

    public int Outstanding { get; private set; }

    /// <summary>How many results have arrived.</summary>
    internal long Completions { get; private set; }

    /// <summary>The operations in flight whose results wait for the replicas' disks.</summary>
    internal int DurableOutstanding => _slots.Count(slot => slot.Invocation?.Kind == RequestKind.Durable);

    /// <summary>A caller waits for a result that is due soon; durable operations take longer.</summary>
    protected bool IsAwaited => _urgent > 0;

    /// <summary>
    /// May start to hash an operation's blocks on another thread. The operation keeps its place in the queue meanwhile;
    /// <see cref="SendQueued"/> must follow the task's end.
    /// </summary>
    protected virtual Task<Digest[]>? BeginHashing(ReadOnlyMemory<byte> operation) => null;

    /// <summary>Sends an operation, or returns false if all slots are busy.</summary>
    /// <param name="blocks">The result of <see cref="BeginHashing"/>; empty if it started nothing.</param>
    protected abstract bool TrySubmit(ReadOnlySpan<byte> operation, RequestKind kind, long tag,
        ReadOnlySpan<Digest> blocks);

    public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null, Delivery delivery = Delivery.Normal)
    {
        if (call is { Interrupted: true })
        {
            return new(new InvokeResult(Errno.EINTR, 0));
        }
        if (!_pool.TryPop(out Invocation? invocation))
        {
            invocation = new Invocation(this);
        }
        ValueTask<InvokeResult> task = invocation.Begin(operation, readOnly, body, call, delivery);
        invocation.Hashing = BeginHashing(operation);
        Outstanding++;
        if (invocation.IsUrgent)
        {
            _urgent++;
        }
        if (_timeoutMicros > 0)
        {
            _deadlines.Enqueue(new Ticket(invocation, invocation.Generation, _nowMicros() + _timeoutMicros));
            SetTimer();
        }
        Queue<Ticket> queue = (delivery & Delivery.Priority) != 0 ? _priorityQueue : _queue;
        if (queue.Count + _priorityQueue.Count > 0 || !TrySend(invocation))
        {
            queue.Enqueue(new Ticket(invocation, invocation.Generation, 0));
        }
        return task;
    }

    public void CancelQueued(CallToken call)
    {
        foreach (Ticket ticket in _queue.ToArray())
        {
            if (ticket.IsCurrent && ticket.Invocation.Call == call)
            {
                Finish(ticket.Invocation, new InvokeResult(Errno.EINTR, 0));
            }
        }
    }

    /// <summary>To be called with every result, once for each tag that was submitted.</summary>
    protected void Complete(long tag, ReadOnlySpan<byte> result, bool isLeased = false)
    {
        int index = (int)tag;
        BfsAssert.That((uint)index < (uint)_slots.Count && _slots[index].Busy);
        Invocation? invocation = _slots[index].Invocation;
        _slots[index] = default;
        _freeSlots.Push(index);
        Completions++;
        if (invocation is not null)
        {
            Finish(invocation, Read(result, invocation.Body) with { IsLeased = isLeased });
        }
        SendQueued();
    }

    /// <summary>
    /// Fails all present and future operations with EIO, because no result will ever come. They fail from a timer, so
    /// that a caller that retries cannot starve the loop.
    /// </summary>
    protected void GiveUp()
    {
        (_timeoutMicros, _timerSet) = (1_000, false);
        _deadlines.Clear();
        foreach (Invocation invocation in _slots.Select(slot => slot.Invocation).OfType<Invocation>())
        {
            _deadlines.Enqueue(new Ticket(invocation, invocation.Generation, 0));
        }
        foreach (Ticket ticket in _priorityQueue.Concat(_queue))
        {
            _deadlines.Enqueue(ticket);
        }
        SetTimer();
    }

    private static InvokeResult Read(ReadOnlySpan<byte> result, Memory<byte> body)
    {
        if (result.Length < sizeof(int) || result.Length - sizeof(int) > body.Length)
        {
            return new InvokeResult(Errno.EIO, 0);
        }
        var status = (Errno)BinaryPrimitives.ReadInt32LittleEndian(result);
        ReadOnlySpan<byte> rest = result[sizeof(int)..];
        rest.CopyTo(body.Span);
        return new InvokeResult(status, rest.Length);
    }

    private bool TrySend(Invocation invocation)
    {
        if (invocation.Hashing is { IsCompleted: false })
        {
            return false;
        }
        if (!_freeSlots.TryPop(out int index))
        {
            index = _slots.Count;
            _slots.Add(default);
        }
        // Fill the slot first, because an unreplicated service may complete the operation inside TrySubmit.
        _slots[index] = new Slot(invocation);
        invocation.SlotIndex = index;
        if (TrySubmit(invocation.Operation.Span, invocation.Kind, index, invocation.Hashing?.Result))
        {
            return true;
        }
        invocation.SlotIndex = -1;
        _slots[index] = default;
        _freeSlots.Push(index);
        return false;
    }

    /// <summary>Sends queued operations while there are free slots; also runs after every completion.</summary>
    protected void SendQueued()
    {
        if (_sendingQueued)
        {
            return;
        }
        _sendingQueued = true;
        while ((_priorityQueue.Count > 0 ? _priorityQueue : _queue) is var queue && queue.TryPeek(out Ticket ticket)
            && (!ticket.IsCurrent || TrySend(ticket.Invocation)))
        {
            queue.Dequeue();
        }
        _sendingQueued = false;
    }

    private void Finish(Invocation invocation, InvokeResult result)
    {
        Outstanding--;
        if (invocation.IsUrgent)
        {
            _urgent--;
        }
        if (invocation.SlotIndex >= 0 && _slots[invocation.SlotIndex].Invocation == invocation)
        {
            _slots[invocation.SlotIndex] = new Slot(null) { Abandoned = true };
        }
        invocation.End(result);
    }

    private void SetTimer()
    {
        if (!_timerSet && _deadlines.TryPeek(out Ticket first))
        {
            _timerSet = true;
            long waitMicros = Math.Max(0, first.DeadlineMicros - _nowMicros());
            _after(TimeSpan.FromMicroseconds(waitMicros), OnTimer);
        }
    }

    private void OnTimer()
    {
        _timerSet = false;
        long now = _nowMicros();
        while (_deadlines.TryPeek(out Ticket ticket) && (!ticket.IsCurrent || ticket.DeadlineMicros <= now))
        {
            _deadlines.Dequeue();
            if (ticket.IsCurrent)
            {
                Finish(ticket.Invocation, new InvokeResult(Errno.EIO, 0));
            }
        }
        SetTimer();
    }

    /// <summary>Indexed by the client's tag; busy without an invocation after a timeout.</summary>
    private readonly record struct Slot(Invocation? Invocation)
    {
        public bool Abandoned { get; init; }

        public bool Busy => Invocation is not null || Abandoned;
    }

    /// <summary>Refers to one use of a pooled invocation, whose generation grows when that ends.</summary>
    private readonly record struct Ticket(Invocation Invocation, long Generation, long DeadlineMicros)
    {
        public bool IsCurrent => Invocation.Generation == Generation;
    }

    private sealed class Invocation(SlotInvoker owner) : IValueTaskSource<InvokeResult>
    {
        private ManualResetValueTaskSourceCore<InvokeResult> _source;

        public ReadOnlyMemory<byte> Operation { get; private set; }
        public Memory<byte> Body { get; private set; }
        public RequestKind Kind { get; private set; }
        public bool IsUrgent { get; private set; }
        public CallToken? Call { get; private set; }
        public Task<Digest[]>? Hashing { get; set; }
        public int SlotIndex { get; set; }
        public long Generation { get; private set; }

        public ValueTask<InvokeResult> Begin(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
            CallToken? call, Delivery delivery)
        {
            (Operation, Body, Call) = (operation, body, call);
            RequestKind ordered = (delivery & Delivery.Durable) != 0 ? RequestKind.Durable : RequestKind.Ordered;
            Kind = readOnly ? RequestKind.ReadOnly : ordered;
            IsUrgent = (delivery & (Delivery.Background | Delivery.Durable)) == 0;
            SlotIndex = -1;
            return new ValueTask<InvokeResult>(this, _source.Version);
        }

        public void End(InvokeResult result)
        {
            Generation++;
            (Operation, Body, Call, Hashing) = (default, default, null, null);
            _source.SetResult(result);
        }

        public InvokeResult GetResult(short token)
        {
            InvokeResult result = _source.GetResult(token);
            _source.Reset();
            owner._pool.Push(this);
            return result;
        }

        public ValueTaskSourceStatus GetStatus(short token) => _source.GetStatus(token);

        public void OnCompleted(Action<object?> continuation, object? state, short token,
            ValueTaskSourceOnCompletedFlags flags) => _source.OnCompleted(continuation, state, token, flags);
    }
}
