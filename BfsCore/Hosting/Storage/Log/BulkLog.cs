using BfsCore.Replication;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// The vote log as the engine sees it, while the blocks of bulk requests go to the image instead
/// (docs/internals/state.md, "Bulk data"). Without such requests it only passes calls on.
/// </summary>
internal sealed class BulkLog : IBulkLog, IDisposable
{
    /// <summary>How long a sync waits for staged payloads to be executed, before it writes them twice.</summary>
    public const long MaxSyncDelayMillis = 100;

    private readonly IStorageSystem _system;
    private readonly VoteLogFile _log;
    private readonly StateFile _state;
    private readonly Spool _spool;
    private readonly BulkStore _store;
    private readonly Lock _posting = new();
    private Action<Action>? _post;
    private BulkReplay? _replay;

    // Sync requests that wait for the payloads up to a serial, and those passed on, with the number that they got.
    private readonly Queue<(long Number, long Serial)> _delayed = new();
    private readonly Queue<(long Number, long Passed)> _passed = new();
    private long _requested;
    private long _synced;

    /// <summary>For the next record.</summary>
    private BulkStub? _stub;

    /// <summary>Appends go to a new generation only, which may be abandoned.</summary>
    private bool _isBeginning;
    private Digest _lastExecuted;

    /// <summary>The checkpoint of an image that was not this log's at the start.</summary>
    private readonly SeqNum? _foreignImage;

    /// <param name="post">Runs an action on the replica's thread, from any thread.</param>
    public BulkLog(IStorageSystem system, string directory, BulkOptions options, VoteLogFile log, BulkReplay replay,
        StateFile state, Action<Action> post)
    {
        (_system, _log, _replay, _state, _post) = (system, log, replay, state, post);
        MinBlocks = options.MinBlocks;
        _spool = new Spool(system, directory);
        _store = new BulkStore(system, options, log, state, _spool, () => Post(OnWriteFailed));
        try
        {
            replay.Restore(state, _spool, _store);
        }
        catch
        {
            Dispose();
            throw;
        }
        _foreignImage = replay.LacksImage ? state.SavedCheckpoint : null;
        (state.Tenant, state.State.Operation.Executed, log.BeforeSync) = (_store, OnExecuted, _store.TrySyncPlaced);
        state.Shared.Failed = failure =>
        {
            log.MarkTailAsLost();
            log.SyncFailed?.Invoke(failure);
        };
    }

    public int MinBlocks { get; }

    public bool IsShortOfSpace => _log.KeptBytes <= VoteLogFile.ReserveBytes;

    public long Bytes => _log.Bytes;

    /// <summary>With the bulk data that a start would read.</summary>
    public long ReplayBytes => _log.Bytes + _store.PlacedBytes;

    public long PlacedSinceSaveBytes => _store.BytesSinceSave;

    /// <summary>The log refers to an image that may yet be put back, so it must stay until the next save.</summary>
    public bool LacksImage => _foreignImage == _state.SavedCheckpoint;

    public long Synced
    {
        get
        {
            ReapSyncs();
            return _synced;
        }
    }

    public bool TryTakeBlocks(SeqNum seq, in Digest request, ReadOnlySpan<byte> blocks, ReadOnlySpan<Digest> digests,
        int offset)
    {
        // A non-voting replica logs a batch after executing it. On a full disk, only the log has a reserve.
        bool stages = !_isBeginning && request != _lastExecuted && !LacksImage && !IsShortOfSpace;
        if (!_store.TryRefer(seq, request, blocks, out BulkStub stub)
            && !(stages && _store.TryStage(seq, request, blocks, digests, out stub)))
        {
            return false;
        }
        _stub = stub with { Offset = offset };
        return true;
    }

    public Span<byte> Reserve(int bytes)
    {
        if (_stub is not { } stub)
        {
            return _log.Reserve(bytes);
        }
        _stub = null;
        Span<byte> record = _log.Reserve(BulkStub.HeaderBytes + bytes);
        stub.Write(record);
        return record[BulkStub.HeaderBytes..];
    }

    public void Append() => _log.Append();

    public void Begin()
    {
        _log.Begin();
        _isBeginning = true;
    }

    public void KeepBoth()
    {
        _isBeginning = false;
        _log.KeepBoth();
    }

    /// <summary>The initial records are not in the order of their events, so no cut may fall among them.</summary>
    public void Switch()
    {
        try
        {
            _store.Settle();
        }
        catch (IOException)
        {
            _log.Abandon();
            throw;
        }
        PassSyncsOn();
        _log.Switch();
    }

    public void Abandon()
    {
        _isBeginning = false;
        _log.Abandon();
    }

    /// <summary>Only once.</summary>
    public void Read(LogRecordHandler handler)
    {
        _replay!.Read(handler);
        _replay = null;
    }

    public long RequestSync()
    {
        long number = ++_requested;
        _delayed.Enqueue((number, _store.LastSerial));
        PassSyncsOn();
        if (_delayed.Count > 0)
        {
            _system.After(MaxSyncDelayMillis, () => Post(() => StopWaiting(number)));
        }
        return number;
    }

    /// <inheritdoc cref="VoteLogFile.Sync"/>
    public void Sync(bool clean = false)
    {
        _store.Settle();
        _log.Sync(clean);
        _spool.Trim();
        PassSyncsOn();
    }

    /// <summary>Called when the replica is idle.</summary>
    public void TrimSpool()
    {
        _store.Reap();
        _spool.Trim();
    }

    /// <summary>After the log that it wraps, whose sync thread may be placing.</summary>
    public void Dispose()
    {
        lock (_posting)
        {
            _post = null;
        }
        _store.Dispose();
        _spool.Dispose();
    }

    private void OnExecuted(Digest request, ReadOnlySpan<long> pages)
    {
        _lastExecuted = request;
        _store.Place(request, pages);
        PassSyncsOn();
    }

    /// <summary>The sync thread has skipped its rounds since.</summary>
    private void OnWriteFailed()
    {
        _store.Reap();
        _ = _log.RequestSync();
    }

    private void StopWaiting(long number)
    {
        foreach ((_, long serial) in _delayed.Where(request => request.Number == number))
        {
            _store.LogStaged(through: serial);
        }
        PassSyncsOn();
    }

    private void PassSyncsOn()
    {
        long last = 0;
        while (_delayed.TryPeek(out (long Number, long Serial) next) && next.Serial < _store.FirstStaged)
        {
            last = _delayed.Dequeue().Number;
        }
        if (last > 0)
        {
            ReapSyncs();
            _passed.Enqueue((last, _log.RequestSync()));
        }
    }

    private void ReapSyncs()
    {
        while (_passed.TryPeek(out (long Number, long Passed) next) && next.Passed <= _log.Synced)
        {
            _synced = _passed.Dequeue().Number;
        }
    }

    private void Post(Action action)
    {
        lock (_posting)
        {
            _post?.Invoke(action);
        }
    }
}
