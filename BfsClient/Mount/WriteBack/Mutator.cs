using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The path of every mutation to the replicas. Under the delegation, one whose result can be predicted is acknowledged
/// at once and queued; another is queued and awaited if a batch can carry it. The rest wait for the queue to drain, and
/// are sent by themselves as durable requests.
/// </summary>
internal sealed class Mutator
{
    private readonly RpcClient _rpc;
    private readonly ClientCache _cache;
    private readonly CacheUpdater _updater;
    private readonly MutationQueue _queue;
    private readonly QuotaBudget _quotas;
    private readonly Delegation? _delegation;
    private readonly Predictor? _predictor;
    private readonly DirectMutations _direct;

    // How many mutations in the queue were not predicted, so that their callers wait for them.
    private int _awaited;

    /// <param name="delegation">Null if the mount never requests it.</param>
    /// <param name="rights">What the replicas let this client do; null if that is everything.</param>
    public Mutator(RpcClient rpc, ClientCache cache, CacheUpdater updater, MutationQueue queue, QuotaBudget quotas,
        Delegation? delegation, ClientInfo? rights)
    {
        (_rpc, _cache, _updater, _queue) = (rpc, cache, updater, queue);
        (_quotas, _delegation) = (quotas, delegation);
        _direct = new DirectMutations(cache.Inodes);
        if (delegation is not null)
        {
            _predictor = new Predictor(cache, updater, delegation, _direct, quotas, rights);
            EventPump.Drain(delegation.Grants, areSet => quotas.Reset(areSet, delegation.Extent.IsPartial));
            EventPump.Drain(queue.Mismatches, OnMismatch);
        }
    }

    /// <summary>
    /// Posted when results may differ from their predictions, so that the kernel's cache may be wrong too.
    /// </summary>
    public EventQueue<Unit> Mispredictions { get; } = new();

    /// <summary>Posts a file whose write went to its conflict file instead.</summary>
    public EventQueue<FileHandle> DivertedWrites { get; } = new();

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

