using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>What a queue has not made durable, in order.</summary>
/// <param name="First">The number of the first change.</param>
/// <param name="Executed">How many of them the replicas have confirmed.</param>
/// <param name="BaseNanos">When their delegation was last granted or extended.</param>
internal sealed record QueuedChanges(uint First, int Executed, long BaseNanos,
    (EncodedChange Change, AwaitedMutation? Awaited)[] Changes);

/// <summary>
/// Delivers acknowledged changes after a power failure of the replicas, after the end of their delegation, or after an
/// unmount (docs/internals/client-cache.md, "Late changes").
/// <para>
/// Invariant: the first pending change has the number <c>_first</c>, and the replicas execute each number once. Every
/// request is durable, and no change is sent before all earlier ones have executed or were resolved.
/// </para>
/// </summary>
/// <param name="rpc">Below the <see cref="DurableInvoker"/>.</param>
/// <param name="store">Null if nothing outlasts the mount.</param>
internal sealed class LateDelivery(IRpcInvoker rpc, Credentials self, Func<PathSnapshot> knownPaths,
    ConflictResolver conflicts, IChangeStore? store)
{
    private readonly byte[] _operation = new byte[Limits.MaxOperationBytes];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private readonly Queue<LateChange> _pending = new();
    private uint? _first;
    private bool _hasLoaded;

    // How many changes at the end of _pending were never sent under their current numbers.
    private int _unsent;

    // The store has changes that are pending, or may have executed since.
    private bool _hasSavedPending;

    /// <summary>Posts how many changes a power failure has undone; they are now sent again.</summary>
    public EventQueue<int> Replays { get; } = new();

    /// <summary>Posts how many changes of an earlier mount have been delivered.</summary>
    public EventQueue<int> Resumptions { get; } = new();

    /// <summary>Posted when the store has failed, so that changes are only in memory.</summary>
    public EventQueue<IOException> StoreFailures { get; } = new();

    /// <summary>Changes are left from a delivery that failed.</summary>
    public bool HasPending => _pending.Count > 0;

    /// <summary>Delivers what earlier mounts of this client have saved, or what an earlier call has left.</summary>
    /// <returns>The replicas' count of this client's changes; null if they refuse.</returns>
    public async ValueTask<uint?> DeliverSavedAsync()
    {
        int loaded = _hasLoaded ? 0 : Load();
        uint? count = await DeliverPendingAsync();
        if (count is not null && loaded > 0)
        {
            Resumptions.Post(loaded);
        }
        return count;
    }

    /// <inheritdoc cref="DeliverSavedAsync" path="/returns"/>
    public ValueTask<uint?> DeliverAsync(QueuedChanges queued)
    {
        BfsAssert.That(_pending.Count == 0);
        _first = queued.First;
        Decode(queued).ForEach(_pending.Enqueue);
        return DeliverPendingAsync(executed: queued.Executed);
    }

    /// <summary>Writes all undelivered changes to the store.</summary>
    /// <param name="queued">Those that are still in the queue; null if there are none.</param>
    /// <returns>How many there are.</returns>
    /// <exception cref="IOException">They are not saved.</exception>
    public int Save(QueuedChanges? queued)
    {
        LateChange[] pending = queued is null ? [.. _pending] : [.. Decode(queued)];
        SavedChanges saved = new(queued?.First ?? _first, [.. pending.SkipLast(_unsent).Select(SavedChange.Of)],
            [.. conflicts.Refused.Concat(pending.TakeLast(_unsent)).Select(SavedChange.Of)]);
        if (store is null && saved.Count > 0)
        {
            throw new IOException("this mount has no directory for them");
        }
        // A mount that has not read the store must not replace what is in it.
        if (_hasLoaded && (saved.Count > 0 || _hasSavedPending))
        {
            store?.Write(saved);
            _hasSavedPending = pending.Length > 0;
        }
        return saved.Count;
    }

    private int Load()
    {
        _hasLoaded = true;
        SavedChanges saved = store?.Earlier ?? SavedChanges.None;
        _first = saved.First;
        _hasSavedPending = saved.Count > 0;
        foreach (SavedChange change in saved.Queued.Concat(saved.Refused))
        {
            _pending.Enqueue(change.Load());
        }
        _unsent = saved.Refused.Length;
        return saved.Count;
    }

    private List<LateChange> Decode(QueuedChanges queued)
    {
        PathSnapshot paths = knownPaths();
        return [.. queued.Changes.Select(one =>
        {
            LateChange change = new(one.Change, queued.BaseNanos) { Awaited = one.Awaited };
            if (!change.IsVoid)
            {
                change.Path = (change.Target ?? change.Source) is { } place
                    ? paths.StepsTo(place.Directory, place.Name, change.Before.Mark)
                    : paths.StepsTo(change.File, change.Before.Mark);
            }
            return change;
        })];
    }

    /// <param name="executed">How many of the pending changes the replicas had confirmed before.</param>
    private async ValueTask<uint?> DeliverPendingAsync(int executed = 0)
    {
        conflicts.Begin();
        int pending = _pending.Count;
        Errno status = await SkipExecutedAsync();
        if (status == Errno.Ok && pending - _pending.Count < executed)
        {
            Replays.Post(executed - (pending - _pending.Count));
        }
        while (status == Errno.Ok && _pending.Count > 0)
        {
            int refused = conflicts.Refused.Count;
            status = await DeliverNextAsync();
            if (conflicts.Refused.Count > refused)
            {
                // Save the refused changes before a later change removes the file that they were copied from.
                SaveOrReport();
            }
        }
        if (_pending.Count > 0 || _hasSavedPending)
        {
            SaveOrReport();
        }
        return status == Errno.Ok ? _first : null;
    }

    private void SaveOrReport()
    {
        try
        {
            Save(queued: null);
        }
        catch (IOException e)
        {
            StoreFailures.Post(e);
        }
    }

    /// <summary>Asks for the replicas' count, and drops the changes that it includes.</summary>
    private async ValueTask<Errno> SkipExecutedAsync()
    {
        int numbered = _pending.Count - _unsent;
        if (_first is null || numbered == 0)
        {
            return await RenumberAsync();
        }
        Errno status = (await InvokeAsync(self.Encode(FileOp.CountChanges))).Status;
        if (status != Errno.Ok)
        {
            return status;
        }
        uint count = BitConverter.ToUInt32(_body);
        if (count - _first > numbered)
        {
            return await RenumberAsync();
        }
        List<LateChange> executed = [];
        while (executed.Count < count - _first)
        {
            executed.Add(_pending.Dequeue());
            // Its result is unknown, and it must not execute twice.
            executed[^1].Awaited?.Status = Errno.EIO;
        }
        _first = count;
        await conflicts.NoteExecutedEarlierAsync(executed, _pending);
        if (_unsent > 0)
        {
            NumberFrom(count);
        }
        return Errno.Ok;
    }

    /// <summary>
    /// Has the replicas move their count to numbers that no mount has used. Otherwise a mount with the same key on
    /// another machine could mistake this mount's changes for its own.
    /// </summary>
    private async ValueTask<Errno> RenumberAsync()
    {
        byte[] request = [.. self.Encode(FileOp.CountChanges), DelegationWire.NewNumbers];
        Errno status = (await InvokeAsync(request)).Status;
        if (status == Errno.Ok)
        {
            ConflictResolver.HoldBackUncertain(_pending.SkipLast(_unsent).Where(change => change.IsSaved));
            NumberFrom(BitConverter.ToUInt32(_body));
        }
        return status;
    }

    private void NumberFrom(uint count)
    {
        (_first, _unsent) = (count, 0);
        if (_hasSavedPending)
        {
            // Save the new numbers before any change executes under them.
            SaveOrReport();
        }
    }

    private async ValueTask<Errno> DeliverNextAsync()
    {
        if (_pending.Peek() is { IsHeldBack: true, IsVoid: false } held)
        {
            return await conflicts.ResolveAsync(_pending, held.ChangesContent ? Errno.EOUTDATED : Errno.ECANCELED);
        }
        (int count, int bytes) = EncodeNext();
        InvokeResult result = await InvokeAsync(_operation.AsMemory(0, bytes));
        if (result.Status != Errno.Ok)
        {
            return result.Status == Errno.EOUTOFTURN ? await SkipExecutedAsync() : result.Status;
        }
        foreach ((Errno status, FileHandle created) in ReadResults(result, count))
        {
            if (status != Errno.Ok && !_pending.Peek().IsVoid)
            {
                return await conflicts.ResolveAsync(_pending, status);
            }
            _first++;
            await conflicts.NoteExecutedAsync(_pending.Dequeue(), created, _pending);
        }
        return Errno.Ok;
    }

    /// <summary>A batch ends with a change whose result may alter the later ones.</summary>
    private (int Count, int Bytes) EncodeNext()
    {
        WireWriter writer = new WireWriter(_operation).Truncated(CountedOperation.BatchHeadBytes(self));
        long baseNanos = _pending.Peek().BaseNanos;
        ulong mayFail = 0;
        int count = 0;
        foreach (LateChange change in _pending.Take(FileLimits.MaxChanges))
        {
            EncodedChange encoded = change.Encode();
            if (count > 0 && (change is { IsHeldBack: true, IsVoid: false } || change.BaseNanos != baseNanos
                || CountedOperation.ChangeHeadBytes + encoded.Operation.Length > writer.Remaining))
            {
                break;
            }
            writer.I64(encoded.TimeNanos);
            writer.Handle(change.IsSaved ? default : encoded.Created);
            writer.U32((uint)encoded.Operation.Length);
            writer.Bytes(encoded.Operation.Span);
            if (change.IsVoid)
            {
                mayFail |= 1UL << count;
            }
            count++;
            if (change.FirstTarget is not null || change is { IsSaved: true, IsCreation: true })
            {
                break;
            }
        }
        CountedOperation.WriteBatchHead(_operation, self, _first!.Value, mayFail, baseNanos);
        return (count, writer.Length);
    }

    private List<(Errno Status, FileHandle Created)> ReadResults(InvokeResult result, int count)
    {
        WireReader reader = new(_body.AsSpan(sizeof(ulong), result.BodyBytes - sizeof(ulong)));
        List<(Errno, FileHandle)> results = [];
        foreach (LateChange change in _pending.Take(count))
        {
            if (reader.Remaining > 0)
            {
                var status = (Errno)reader.I32();
                WireReader body = new(reader.Name());
                results.Add((status, MutationResult.Read(change.Op, ref body).Created.Handle));
            }
        }
        return results;
    }

    private ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation) =>
        rpc.InvokeAsync(operation, readOnly: false, _body, call: null, Delivery.Durable | Delivery.Priority);
}
