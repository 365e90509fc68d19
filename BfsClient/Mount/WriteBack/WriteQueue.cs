using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsCore;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Whether and when a file's adjoining pieces are sent in bulk Writes.</summary>
/// <param name="MayStart">Fewer bulk requests are in flight than a client may have.</param>
/// <param name="IsHeld">The file is delegated, so small writes to it may need no round trip.</param>
internal readonly record struct BulkPolicy(bool MayStart, bool IsHeld);

/// <summary>Whether and when a run that begins a window is stored as a chunk.</summary>
/// <param name="MayStart">A slot is reserved, and there is room for another upload.</param>
/// <param name="Waits">A large file's run waits until it fills its window, however the last write has ended.</param>
/// <param name="SizeBytes">The file's last known size.</param>
internal readonly record struct ChunkPolicy(bool MayStart, bool Waits, ulong SizeBytes);

/// <summary>
/// One file's dirty data, in the order of the writes. It decides what may be sent next; <see cref="WriteBuffer"/> sends
/// it. Overlapping pieces are never in flight together, and <see cref="WriteOrder"/> orders those that extend the file.
/// <para>
/// Invariant: the first <c>_inFlight</c> pieces are in flight and do not change, and the others are unsent. The held
/// patch, if any, is newer than all of them.
/// </para>
/// </summary>
internal sealed class WriteQueue
{
    public const byte AppendFlag = 1;
    public const byte KeepSetIdFlag = 2;

    /// <summary>
    /// Marks a patch: plaintext for an encrypted file, within one block unless it appends. This flag is never sent.
    /// </summary>
    public const byte PatchFlag = 128;

    /// <summary>Operations in flight per file; leaves slots of the client to other files and calls.</summary>
    public const int MaxOperations = 16;

    /// <summary>A shorter run would not be a bulk request.</summary>
    private const int MinBulkBytes = Limits.MaxOperationBytes;

    /// <summary>Under the delegation, a shorter run is sent as predicted Writes, which saves two round trips.</summary>
    private const int MinUnpredictedBytes = 512 * 1024;

    /// <summary>After this many bytes of sequential writes, the queue expects more of them.</summary>
    private const int MinSequentialBytes = 256 * 1024;

    /// <summary>Each piece that appends to an encrypted file takes a round trip.</summary>
    private const int MaxWaitingAppends = 4;

    private readonly List<WritePiece> _pieces = [];
    private readonly Queue<(long Number, Signal Signal)> _waiting = new();
    private long _nextNumber = 1;
    private long _dueNumber;

    // The last piece, if it is a patch that the next write may complete. Sending it now would end a run of whole
    // blocks.
    private WritePiece? _held;

    // Pieces in flight, which come first, the operations that carry them, and the bulk Writes among those.
    private int _inFlight;
    private int _operations;
    private int _bulkOperations;

    // The last TryNext found a run of appends, which waits for the operation in flight.
    private bool _waitsToAppend;

    // The end of the last write, and how much was written in order up to there.
    private ulong _end;
    private long _sequentialBytes;

    public bool IsEmpty => _pieces.Count == 0 && _held is null;

    /// <summary>A flush waits.</summary>
    public bool IsAwaited => _waiting.Count > 0;

    public bool HasBulkInFlight => _bulkOperations > 0;

    /// <summary>The last <see cref="TryNext"/> found a run to send, but no bulk request could start.</summary>
    public bool WaitsForBulk { get; private set; }

    /// <summary>The run of <see cref="WaitsForBulk"/> is to be stored as a chunk.</summary>
    public bool WaitsForChunk { get; private set; }

    /// <summary>
    /// The number of the first piece of the run that the last <see cref="TryNext"/> left to fill its window; else 0.
    /// </summary>
    public long Filling { get; private set; }

    /// <summary>
    /// The data waits to become a chunk, which a flush could prevent. A timer, a Reserve's result or the end of an
    /// upload sends it.
    /// </summary>
    public bool IsHeldForChunk => Filling != 0 || WaitsForChunk;

    /// <summary>So much was written in order that a chunk is likely to follow.</summary>
    public bool IsLongSequence => _sequentialBytes >= MinUnpredictedBytes;

    /// <summary>The sum of all writes.</summary>
    public long WrittenBytes { get; private set; }

    /// <summary>
    /// Two whole bulk Writes, or several encrypted appends, wait to be sent. Buffering more would gain nothing.
    /// </summary>
    public bool IsBacklogged => _pieces is [{ IsPatch: true, Appends: true }, ..]
        ? _inFlight > 0 && _pieces.Count - _inFlight > MaxWaitingAppends
        : (WaitsForBulk || _waitsToAppend)
            && _pieces.Skip(_inFlight).Sum(piece => piece.DataBytes) >= 2 * FileLimits.MaxBulkWriteBytes;

