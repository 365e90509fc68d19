using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The right to acknowledge mutations before the replicas have them (docs/internals/client-cache.md, "Delegation"): of
/// the whole drive, or of some inodes. It is requested when there is work, and returned when it is recalled or idle.
/// <para>
/// Invariant: at most one Delegate or Return is in flight. A return that begins during a request waits for its result,
/// and every Return follows a flush of the queue.
/// </para>
/// </summary>
internal sealed class Delegation
{
    /// <summary>There is no inode 0, so that part of the state stands for the whole drive.</summary>
    private const uint Part = 0;

    /// <summary>The delegation is requested after this many mutations.</summary>
    private const int MinMutations = 4;

    private const int WantedReserved = 2 * FileLimits.MaxReserved;

    /// <summary>With fewer free blocks nothing is predicted.</summary>
    private const ulong SpareBlocks = DelegationWire.SpareBlocks;

    /// <summary>The most that one mutation can take: its data, and indirect blocks.</summary>
    public const int MaxBlocks = (FileLimits.MaxTransferBytes / 4096) + 8;

    private const int MaxBulkBlocks = (FileLimits.MaxBulkWriteBytes / 4096) + 8;

    /// <summary>What a bulk write may take besides its data: a window's masks, chunk maps and references.</summary>
    private const int MaxBlocksBesideChunk = ChunkWire.UnitsPerWindow + 16;

    /// <summary>What one isolated piece of a write may take: pages, masks, and the indirect blocks of both.</summary>
    private const int MaxBlocksPerPiece = 12;

    /// <summary>The most for Copy and Allocate, which carry no data.</summary>
    private const int MaxBlocksWithoutData = (FileLimits.MaxCopyBytes / 4096) + 8;

    private static readonly TimeSpan s_idleTime = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan s_lifeInterval = TimeSpan.FromSeconds(DelegationWire.SilenceSeconds) / 5;

    /// <summary>
    /// How long a removal waits for a grant. The grant may be delayed by a dead mount's lease on other inodes, and a
    /// program cannot interrupt that wait.
    /// </summary>
    private static readonly TimeSpan s_maxGrantWait = TimeSpan.FromMilliseconds(75);

    /// <summary>
    /// A holder that has been idle this long answers a recall by returning everything, so that readers need not recall
    /// each file.
    /// </summary>
    private const long QuietMicros = 500_000;

    private const long RefusedMicros = 2_000_000;

    /// <summary>
    /// The first backoff after a grant without a lease, as replicas soon resume granting leases; it doubles each time.
    /// </summary>
    private const long UnleasedMicros = 400_000;

    private readonly IRpcInvoker _invoker;
    private readonly ICacheLease _lease;
    private readonly Credentials _self;
    private readonly MutationQueue _queue;
    private readonly Func<long> _nowMicros;
    private readonly Action<TimeSpan, Action> _after;
    private readonly byte[] _return;
    private readonly byte[] _returnRecalled;
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private readonly Queue<FileHandle> _inodes = new();
    private readonly BackgroundWork _work = new();
    private readonly BackgroundWork _signsOfLife = new();
    private long _stamp;
    private State _state;

    // The Delegate in flight. No Return is sent meanwhile, as the replicas order concurrent operations arbitrarily.
    private (List<FileHandle> Listed, Latch Ended)? _request;

    // The mount is ending. A request or a return may still be in flight, in any state.
    private bool _isClosed;
    private int _mutations;
    private long _usedMicros;
    private long _notBeforeMicros = long.MinValue;
    private long _backoffMicros = UnleasedMicros;

    // How many returns have begun.
    private long _returns;

    /// <param name="lease">Breaks when the delegation is recalled.</param>
    /// <param name="queue">The mutations that were acknowledged under the delegation.</param>
    /// <param name="nowMicros">A monotonic clock.</param>
    public Delegation(IRpcInvoker invoker, ICacheLease lease, Credentials self, MutationQueue queue, InodeTable inodes,
        Func<long> nowMicros, Action<TimeSpan, Action> after)
    {
        (_invoker, _lease, _self, _queue, _nowMicros, _after) = (invoker, lease, self, queue, nowMicros, after);
        (Extent, Clock) = (new DelegationExtent(lease, inodes, nowMicros), new HolderClock(nowMicros));
        _return = self.Encode(FileOp.Return);
        _returnRecalled = [.. _return, DelegationWire.Selective];
        EventPump.Drain(lease.Breaks, _ => ReturnIfRecalled());
    }

