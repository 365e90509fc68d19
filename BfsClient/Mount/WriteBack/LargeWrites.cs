using BfsClient.Mount.Rpc;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Sends runs of adjoining writes that are too long for an ordinary operation, as chunks or as bulk Writes. Only a few
/// of each kind are in flight, so files take turns. A bulk request beyond the client's limit would block all operations
/// behind it.
/// </summary>
/// <param name="leases">Sends the mutations, fenced by the locks on their files.</param>
/// <param name="carriesBulk">Whether bulk requests are available. It is asked before each operation, because the answer
/// may change while data is queued.</param>
/// <param name="chunks">Null if the mount stores none.</param>
internal sealed class LargeWrites(LockLeases leases, Func<bool> carriesBulk, ChunkWriter? chunks)
{
    private readonly List<OpenInode> _waiting = [];
    private int _bulkInFlight;
    private int _chunksInFlight;

    public bool AreInFlight => _bulkInFlight + _chunksInFlight > 0;

    /// <inheritdoc cref="ChunkWriter.IsExpectedToStore"/>
    public bool ExpectsChunks => chunks is { IsExpectedToStore: true };

    /// <summary>
    /// Whether a file's writer must wait for its backlog to drain. The writer of a locked file never waits for other
    /// files' large writes, because a return of the delegation waits for the kernel to write that file's dirty pages.
    /// </summary>
    public static bool MustStall(OpenInode inode) =>
        (inode.Locked is null || inode.Writes.HasBulkInFlight) && inode.Writes.IsBacklogged;

    public BulkPolicy? BulkPolicyFor(OpenInode inode)
    {
        bool mayStart = _bulkInFlight < BulkLimits.MaxInFlight;
        return inode.Writes.IsEmpty || MustPass(inode, mayStart) || !carriesBulk() ? null
            : new BulkPolicy(mayStart, leases.Holds(inode.Handle));
    }

    public ChunkPolicy? ChunkPolicyFor(OpenInode inode)
    {
        if (inode.Writes.IsEmpty || chunks is not { MayStore: true })
        {
            return null;
        }
        bool mayStart = _chunksInFlight < chunks.Window && chunks.HasReservation;
        return MustPass(inode, mayStart) ? null
            : new ChunkPolicy(mayStart, chunks.IsExpectedToStore, inode.Cached.Last.SizeBytes);
    }

    /// <summary>
    /// Reserves slots once a file has a long sequential run. A slow writer never has enough data queued to trigger a
    /// reservation otherwise.
    /// </summary>
    public void NoteWrite(OpenInode inode)
    {
        if (inode.Writes.IsLongSequence)
        {
            chunks?.Reserve();
        }
    }

    /// <summary>A file has sent what it could. If a run is left, the file waits for its turn.</summary>
    public void NoteSent(OpenInode inode)
    {
        if (inode.Writes.WaitsForBulk && !_waiting.Contains(inode))
        {
            _waiting.Add(inode);
        }
        if (inode.Writes.WaitsForChunk)
        {
            chunks!.Reserve();
        }
    }

    /// <summary>The files that wait for their turns, the earliest first.</summary>
    public OpenInode[] ListWaiting() => [.. _waiting];

    /// <summary>Ends a file's wait if there is room for its run.</summary>
    public bool TryTakeTurn(OpenInode inode)
    {
        bool hasRoom = inode.Writes.WaitsForChunk
            ? _chunksInFlight < chunks!.Window || !chunks.MayStore : _bulkInFlight < BulkLimits.MaxInFlight;
        return hasRoom && _waiting.Remove(inode);
    }

    /// <param name="hasRoom">Called if another upload may start before this write has its result.</param>
    public ValueTask<Errno> SendAsync(OpenInode inode, WriteOrder.Turn turn, WriteMutation write, Action hasRoom) =>
        write.Bundle.IsChunk ? SendChunkAsync(inode, turn, write.Bundle, hasRoom) : SendBulkAsync(inode, turn, write);

    /// <summary>
    /// Whether a locked file that is being flushed must use ordinary Writes instead of waiting for its turn. A return
    /// of the delegation flushes locked files, and other files' large writes may be blocked by a mount that is dead or
    /// waits for that return.
    /// </summary>
    private static bool MustPass(OpenInode inode, bool mayStart) =>
        !mayStart && inode is { Locked: not null, Writes: { IsAwaited: true, HasBulkInFlight: false } };

    /// <summary>Data that cannot be stored or attached as a chunk goes to pages.</summary>
    private async ValueTask<Errno> SendChunkAsync(OpenInode inode, WriteOrder.Turn turn, WriteBundle bundle,
        Action hasRoom)
    {
        WriteOrder order = inode.Writes.Order!;
        _chunksInFlight++;
        Errno error = Errno.EAGAIN;
        if (await chunks!.StoreAsync(bundle.DataBytes, bundle.CopyTo) is { } chunk)
        {
            if (order.MustWait(turn, WriteOrder.Need.Sent))
            {
                // One slow upload must not hold up the next ones. Dirty data bounds the chunks that wait.
                _chunksInFlight--;
                hasRoom();
                _ = await order.WaitAsync(turn, WriteOrder.Need.Sent);
                _chunksInFlight++;
            }
            error = await order.SendAsync(turn, new WriteMutation(bundle, chunk) { Delivery = Delivery.Background });
            chunks.NoteRefusal(error);
        }
        if (error is Errno.EAGAIN or Errno.EBUSY or Errno.ENOSPC or Errno.EDQUOT)
        {
            error = await SendPiecesAsync(inode, turn, bundle);
        }
        _chunksInFlight--;
        return error;
    }

    /// <summary>
    /// A bulk Write fails as a whole, so after ENOSPC or EDQUOT its pieces are sent again separately.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> SendBulkAsync(OpenInode inode, WriteOrder.Turn turn, WriteMutation write)
    {
        _bulkInFlight++;
        Errno error = await inode.Writes.Order!.SendAsync(turn, write);
        if (error is Errno.ENOSPC or Errno.EDQUOT)
        {
            error = await SendPiecesAsync(inode, turn, write.Bundle);
        }
        _bulkInFlight--;
        return error;
    }

    /// <summary>
    /// Sends a run as ordinary Writes, once the operations that it follows have ended. Its pieces are in flight
    /// together, under their own <see cref="WriteOrder"/>.
    /// </summary>
    private async ValueTask<Errno> SendPiecesAsync(OpenInode inode, WriteOrder.Turn turn, WriteBundle bundle)
    {
        Errno error = await inode.Writes.Order!.WaitAsync(turn, WriteOrder.Need.Done);
        if (error != Errno.Ok)
        {
            return error;
        }
        WriteOrder order = new(inode, leases);
        foreach (Task<Errno> result in bundle.Pieces.ConvertAll(piece => SendPieceAsync(order, piece)))
        {
            if (await result is not Errno.Ok and var failure)
            {
                error = failure;
            }
        }
        return error;
    }

    private static async Task<Errno> SendPieceAsync(WriteOrder order, WritePiece piece)
    {
        WriteBundle single = new();
        single.TryAdd(piece);
        WriteOrder.Turn turn = order.Begin(single);
        Errno error = await order.SendAsync(turn, new WriteMutation(single));
        order.End(turn, error);
        return error;
    }
}