    /// <summary>The file was synced, so a sync is likely to follow its next write too, and can carry it.</summary>
    public bool ExpectsSync { get; set; }

    /// <summary>Of the operations in flight; null before the first.</summary>
    public WriteOrder? Order { get; set; }

    public int ErrorCount { get; private set; }

    public Errno LastError { get; private set; }

    /// <summary>
    /// The number of the piece that waits for the rest of its append; else 0. Both parts are sent together, so that no
    /// other mount's append comes between them.
    /// </summary>
    public long Incomplete { get; private set; }

    /// <summary>Adds data that lies within one frame: coalesced with a piece if possible, else as a new one.</summary>
    /// <param name="mayWait">It is sent only after <see cref="MarkDue"/>.</param>
    /// <param name="mayContinue">More of this append may follow. The data starts a new piece, so that the rest fits,
    /// and that piece is <see cref="Incomplete"/>.</param>
    /// <returns>The growth of the dirty data, which excludes overwritten bytes.</returns>
    public int Add(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, bool mayWait,
        bool mayContinue, Stack<WritePiece> pool)
    {
        ReleaseHeld();
        Incomplete = mayContinue ? _nextNumber : 0;
        // Between whole encrypted blocks there may be one that was written in patches.
        bool skipsPatches = (flags & EncryptedBlocks.WriteFlag) != 0 && offset == _end + EncryptedBlocks.StoredBytes;
        bool follows = (offset == _end || skipsPatches) && (flags & AppendFlag) == 0;
        (_sequentialBytes, _end) = ((follows ? _sequentialBytes : 0) + data.Length, offset + (ulong)data.Length);
        WrittenBytes += data.Length;
        // Do not merge across a piece that overlaps the data, which would reorder the two.
        for (int i = _pieces.Count - 1; i >= _inFlight && !mayContinue; i--)
        {
            if (_pieces[i].TryMerge(file, offset, flags, data, out int grown))
            {
                _pieces[i].MayWait |= mayWait;
                return grown;
            }
            if (_pieces[i].Overlaps(offset, data.Length) || (flags & AppendFlag) != 0)
            {
                break;
            }
        }
        if (!pool.TryPop(out WritePiece? piece))
        {
            piece = new WritePiece();
        }
        piece.Begin(file, offset, flags, data, _nextNumber++);
        piece.MayWait = mayWait;
        _pieces.Add(piece);
        return data.Length;
    }

    /// <summary>Adds a patch that does not append. It is sent once it is due, or another write follows.</summary>
    /// <inheritdoc cref="Add" path="/returns"/>
    public int HoldPatch(OpenFile file, ulong offset, byte flags, ReadOnlySpan<byte> data, Stack<WritePiece> pool)
    {
        Complete();
        WrittenBytes += data.Length;
        if (_held is not null && _held.TryMerge(file, offset, flags, data, out int grown))
        {
            return grown;
        }
        ReleaseHeld();
        _held = pool.TryPop(out WritePiece? piece) ? piece : new WritePiece();
        _held.Begin(file, offset, flags, data, _nextNumber++);
        _held.MayWait = false;
        return data.Length;
    }

    /// <summary>Removes the held patch if it covers its whole block.</summary>
    public WritePiece? TakeCompletePatch()
    {
        if (_held is not { DataBytes: EncryptedBlocks.PlainBytes } complete)
        {
            return null;
        }
        _held = null;
        return complete;
    }

    private void ReleaseHeld()
    {
        if (_held is not null)
        {
            _pieces.Add(_held);
            _held = null;
        }
    }

    /// <summary>No piece waits for its rest any more.</summary>
    public void Complete() => Incomplete = 0;

    /// <summary>Everything written so far is to be sent without waiting to coalesce.</summary>
    public void MarkDue()
    {
        ReleaseHeld();
        _dueNumber = _nextNumber - 1;
    }

    /// <summary>A piece with the short delay waits to coalesce, and no operation in flight will trigger it.</summary>
    public bool IsDelayed => _inFlight == 0 && (_held is not null || _pieces.Exists(p => !p.MayWait));