    private enum State
    {
        None,
        Held,

        /// <summary>The recalled inodes are being returned; the rest is held again afterwards.</summary>
        ReturningRecalled,
        ReturningAll,
    }

    /// <summary>Posted for each grant, with whether the drive has quotas.</summary>
    public EventQueue<bool> Grants { get; } = new();

    /// <summary>Posted after the queue is flushed and before each Return, which waits for the handler.</summary>
    public RequestQueue<Unit> Returns { get; } = new();

    /// <summary>Posted when the replicas had revoked the delegation before it was returned.</summary>
    public EventQueue<Unit> Revocations { get; } = new();

    public HolderClock Clock { get; }

    public DelegationExtent Extent { get; }

    /// <summary>Mutations of the covered inodes may be acknowledged before the replicas have them.</summary>
    public bool IsHeld => _state == State.Held && _queue.IsOpen && _queue.BlocksAvailable > SpareBlocks
        && _lease.Holds(Part, _stamp) && !Extent.HasRecall;

    private bool IsGranted => _state is State.Held or State.ReturningRecalled;

    private bool IsReturning => _state is not (State.None or State.Held);

    private bool IsRequesting => _request is not null;

    private bool LacksReserved => _inodes.Count < WantedReserved - FileLimits.MaxReserved;

    /// <summary>Counts a mutation, and requests the delegation or more inodes when that pays.</summary>
    public void Use()
    {
        (_mutations, _usedMicros) = (_mutations + 1, _nowMicros());
        Extent.Wanted.NoteMutation();
        ReturnIfRecalled();
        if (IsGranted && !IsRequesting && _queue.BlocksAvailable <= SpareBlocks)
        {
            // More may be free than the local estimate; the next grant says how much.
            _notBeforeMicros = _nowMicros() + RefusedMicros;
            Return();
        }
        RequestIfWanted();
    }

    /// <summary>
    /// Requests the file of a removal if that is one of a series. Waiting for the grant takes no longer than sending
    /// the removal directly, and the grant covers the next removals too.
    /// </summary>
    /// <param name="file">The file that is to be removed.</param>
    /// <returns>A latch that the removal should wait for; null if it should proceed now.</returns>
    public Latch? RequestForRemoval(RemoveMutation removal, FileHandle file)
    {
        Extent.Wanted.NoteRemoval(removal, file);
        if (Extent.Covers(file))
        {
            return null;
        }
        if (IsHeld && !IsRequesting && Extent.Wanted.NoteImminentMiss(removal, file))
        {
            RequestIfWanted();
        }
        if (_request is not var (listed, ended) || !listed.Contains(file))
        {
            return null;
        }
        _after(s_maxGrantWait, ended.Set);
        return ended;
    }

    private void RequestIfWanted()
    {
        if (_isClosed || IsRequesting || _nowMicros() < _notBeforeMicros)
        {
            return;
        }
        if (_state == State.None && _mutations >= MinMutations && _lease.Holds(Part, _lease.TakeStamp()))
        {
            BeginRequest(Extent.Wanted.Take());
        }
        else if (_state == State.Held && (LacksReserved || (Extent.IsPartial && Extent.Wanted.HasAny)))
        {
            List<FileHandle> listed = Extent.IsPartial ? Extent.Wanted.Take() : [];
            if (LacksReserved || listed.Count > 0)
            {
                BeginRequest(listed);
            }
        }
    }

    private void BeginRequest(List<FileHandle> listed)
    {
        _request = (listed, new Latch());
        _work.Start(RequestAsync(listed));
    }

    public bool TryTakeInode(out FileHandle inode) => _inodes.TryDequeue(out inode);

    /// <summary>A creation has not used the inode that it took.</summary>
    public void ReturnInode(FileHandle inode) => _inodes.Enqueue(inode);