    /// <returns>A latch that is set once a partial delegation may cover the removed file; null if the removal should
    /// not wait.</returns>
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
        if (mutation.IsBulk || mutation.ConflictFile != default)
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
        bool mayGoOn = (prediction.MayExceedQuota || MayFollowAwaited(mutation.Op)) && !_delegation!.Extent.IsPartial;
        return mayGoOn && TryPrepare(mutation) is { } queued
            ? QueueAndWaitAsync(queued, prediction, call) : SendDirectAsync(mutation, call);
    }

    /// <summary>Flushes the queue and returns the delegation for good.</summary>
    public ValueTask CloseAsync() => _delegation?.CloseAsync() ?? default;

    /// <summary>Applies the predicted result to the cache and queues the mutation; waits only for room.</summary>
    private async ValueTask<Errno> AcknowledgeAsync(Mutation mutation, Prediction prediction)
    {
        QueuedMutation queued = new(_cache.Inodes.LastMutation + 1, mutation, prediction.TimeNanos, prediction.Created,
            FileBefore.Of(_cache.Inodes.Find(mutation.File)?.Last ?? default));
        End(_updater.Begin(mutation), mutation, Errno.Ok, isLeased: true);
        if (mutation is CreateMutation creation)
        {
            // The program is told that the file is new.
            creation.MayExist = false;
            _cache.Inodes.GetOrAdd(prediction.Created).Touch(_cache.Inodes.LastMutation);
            _delegation!.Extent.Inherit(prediction.Created);
        }
        Predicted++;
        _queue.Add(queued);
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

    /// <summary>
    /// Prepares a mutation that was not predicted for the queue, where it need not wait for the replicas' disks. A
    /// replay must give the same result, so the delegation has to cover it, and a new file takes a reserved inode.
    /// </summary>
    /// <returns>Null if it must be sent by itself.</returns>
    private QueuedMutation? TryPrepare(Mutation mutation)
    {
        // Under a partial delegation, a queued mutation that needs another mount's inode would block our own returns.
        bool namesOneFile = mutation.Op is FileOp.Write or FileOp.WriteParts or FileOp.WriteBlocks or FileOp.SetAttr
            or FileOp.SetExtended or FileOp.ReleaseOrphan;
        bool changesNames = mutation is CreateMutation or RemoveMutation or RenameMutation or LinkMutation;
        if (!HasDelegation || !_queue.HasCapacity || mutation.IsBulk || mutation.ConflictFile != default
            || (mutation.Delivery & Delivery.Durable) != 0
            || !(namesOneFile ? _delegation!.Extent.Covers(mutation.File) : changesNames && HoldsDrive)
            || _cache.Inodes.Find(mutation.File)?.Last is not { } known || known.Handle != mutation.File)
        {
            return null;
        }
        if (mutation is LinkMutation && known.Nlink == 0)
        {
            // An unnamed file ends with this mount, so the next mount could not replay its first link.
            return null;
        }
        FileHandle created = default;
        return mutation is CreateMutation && !_delegation!.TryTakeInode(out created) ? null
            : new QueuedMutation(_cache.Inodes.LastMutation + 1, mutation, TimeNanos: 0, created, FileBefore.Of(known));
    }

    /// <summary>Sends the mutation by itself if it has failed only because it was in a batch.</summary>
    private async ValueTask<(Errno Status, bool IsLeased)> SendQueuedAsync(QueuedMutation queued, CallToken? call)
    {
        (Errno status, bool isLeased) = await _queue.AddAndWaitAsync(queued);
        // After EIO it is not known whether the inode was used.
        if (queued.Created != default && status != Errno.EIO
            && (status != Errno.Ok || queued.Mutation.Result.Existed))
        {
            _delegation!.ReturnInode(queued.Created);
        }
        // Outside a batch it may succeed: it can free more space, recall shares of a quota, or learn which block has
        // changed.
        bool mayDiffer = status is Errno.EOUTDATED or Errno.ENOSPC or Errno.ECHANGED
            || (status == Errno.EDQUOT && _delegation!.Extent.IsPartial);
        return mayDiffer ? await SendAsync(queued.Mutation, call) : (status, isLeased);
    }

    /// <summary>Only this caller waits for the replicas: prediction goes on for other files.</summary>
    private async ValueTask<Errno> QueueAndWaitAsync(QueuedMutation queued, Prediction prediction, CallToken? call)
    {
        Mutation mutation = queued.Mutation;
        if (!prediction.MayExceedQuota)
        {
            _quotas.TakeUnpredicted(mutation, Delegation.MaxBlocks);
        }
        InodeTable inodes = _cache.Inodes;
        PendingMutation pending = _updater.Begin(mutation);
        CachedInode? moved = mutation.Op == FileOp.Rename ? inodes.GetOrAdd(prediction.Moved) : null;
        moved?.BeginMutation(inodes.LastMutation, pending.Stamp);
        _awaited++;
        long time = _delegation!.Clock.Next();
        // Each part of a WriteParts takes a later time.
        _delegation.Clock.Note(time + FileLimits.MaxParts);
        (Errno status, bool isLeased) = await SendQueuedAsync(queued with { TimeNanos = time }, call);
        _awaited--;
        moved?.EndMutation(inodes.LastMutation, attributes: null);
        End(pending, mutation, status, isLeased);
        _delegation.Use();
        return status;
    }

    /// <summary>
    /// Executes a mutation after all queued ones, and waits for it. It joins the queue if it can. Meanwhile nothing
    /// that it may change is predicted.
    /// </summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Errno> SendDirectAsync(Mutation mutation, CallToken? call)
    {
        QueuedMutation? queued = TryPrepare(mutation);
        DirectMutations.Reach reach = _direct.Begin(mutation);
        PendingMutation pending = _updater.Begin(mutation);
        long? epoch = _delegation?.EpochOf(mutation.File);
        if (queued is null)
        {
            await _queue.FlushAsync();
        }
        (Errno status, bool isLeased) =
            await (queued is null ? SendAsync(mutation, call) : SendQueuedAsync(queued.Value, call));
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
        if (mutation.ConflictFile != default)
        {
            _cache.Data.Invalidate(pending.First);
            DivertedWrites.Post(mutation.File);
        }
        else if (status == Errno.Ok)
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

    /// <summary>Applies a real or predicted result to the cache.</summary>
    private void End(in PendingMutation pending, Mutation mutation, Errno status, bool isLeased)
    {
        _updater.End(pending, mutation, status, isLeased);
        if (status != Errno.Ok)
        {
            return;
        }
        MutationResult result = mutation.Result;
        _delegation?.Clock.Note(
            Math.Max(result.Created.CtimeNanos, Math.Max(result.First.CtimeNanos, result.Second.CtimeNanos)));
    }

    private void OnMismatch(Mismatch mismatch)
    {
        if (_cache.Validity.InvalidatedAt != _cache.Inodes.LastMutation)
        {
            // Later mutations were predicted from this result, so what they have cached is invalid too.
            _cache.Inodes.InvalidateAll();
        }
        if (mismatch == Mismatch.NoLease)
        {
            return;
        }
        if (mismatch == Mismatch.OtherResult)
        {
            Mispredicted++;
        }
        _updater.InvalidateLocalEffects();
        // Whether the time was wrong or another mount has interfered, a new delegation starts clean.
        _delegation!.Return();
        Mispredictions.Post(default);
    }
}