    /// <summary>
    /// Takes the next pieces to send, as many as fit in one operation.
    /// <para>
    /// While an operation is in flight, pieces coalesce until they fill the next. With none in flight, they are sent at
    /// once if the last ends within a page, as a file's last write does. Otherwise more data is likely, and they wait
    /// for <see cref="MarkDue"/>. Pieces with <see cref="WritePiece.MayWait"/> always wait for that, unless they are
    /// full. Adjoining pieces coalesce in the same way until they fill a bulk Write.
    /// </para>
    /// </summary>
    /// <param name="bundle">Empty.</param>
    /// <param name="bulk">Null if there are no bulk requests.</param>
    /// <param name="chunks">Null if there are no chunks.</param>
    public bool TryNext(WriteBundle bundle, BulkPolicy? bulk, ChunkPolicy? chunks = null)
    {
        WaitsForBulk = WaitsForChunk = _waitsToAppend = false;
        Filling = 0;
        if (_inFlight == _pieces.Count && _held?.Offset % ChunkWire.WindowBytes == EncryptedBlocks.HeaderBytes
            && _held!.Offset == _end + EncryptedBlocks.HeaderBytes
            && chunks is { Waits: true } && _sequentialBytes >= MinSequentialBytes)
        {
            Filling = _held.Number;
        }
        if (_operations == MaxOperations || _inFlight == _pieces.Count)
        {
            return false;
        }
        bool expectsMore = _inFlight > 0 || _pieces[^1].EndsWithPage || ExpectsSync;
        if (chunks is { } storing && _pieces[_inFlight].BeginsWindow)
        {
            (int end, int bytes) = FindRun(endsWithWindow: true);
            bool fills = storing.Waits && _sequentialBytes >= MinSequentialBytes;
            if ((expectsMore || fills) && MayGrow(end, bytes) && (bulk is not null || fills))
            {
                Filling = fills ? _pieces[_inFlight].Number : 0;
                return false;
            }
            if (IsWorthChunk(_pieces[_inFlight].Offset, bytes, storing.SizeBytes))
            {
                bundle.IsChunk = TryTakeRun(bundle, end, storing.MayStart);
                WaitsForChunk = WaitsForBulk;
                return bundle.IsChunk;
            }
        }
        if (bulk is { } policy)
        {
            (int end, int bytes) = FindRun(endsWithWindow: chunks is not null);
            if (expectsMore && MayGrow(end, bytes) && !(chunks is not null && _pieces[^1].EndsWindow))
            {
                return false;
            }
            (end, bytes) = WithoutPartialBlock(end, bytes);
            if (IsWorthBulk(end, bytes, policy.IsHeld))
            {
                return TryTakeRun(bundle, end, policy.MayStart);
            }
        }
        bool coalesces = expectsMore && !FillsOperation();
        while (_inFlight < _pieces.Count && IsDue(_pieces[_inFlight], coalesces, bundle)
            && (chunks is null || bundle.IsEmpty || !MayBeginChunk(_pieces[_inFlight], bundle))
            && bundle.TryAdd(_pieces[_inFlight]))
        {
            _inFlight++;
        }
        if (bundle.IsEmpty)
        {
            return false;
        }
        _operations++;
        return true;
    }

    /// <summary>A small file costs less in pages, where its write may be predicted.</summary>
    public static int MinChunkBytesAt(ulong offset) => offset == 0 ? MinUnpredictedBytes : MinBulkBytes;

    /// <summary>
    /// A run becomes a chunk if it fills its window, or is long enough and ends the file. Elsewhere the window may
    /// already have a longer chunk, which a shorter one cannot replace.
    /// </summary>
    private static bool IsWorthChunk(ulong offset, int bytes, ulong sizeBytes) => bytes == ChunkWire.WindowBytes
        || (offset + (ulong)bytes >= sizeBytes && bytes >= MinChunkBytesAt(offset));

    private static bool MayBeginChunk(WritePiece next, WriteBundle before) =>
        next.BeginsWindow && (next.IsFull || next.Continues(before.Pieces[^1]));

    /// <summary>Takes all pieces if none is in flight, and one ordinary operation can carry them.</summary>
    /// <param name="bundle">Empty.</param>
    public bool TryTakeAll(WriteBundle bundle)
    {
        ReleaseHeld();
        if (_inFlight > 0 || IsEmpty || !_pieces.TrueForAll(bundle.TryAdd))
        {
            bundle.Clear();
            return false;
        }
        Complete();
        (_inFlight, _operations) = (_pieces.Count, 1);
        return true;
    }

    /// <summary>Finds the next run: the unsent pieces that adjoin each other and fit one bulk Write.</summary>
    /// <returns>The index after its last piece, and its length.</returns>
    private (int End, int Bytes) FindRun(bool endsWithWindow)
    {
        (int end, int bytes) = (_inFlight, 0);
        while (end < _pieces.Count && _pieces[end].Number != Incomplete
            && (end == _inFlight || (_pieces[end].Continues(_pieces[end - 1])
                && !(endsWithWindow && _pieces[end].BeginsWindow)))
            && bytes + _pieces[end].DataBytes <= FileLimits.MaxBulkWriteBytes)
        {
            bytes += _pieces[end++].DataBytes;
        }
        return (end, bytes);
    }