    /// <summary>Whether no other mount can see or change a file now.</summary>
    public bool Holds(FileHandle file) => Extent.Covers(file) && IsHeld;

    /// <summary>
    /// A number that stays the same only while the file is held without interruption; null if it is not held.
    /// </summary>
    public long? EpochOf(FileHandle file) => Holds(file) ? _returns : null;

    /// <summary>
    /// A mutation outside the queue has succeeded. Holds a file that it created in a held directory, and records which
    /// inodes would have saved the round trip.
    /// </summary>
    /// <param name="epoch">The <see cref="EpochOf"/> its file or directory before it was sent.</param>
    public void NoteDirectSuccess(Mutation mutation, long? epoch)
    {
        if (mutation.Result is { Existed: false, Created.Handle: var created } && created != default
            && epoch is not null && epoch == EpochOf(mutation.File))
        {
            Extent.Inherit(created);
        }
        if (!IsGranted || Extent.IsPartial)
        {
            Extent.Wanted.NoteUnpredicted(mutation);
        }
    }

    /// <summary>Accounts for a mutation outside the queue, whose result does not report the free blocks.</summary>
    /// <returns>The most blocks that it can have taken.</returns>
    public int NoteUnpredicted(Mutation mutation, Errno status)
    {
        int max = mutation switch
        {
            { IsBulk: true } => MaxBulkBlocks + MaxBlocksBesideChunk,
            { Op: FileOp.Clone } => (int)(mutation.Result.Copied / 4096) + (2 * (MaxBulkBlocks + MaxBlocksBesideChunk)),
            BlockMutation => MaxBlocks + (EncryptedBlocks.MaxPerOperation * MaxBlocksPerPiece),
            WriteMutation write => MaxBlocks + (write.Bundle.Pieces.Count * MaxBlocksPerPiece),
            { Op: FileOp.Copy or FileOp.Allocate } => MaxBlocksWithoutData,
            _ => MaxBlocks,
        };
        _queue.NoteTaken(status == Errno.ENOSPC ? ulong.MaxValue : (ulong)max);
        return max;
    }

    /// <summary>Returns what other mounts have recalled, or everything if the lease has ended.</summary>
    public void ReturnIfRecalled()
    {
        if (IsGranted && !_lease.Holds(Part, _stamp))
        {
            Return();
        }
        else if (IsGranted && Extent.HasRecall)
        {
            BeginReturn(_nowMicros() - _usedMicros < QuietMicros ? State.ReturningRecalled : State.ReturningAll);
        }
    }

    public void Return()
    {
        if (IsGranted)
        {
            BeginReturn(State.ReturningAll);
        }
    }

    /// <summary>
    /// Starts a return once no request is in flight. If one is in progress, only changes how much it returns.
    /// </summary>
    private void BeginReturn(State returning)
    {
        bool wasReturning = IsReturning;
        _state = returning;
        if (wasReturning)
        {
            return;
        }
        _returns++;
        if (!IsRequesting)
        {
            _work.Start(ReturnAsync());
        }
    }

    /// <summary>Returns the delegation, and never requests it again.</summary>
    public async ValueTask CloseAsync()
    {
        _isClosed = true;
        Return();
        while (_work.Count > 0 || !_queue.IsEmpty)
        {
            // Polls until the request in flight, the queue and the return have ended.
            await Signal.After(_after, TimeSpan.FromMilliseconds(1));
        }
    }

