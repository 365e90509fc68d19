using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The path of every mutation to the replicas. Under the delegation, one whose result can be predicted is acknowledged
/// at once and queued; one that may exceed a quota is queued and awaited. Any other waits for the queue to drain, and
/// is sent by itself.
/// </summary>
internal sealed class Mutator
{
    private readonly RpcClient _rpc;
    private readonly ClientCache _cache;
    private readonly CacheUpdater _updater;
    private readonly MutationQueue _queue;
    private readonly QuotaBudget _quotas;
    private readonly Syncer _syncer;
    private readonly Delegation? _delegation;
    private readonly Predictor? _predictor;
    private readonly DirectMutations _direct;

    // How many mutations in the queue were not predicted, so that their callers wait for them.
    private int _awaited;

    // Taken before the cache was invalidated, to name the files of late mutations that are refused.
    private PathSnapshot? _paths;

    /// <param name="delegation">Null if the mount never requests it.</param>
    /// <param name="rights">What the replicas let this client do; null if that is everything.</param>
    public Mutator(RpcClient rpc, ClientCache cache, CacheUpdater updater, MutationQueue queue, QuotaBudget quotas,
        Syncer syncer, Delegation? delegation, ClientInfo? rights)
    {
        (_rpc, _cache, _updater, _queue) = (rpc, cache, updater, queue);
        (_quotas, _syncer, _delegation) = (quotas, syncer, delegation);
        _direct = new DirectMutations(cache.Inodes);
        if (delegation is not null)
        {
            _predictor = new Predictor(cache, updater, delegation, _direct, quotas, rights);
            EventPump.Drain(delegation.Grants, areSet => quotas.Reset(areSet, delegation.Extent.IsPartial));
            EventPump.Drain(queue.Mismatches, OnMismatch);
            EventPump.Drain(queue.LateBatches, _ => OnLateBatch());
        }
    }

    /// <summary>A predicted result was wrong. The payload is the mutation if it did not take effect at all.</summary>
    public EventQueue<LostMutation?> Mispredictions { get; } = new();

    /// <summary>Late removals that met another file than predicted have made these orphans.</summary>
    public EventQueue<FileHandle> UnpredictedOrphans { get; } = new();

    /// <summary>Mutations that were acknowledged before the replicas had them.</summary>
    public long Predicted { get; private set; }

    /// <summary>Of these, how many had another result.</summary>
    public long Mispredicted { get; private set; }

    /// <summary>This mount holds the whole drive, or some inodes.</summary>
    public bool HasDelegation => _delegation is { IsHeld: true };

    /// <summary>No other mount can change anything now.</summary>
    public bool HoldsDrive => _delegation is { Extent.IsPartial: false, IsHeld: true };

    /// <summary>A mutation is in flight whose use of space the queue does not account for.</summary>
    public bool HasDirectMutations => _direct.Count > 0;

    /// <summary>On success <see cref="Mutation.Result"/> is set; at once if the result is predicted.</summary>
    public ValueTask<Errno> MutateAsync(Mutation mutation, CallToken? call)
    {
        if (mutation is RemoveMutation removal && RequestGrantFor(removal) is { } grant)
        {
            return MutateAfterAsync(grant, mutation, call);
        }
        return BeginAsync(mutation, call);
    }

    /// <returns>Set once a partial delegation may cover the removed file; null if nothing is worth the wait.</returns>
    private Latch? RequestGrantFor(RemoveMutation removal) =>
        _delegation is { Extent.IsPartial: true } && _cache.Inodes.TryFindName(removal.File, removal.Name, out var file)
            && file != default ? _delegation.RequestForRemoval(removal, file) : null;

    private async ValueTask<Errno> MutateAfterAsync(Latch grant, Mutation mutation, CallToken? call)
    {
        await grant.WaitAsync();
        // A killed caller has had its reply, so the name may by now be another file's.
        return call is { Interrupted: true } ? Errno.EINTR : await BeginAsync(mutation, call);
    }

    private ValueTask<Errno> BeginAsync(Mutation mutation, CallToken? call)
    {
        if (mutation.File.IsOfSnapshot() || mutation.SecondDirectory.IsOfSnapshot())
        {
            bool linksOut = mutation.Op == FileOp.Link && !mutation.SecondDirectory.IsOfSnapshot();
            return new(linksOut ? Errno.EXDEV : Errno.EROFS);
        }
        if (_queue.Guard.Refuses(mutation))
        {
            return new(Errno.EROFS);
        }
        _queue.Guard.Begin(mutation, _cache.Inodes.Find(mutation.File)?.Last ?? default);
        if (mutation.IsBulk || _queue.Guard.Blocks(mutation))
        {
            return SendDirectAsync(mutation, call);
        }
        ValueTask<Errno> done = RouteAsync(mutation, call);
        _quotas.Refresh();
        return done;
    }