    /// <summary>Whether the next write could extend the run, which is not due yet.</summary>
    private bool MayGrow(int end, int bytes) =>
        end == _pieces.Count && bytes < FileLimits.MaxBulkWriteBytes && _pieces[_inFlight].Number > _dueNumber;

    /// <summary>The replicas count a Write's blocks from its end, so a partial last block goes separately.</summary>
    private (int End, int Bytes) WithoutPartialBlock(int end, int bytes)
    {
        while (end > _inFlight && _pieces[end - 1] is { Appends: false, EndsWithPage: false })
        {
            bytes -= _pieces[--end].DataBytes;
        }
        return (end, bytes);
    }

    private bool IsWorthBulk(int end, int bytes, bool isHeld) => bytes >= MinBulkBytes
        && !(isHeld && bytes < MinUnpredictedBytes && _pieces[end - 1].End <= BlockPrediction.MaxWrittenBytes);

    /// <returns>False if the run must wait: for a piece in flight that it overlaps, or for a bulk slot.</returns>
    private bool TryTakeRun(WriteBundle bundle, int end, bool mayStart)
    {
        ReadOnlySpan<WritePiece> run = CollectionsMarshal.AsSpan(_pieces)[_inFlight..end];
        foreach (WritePiece piece in run)
        {
            if (ConflictsWithSent(piece, _inFlight))
            {
                _waitsToAppend = piece.Appends;
                return false;
            }
        }
        if (!mayStart)
        {
            WaitsForBulk = true;
            return false;
        }
        foreach (WritePiece piece in run)
        {
            bundle.AddToRun(piece);
        }
        (_inFlight, _operations, _bulkOperations) = (end, _operations + 1, _bulkOperations + 1);
        return true;
    }

    private bool FillsOperation()
    {
        int bytes = 0;
        for (int i = _inFlight; i < _pieces.Count; i++)
        {
            bytes += _pieces[i].DataBytes;
            if (bytes >= FileLimits.MaxTransferBytes || i - _inFlight + 1 >= FileLimits.MaxParts)
            {
                return true;
            }
        }
        return false;
    }

    /// <param name="bundle">The operation being filled. A patch is applied after its pieces, so it need not wait for
    /// them.</param>
    private bool IsDue(WritePiece next, bool coalesces, WriteBundle bundle) => next.Number != Incomplete
        && (next.Number <= _dueNumber || next.IsFull || !(coalesces || next.MayWait))
        && !ConflictsWithSent(next, next.IsPatch ? _inFlight - bundle.Pieces.Count : _inFlight);

    /// <summary>An operation has its result.</summary>
    public void Remove(WriteBundle bundle, Errno error)
    {
        foreach (WritePiece piece in bundle.Pieces)
        {
            int at = _pieces.IndexOf(piece);
            BfsAssert.That(at >= 0 && at < _inFlight);
            _pieces.RemoveAt(at);
            _inFlight--;
        }
        _operations--;
        if (bundle.IsBulk)
        {
            _bulkOperations--;
        }
        if (error != Errno.Ok)
        {
            Fail(error);
        }
    }

    /// <summary>Records an error for the next close or fsync: data was lost, or may have been.</summary>
    public void Fail(Errno error) => (ErrorCount, LastError) = (ErrorCount + 1, error);

    /// <summary>
    /// Returns the last error for reporting to a program, and allows writes beyond the failed one again.
    /// </summary>
    public Errno ReportError()
    {
        Order?.ForgetFailure();
        return LastError;
    }

    /// <summary>A signal for when all writes so far have their results; null if they have.</summary>
    public Signal? WhenDone()
    {
        if (IsEmpty)
        {
            return null;
        }
        Complete();
        ReleaseHeld();
        var signal = Signal.Rent();
        _waiting.Enqueue((_nextNumber - 1, signal));
        return signal;
    }

    /// <summary>The next signal that is due. One at a time, since a waiter that resumes may write again.</summary>
    public Signal? TakeDue()
    {
        long done = _pieces.Count == 0 ? long.MaxValue : _pieces[0].Number - 1;
        if (_waiting.TryPeek(out (long Number, Signal Signal) first) && first.Number <= done)
        {
            return _waiting.Dequeue().Signal;
        }
        return null;
    }

    private bool ConflictsWithSent(WritePiece piece, int count)
    {
        for (int i = 0; i < count; i++)
        {
            if (_pieces[i].Conflicts(piece))
            {
                return true;
            }
        }
        return false;
    }
}