    private async ValueTask RequestAsync(List<FileHandle> listed)
    {
        // Inodes from an earlier delegation are still reserved.
        int reserve = Math.Min(FileLimits.MaxReserved, WantedReserved - _inodes.Count);
        byte[] operation = DelegationGrant.Request(_self, reserve,
            IsGranted ? DelegationRequest.Extend : DelegationRequest.Begin, listed);
        if (!IsGranted)
        {
            Clock.Reset();
            if (!_queue.HasCount)
            {
                await _queue.OpenAsync();
            }
        }
        long stamp = _lease.TakeStamp();
        // The count is missing only while the replicas refuse this client.
        InvokeResult result = _queue.HasCount ? await _invoker.InvokeAsync(operation, readOnly: false, _body)
            : new InvokeResult(Errno.EACCES, 0);
        if (result.Status == Errno.Ok)
        {
            AdjustBackoff(result.IsLeased);
            var grant = DelegationGrant.Read(new WireReader(_body.AsSpan(0, result.BodyBytes)), listed.Count);
            grant.Reserved.ForEach(_inodes.Enqueue);
            Accept(grant, listed, result.IsLeased ? stamp : -1);
        }
        else if (IsGranted)
        {
            // The extension was refused: the delegation has ended, is recalled or used up, or the whole drive has
            // become available.
            Return();
        }
        else
        {
            _notBeforeMicros = _nowMicros() + RefusedMicros;
        }
        if (_isClosed)
        {
            Return();
        }
        ReturnIfRecalled();
        Latch ended = _request!.Value.Ended;
        _request = null;
        if (IsReturning)
        {
            _work.Start(ReturnAsync());
        }
        ended.Set();
    }

    /// <summary>A grant without a lease is useless, and invalidates other mounts' caches.</summary>
    private void AdjustBackoff(bool isLeased)
    {
        if (!isLeased)
        {
            _notBeforeMicros = _nowMicros() + _backoffMicros;
        }
        _backoffMicros = isLeased ? UnleasedMicros : Math.Min(2 * _backoffMicros, RefusedMicros);
    }

    /// <param name="stamp">The lease's stamp before the request; -1 if the result is not leased.</param>
    private void Accept(DelegationGrant grant, List<FileHandle> listed, long stamp)
    {
        Clock.Set(grant);
        _queue.NoteAvailable(grant.Blocks);
        if (_state == State.None)
        {
            (_state, _stamp) = (State.Held, stamp);
            Extent.Begin(grant, stamp);
            _queue.NoteGranted(grant.TimeNanos);
            Grants.Post(grant.HasQuotas);
            ReturnWhenIdle(_mutations);
        }
        // Without a break of the lease the replicas have not restarted, so this extends the delegation that is held.
        if (IsGranted && grant.RecallPart is not null && stamp >= 0 && _lease.Holds(Part, _stamp))
        {
            _queue.NoteGranted(grant.TimeNanos);
            Extent.Extend(grant, listed);
        }
    }

    /// <summary>Returns the delegation once the mount is idle, which saves other mounts the recall.</summary>
    private void ReturnWhenIdle(int mutations) => _after(s_idleTime, () =>
    {
        if (IsGranted && _mutations != mutations)
        {
            ReturnWhenIdle(_mutations);
        }
        else
        {
            Return();
        }
    });

    /// <summary>
    /// Sends keep-alives during a return. On a slow link, one batch may take longer than the replicas wait for a silent
    /// holder.
    /// </summary>
    private void ShowLifeWhileReturning(long returns) => _after(s_lifeInterval, () =>
    {
        if (IsReturning && _returns == returns)
        {
            _signsOfLife.Start(ShowLifeAsync(returns));
        }
    });

    private async ValueTask ShowLifeAsync(long returns)
    {
        await _queue.ShowLifeAsync();
        ShowLifeWhileReturning(returns);
    }

    /// <summary>
    /// Flushes the queue and sends a Return. If a partial return becomes a full one meanwhile, sends a second.
    /// </summary>
    private async ValueTask ReturnAsync()
    {
        ShowLifeWhileReturning(_returns);
        bool continues;
        do
        {
            await _queue.FlushAsync();
            await Returns.PostAsync(default);
            long stamp = _lease.TakeStamp();
            InvokeResult result = await _invoker.InvokeAsync(IsGranted ? _returnRecalled : _return, readOnly: false,
                _body, call: null, Delivery.Priority);
            if (result.Status == Errno.ESTALE)
            {
                Revocations.Post(default);
            }
            continues = Extent.Release(new WireReader(_body.AsSpan(0, result.BodyBytes)), stamp);
            if (IsGranted && !(continues && result.IsLeased))
            {
                _state = State.ReturningAll;
            }
        }
        while (continues && !IsGranted);
        if (!IsGranted)
        {
            _mutations = 0;
        }
        _state = IsGranted ? State.Held : State.None;
        ReturnIfRecalled();
    }
}