    /// <summary>Chooses one of the three paths.</summary>
    private ValueTask<Errno> RouteAsync(Mutation mutation, CallToken? call)
    {
        bool mayPredict = HasDelegation && _direct.AllowPrediction(_delegation!.Extent.IsPartial);
        Prediction prediction = mayPredict ? _predictor!.Predict(mutation) : default;
        if (prediction.HasResult)
        {
            return AcknowledgeAsync(mutation, prediction);
        }
        // Under a partial delegation, a queued mutation that needs another mount's inode would block our own returns.
        bool mayQueue = (prediction.MayExceedQuota || MayFollowAwaited(mutation.Op)) && !_delegation!.Extent.IsPartial;
        return mayQueue ? QueueAndWaitAsync(mutation, prediction, call) : SendDirectAsync(mutation, call);
    }

    /// <summary>Flushes the queue and returns the delegation for good.</summary>
    public ValueTask CloseAsync() => _delegation?.CloseAsync() ?? default;

    /// <summary>
    /// A power failure has undone operations. Cached data goes too: data with a lost write in it would get the change
    /// time of the next write.
    /// </summary>
    /// <returns>The files' paths before the rollback, for the log.</returns>
    public PathSnapshot NoteRollback()
    {
        PathSnapshot paths = _paths = _cache.Inodes.SnapshotPaths();
        _cache.Inodes.InvalidateAll();
        _updater.InvalidateLocalEffects();
        _delegation?.NoteRollback();
        return paths;
    }

    /// <summary>Applies the predicted result to the cache and queues the mutation; waits only for room.</summary>
    private async ValueTask<Errno> AcknowledgeAsync(Mutation mutation, Prediction prediction)
    {
        long number = _cache.Inodes.LastMutation + 1;
        End(_updater.Begin(mutation), mutation, Errno.Ok, isLeased: true);
        if (prediction.Created != default)
        {
            _cache.Inodes.GetOrAdd(prediction.Created).Touch(_cache.Inodes.LastMutation);
            _delegation!.Extent.Inherit(prediction.Created);
        }
        Predicted++;
        _paths = null;
        _queue.Add(number, prediction.TimeNanos, prediction.Created, mutation);
        _delegation!.Use();
        await _queue.ThrottleAsync();
        return Errno.Ok;
    }

    /// <summary>
    /// An awaited mutation leaves its directories uncached, so the next ones there cannot be predicted. They can still
    /// be queued if it is known which files they change.
    /// </summary>
    private bool MayFollowAwaited(FileOp op) => _awaited > 0 && _direct.Count == 0 && HasDelegation
        && op is FileOp.Create or FileOp.Mkdir or FileOp.Mknod or FileOp.Symlink or FileOp.Link or FileOp.SetAttr
            or FileOp.Write or FileOp.WriteParts;

    /// <summary>Only this caller waits for the replicas: prediction goes on for other files.</summary>
    private async ValueTask<Errno> QueueAndWaitAsync(Mutation mutation, Prediction prediction, CallToken? call)
    {
        if (!prediction.MayExceedQuota)
        {
            _quotas.TakeUnpredicted(mutation, Delegation.MaxBlocks);
        }
        InodeTable inodes = _cache.Inodes;
        long number = inodes.LastMutation + 1;
        PendingMutation pending = _updater.Begin(mutation);
        CachedInode? moved = mutation.Op == FileOp.Rename ? inodes.GetOrAdd(prediction.Moved) : null;
        moved?.BeginMutation(inodes.LastMutation, pending.Stamp);
        _awaited++;
        long time = _delegation!.Clock.Next();
        // Each part of a WriteParts takes a later time.
        _delegation.Clock.Note(time + FileLimits.MaxParts);
        (Errno status, bool isLeased) = await _queue.AddAndWaitAsync(number, time, mutation);
        if (status is Errno.EOUTDATED or Errno.ECANCELED)
        {
            // It arrived after the delegation had ended. It was not acknowledged, so it can be sent again.
            (status, isLeased) = await SendAsync(mutation, call);
        }
        _awaited--;
        moved?.EndMutation(inodes.LastMutation, attributes: null);
        End(pending, mutation, status, isLeased);
        _delegation.Use();
        return status;
    }

