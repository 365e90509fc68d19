using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Client;
using BfsDrive.Chunks.Writing;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Reserves slots ahead of their use, and stores chunks in them (docs/internals/chunks.md).</summary>
/// <param name="self">The credentials of operations without a caller.</param>
/// <param name="softTimeoutMicros">After this an upload counts as failed; 0: only when it gives up.</param>
internal sealed class ChunkWriter(ChunkClient client, RpcClient rpc, Credentials self, BackgroundWork work,
    long softTimeoutMicros, Func<long> nowMicros, Action<TimeSpan, Action> after)
{
    /// <summary>An older reservation might expire during its upload.</summary>
    private const long MaxAgeMicros = ChunkWire.ReservationNanos / 1000 / 4;

    /// <summary>For how long data goes to pages after a refusal, and after an upload has failed.</summary>
    private const long RefusalMicros = 1_000_000, FailureMicros = 3_000_000;

    private const int MinBatch = 4;

    /// <summary>The replicas end a client's oldest reservations if it has too many.</summary>
    private const int MaxKept = 2 * ChunkWire.MaxReserved;

    /// <summary>If the next Reserve follows within this time, it asks for twice as many slots.</summary>
    private const long BusyMicros = 2_000_000;

    private readonly Queue<(ChunkReservation Reservation, long Micros)> _reserved = new();
    private bool _isReserving;
    private int _batch;
    private long _lastBatchMicros = long.MinValue / 2;
    private long _pausedUntilMicros = long.MinValue;

    /// <summary>Posted when a Reserve has its result.</summary>
    public EventQueue<Unit> Reservations { get; } = new();

    /// <summary>False for a while after the replicas have declined or failed to store chunks.</summary>
    public bool MayStore => nowMicros() >= _pausedUntilMicros;

    /// <summary>The last Reserve has succeeded, so it is worth holding data back until it fills a window.</summary>
    public bool IsExpectedToStore { get; private set; }

    /// <summary>The number of data fragments in the last reservation's layout; 0 before the first.</summary>
    public int DataFragments { get; private set; }

    /// <inheritdoc cref="ChunkClient.UploadWindow"/>
    public int Window => client.UploadWindow;

    public bool HasReservation
    {
        get
        {
            while (_reserved.TryPeek(out var oldest) && nowMicros() - oldest.Micros > MaxAgeMicros)
            {
                _reserved.Dequeue();
            }
            return _reserved.Count > 0;
        }
    }

    /// <summary>Asks for slots if few are left.</summary>
    public void Reserve()
    {
        if (!_isReserving && MayStore && (!HasReservation || _reserved.Count < _batch / 2))
        {
            work.Start(ReserveAsync());
        }
    }

    /// <summary>Stores a chunk in a reserved slot, if there is one.</summary>
    /// <returns>The arguments of its Attach, with offset 0; null if the data must go to pages instead.</returns>
    public async ValueTask<ChunkAttachment?> StoreAsync(int bytes, ChunkSource source)
    {
        if (!HasReservation)
        {
            return null;
        }
        ChunkReservation slot = _reserved.Dequeue().Reservation;
        Reserve();
        if (await UploadAsync(slot, bytes, source) is { } chunk)
        {
            return new ChunkAttachment(Offset: 0, Flags: 0, slot.Slot, slot.Nanos, bytes, chunk);
        }
        // The other reservations may have ended too, and each failed upload would cost another pause.
        _reserved.Clear();
        Pause(FailureMicros);
        return null;
    }

    /// <summary>An Attach has failed.</summary>
    public void NoteRefusal(Errno status)
    {
        if (status == Errno.EAGAIN)
        {
            // The other reservations have probably ended too, by a rollback or a change of the layout.
            _reserved.Clear();
        }
        else if (status is Errno.ENOSPC or Errno.EDQUOT)
        {
            Pause(RefusalMicros);
        }
    }

    private async ValueTask<Digest?> UploadAsync(ChunkReservation slot, int bytes, ChunkSource source)
    {
        (Latch ended, Digest? stored, bool isCopied) = (new Latch(), null, false);
        client.Store(slot, bytes, content =>
        {
            source(content);
            Volatile.Write(ref isCopied, true);
        }, digest =>
        {
            stored = digest;
            ended.Set();
        });
        if (softTimeoutMicros > 0)
        {
            after(TimeSpan.FromMicroseconds(softTimeoutMicros), () =>
            {
                // Until the data is copied, another thread needs the caller's buffers, so we cannot give up.
                if (Volatile.Read(ref isCopied))
                {
                    ended.Set();
                }
            });
        }
        await ended.WaitAsync();
        return stored;
    }

    private void Pause(long micros) => (_pausedUntilMicros, IsExpectedToStore) = (nowMicros() + micros, false);

    private async ValueTask ReserveAsync()
    {
        long askedMicros = nowMicros();
        _batch = askedMicros - _lastBatchMicros < BusyMicros ? Math.Min(2 * _batch, ChunkWire.MaxReserved) : MinBatch;
        _lastBatchMicros = askedMicros;
        _ = await ReserveNowAsync(_batch);
    }

    /// <summary>Asks for slots, also during a pause.</summary>
    public async ValueTask<Errno> ReserveNowAsync(int count = 1)
    {
        _isReserving = true;
        OpBuffer buffer = rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.Reserve, self);
        writer.U8((byte)count);
        InvokeResult result = await rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: false, buffer.Body);
        WireReader reader = buffer.Result(result);
        (int dataFragments, long nanos) = (reader.U8(), reader.I64());
        IsExpectedToStore = result.Status == Errno.Ok && reader.Remaining > 0;
        if (IsExpectedToStore && dataFragments != DataFragments)
        {
            // The slots of the former layout can no longer be attached.
            _reserved.Clear();
            DataFragments = dataFragments;
        }
        while (IsExpectedToStore && reader.Remaining > 0)
        {
            _reserved.Enqueue((new ChunkReservation(reader.U32(), dataFragments, nanos), nowMicros()));
        }
        while (_reserved.Count > MaxKept)
        {
            _reserved.Dequeue();
        }
        rpc.Return(buffer);
        if (!IsExpectedToStore)
        {
            Pause(RefusalMicros);
        }
        Errno status = result.Status == Errno.Ok && !IsExpectedToStore ? Errno.ENOSPC : result.Status;
        _isReserving = false;
        Reservations.Post(default);
        return status;
    }
}