    /// <summary>Sends the mutation by itself, once the replicas have all queued ones.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> SendDirectAsync(Mutation mutation, CallToken? call)
    {
        DirectMutations.Reach reach = _direct.Begin(mutation);
        PendingMutation pending = _updater.Begin(mutation);
        long? epoch = _delegation?.EpochOf(mutation.File);
        await _queue.FlushAsync();
        (Errno status, bool isLeased) = await SendAsync(mutation, call);
        if (status is not (Errno.Ok or Errno.ECHANGED) && HasDelegation
            && mutation.Op is FileOp.WriteParts or FileOp.WriteBlocks)
        {
            await FetchChangeTimeAsync(mutation);
        }
        _direct.End(reach);
        mutation.IsDurable = status == Errno.Ok && mutation.Delivery == Delivery.Durable;
        if (_delegation?.NoteUnpredicted(mutation, status) is { } maxBlocks)
        {
            _quotas.TakeUnpredicted(mutation, maxBlocks);
        }
        End(pending, mutation, status, isLeased);
        if (status == Errno.Ok)
        {
            _delegation?.NoteDirectSuccess(mutation, epoch);
        }
        _delegation?.Use();
        if (mutation.Op == FileOp.SetQuota)
        {
            // The replicas count existing files against a new quota only while no mount has the delegation.
            _delegation?.Return();
        }
        return status;
    }

    private async ValueTask<(Errno Status, bool IsLeased)> SendAsync(Mutation mutation, CallToken? call)
    {
        if (_queue.Guard.Blocks(mutation))
        {
            if (mutation is WriteMutation)
            {
                // The write buffer has acknowledged it.
                PostLoss(mutation, created: default, Errno.ECANCELED);
            }
            return (Errno.EIO, false);
        }
        OpBuffer buffer = _rpc.Rent();
        InvokeResult result =
            await _rpc.InvokeAsync(mutation.Encode(buffer), readOnly: false, buffer.Body, call, mutation.Delivery);
        Errno status = mutation.ReadResult(result.Status, buffer.Result(result));
        _rpc.Return(buffer);
        return (status, result.IsLeased);
    }

    /// <summary>
    /// A failed WriteParts may have written some parts. Only the file's change time says when, and predicted times must
    /// be later.
    /// </summary>
    private async ValueTask FetchChangeTimeAsync(Mutation mutation)
    {
        OpBuffer buffer = _rpc.Rent();
        WireWriter writer = buffer.Begin(FileOp.GetAttr, mutation.Credentials, mutation.File);
        InvokeResult result = await _rpc.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body);
        _delegation!.Clock.Note(result.Status == Errno.Ok ? buffer.Result(result).Attributes().CtimeNanos : 0);
        _rpc.Return(buffer);
    }

    /// <summary>Applies a real or predicted result to the cache, and records what a power failure may undo.</summary>
    private void End(in PendingMutation pending, Mutation mutation, Errno status, bool isLeased)
    {
        RenamedFiles renamed = _updater.End(pending, mutation, status, isLeased);
        if (status != Errno.Ok)
        {
            return;
        }
        MutationResult result = mutation.Result;
        foreach (FileHandle file in (ReadOnlySpan<FileHandle>)[mutation.File, mutation.SecondDirectory,
            result.Created.Handle, result.Unlinked, renamed.Moved, renamed.Exchanged])
        {
            _syncer.NoteUnsynced(UnsyncedKind.Mutation, mutation.IsDurable ? default : file);
        }
        _delegation?.Clock.Note(
            Math.Max(result.Created.CtimeNanos, Math.Max(result.First.CtimeNanos, result.Second.CtimeNanos)));
    }

    /// <summary>Late mutations may be refused; the log then needs the paths of their files.</summary>
    private void OnLateBatch()
    {
        if (!HasDelegation)
        {
            _paths ??= _cache.Inodes.SnapshotPaths();
        }
    }

    private void OnMismatch(Mismatch mismatch)
    {
        if (_cache.Validity.InvalidatedAt != _cache.Inodes.LastMutation)
        {
            // What later mutations put into the cache rests on this result.
            _cache.Inodes.InvalidateAll();
        }
        if (mismatch.IsAsPredicted)
        {
            return;
        }
        Mispredicted++;
        _updater.InvalidateLocalEffects();
        // Whether the time was wrong or another mount has interfered, a new delegation starts clean.
        _delegation!.Return();
        PostLoss(mismatch.Mutation, mismatch.Created, mismatch.Status);
        if (mismatch.Orphan != default)
        {
            UnpredictedOrphans.Post(mismatch.Orphan);
        }
    }

    private void PostLoss(Mutation mutation, FileHandle created, Errno status) =>
        Mispredictions.Post(status == Errno.Ok ? null
            : LostMutation.Of(mutation, created, status, _paths ??= _cache.Inodes.SnapshotPaths()));
}
